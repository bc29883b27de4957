package wire_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"github.com/troupe-go/troupe/wire"
)

func largeMap[K comparable](size int, key func(r *rand.Rand, i int) K) map[K]int {
	r, m := rand.New(rand.NewPCG(uint64(size), 0)), map[K]int{}
	for i := range size {
		m[key(r, i)] = i
	}
	return m
}

func expectCanonical[K comparable](t *testing.T, name string, key func(r *rand.Rand, i int) K) {
	library, _ := cbor.EncOptions{Sort: cbor.SortCoreDeterministic}.EncMode()
	codec, err := wire.NewValue[map[K]int]("map", nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, size := range []int{2, 48, 49, 300, 20_000} {
		m := largeMap(size, key)
		got, err := codec.Append(nil, &m)
		if want, _ := library.Marshal(m); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%d %s are not in the canonical order: %v", size, name, err)
		}
	}
}

func TestALargeMapHasItsKeysInCanonicalOrder(t *testing.T) {
	expectCanonical(t, "integers", func(r *rand.Rand, _ int) int64 { return r.Int64()>>r.IntN(64) - 1000 })
	expectCanonical(t, "random texts", func(r *rand.Rand, _ int) string { return fmt.Sprintf("%x", r.Uint64()>>r.IntN(64)) })
	for _, prefix := range []string{"", "order-", "seven--", strings.Repeat("\x00", 20), strings.Repeat("long", 30)} {
		expectCanonical(t, fmt.Sprintf("texts after %q", prefix), func(_ *rand.Rand, i int) string { return fmt.Sprint(prefix, i) })
	}
}

func BenchmarkEncodeLargeMap(b *testing.B) {
	codec, _ := wire.NewValue[map[string]int]("map", nil)
	m := largeMap(20_000, func(r *rand.Rand, _ int) string { return fmt.Sprintf("order-%x", r.Uint32()) })
	b.ReportAllocs()
	for b.Loop() {
		_, _ = codec.Append(nil, &m)
	}
}
