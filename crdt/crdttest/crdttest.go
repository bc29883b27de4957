// Package crdttest (for authors of replicated types) checks that a type obeys the laws that replication
// depends on.
package crdttest

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/internal/basics/member"
)

const (
	seeds = 20
	steps = 20
)

// Laws fails the test if [Check] returns an error.
func Laws[T crdt.Value[T]](t testing.TB, change func(*rand.Rand, *crdt.Writer, T) T) {
	t.Helper()
	if err := Check(change); err != nil {
		t.Fatal(err)
	}
}

// Check runs seeded histories in which three replicas merge and apply change, which should make one
// random update. It returns the first violation of these laws: Merge is commutative, associative
// and idempotent and does not modify its operands; the zero value is empty; a change survives a
// merge with the value before it; and a value survives encoding.
//
// Values are compared by their encodings, as replicas compare them, so slices need a fixed order.
func Check[T crdt.Value[T]](change func(*rand.Rand, *crdt.Writer, T) T) error {
	for seed := range uint64(seeds) {
		var h history[T]
		if h.run(rand.New(rand.NewPCG(seed, 0)), change); h.err != nil {
			return fmt.Errorf("%w (seed %d)", h.err, seed)
		}
	}
	return nil
}

// A history holds values encoded, so that a faulty Merge cannot alter them.
type history[T crdt.Value[T]] struct{ err error }

func (h *history[T]) run(r *rand.Rand, change func(*rand.Rand, *crdt.Writer, T) T) {
	var zero T
	empty := h.encode(zero)
	replicas := [][]byte{empty, empty, empty}
	var writers []*crdt.Writer
	for i := range replicas {
		writers = append(writers, crdt.NewWriter(member.ID{UID: int64(i + 1)}))
	}
	var past [][]byte
	for step := 0; step < steps && h.err == nil; step++ {
		i := r.IntN(len(replicas))
		before := replicas[i]
		a := h.encode(change(r, writers[i], h.decode(before)))
		h.equal("encoding changes the value", h.encode(h.decode(a)), a)
		// A first merge may normalize a value, for example turn a nil map into an empty one.
		a = h.merge(a, a)
		past = append(past, a)
		b, c := past[r.IntN(len(past))], past[r.IntN(len(past))]
		h.equal("Merge is not idempotent", h.merge(a, a), a)
		h.equal("Merge is not commutative", h.merge(a, b), h.merge(b, a))
		h.equal("Merge is not associative", h.merge(h.merge(a, b), c), h.merge(a, h.merge(b, c)))
		h.equal("the zero value is not empty", h.merge(empty, a), a)
		h.equal("merging with the previous value undoes a change", h.merge(before, a), a)
		if replicas[i] = a; r.IntN(2) == 0 {
			replicas[i] = h.merge(a, b)
		}
	}
}

func (h *history[T]) merge(a, b []byte) []byte {
	x, y := h.decode(a), h.decode(b)
	merged := h.encode(x.Merge(y))
	h.equal("Merge modifies its receiver", h.encode(x), a)
	h.equal("Merge modifies its argument", h.encode(y), b)
	return merged
}

func (h *history[T]) equal(violation string, got, want []byte) {
	if !bytes.Equal(got, want) {
		h.fail(fmt.Errorf("%s: got %+v, want %+v", violation, h.decode(got), h.decode(want)))
	}
}

func (h *history[T]) encode(v T) []byte {
	b, err := crdt.Marshal(v)
	h.fail(err)
	return b
}

func (h *history[T]) decode(b []byte) T {
	v, err := crdt.Unmarshal[T](b)
	h.fail(err)
	return v
}

func (h *history[T]) fail(err error) {
	if h.err == nil {
		h.err = err
	}
}
