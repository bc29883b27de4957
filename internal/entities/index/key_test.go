package index

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

func TestKeysSortAsTheirParts(t *testing.T) {
	type named string
	ascending := [][]any{
		{false},
		{true},
		{math.MinInt64},
		{int8(-1)},
		{0},
		{uint8(9)},
		{10},
		{10, ""},
		{uint64(math.MaxUint64)},
		{time.Time{}},
		{time.Unix(-1, 5).UTC()},
		{time.Unix(0, 0).UTC()},
		{time.Unix(0, 1).UTC()},
		{time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)},
		{""},
		{"a"},
		{"a", "b/c"},
		{"a", "\xff"},
		{"a\x00"},
		{"a\x00\x01"},
		{"a\x00b", "c"},
		{named("a/b"), "c"},
		{"a\xff"},
	}
	previous := ""
	a, _ := encodeKey("a")
	for _, parts := range ascending {
		key, err := encodeKey(parts...)
		if err != nil || key <= previous || fmt.Sprint(decodeKey(key)) != fmt.Sprint(parts) {
			t.Errorf("%q gives %q, %v, after %q", parts, key, err, previous)
		}
		if inRange := a <= key && key < a+beyondParts; inRange != (parts[0] == "a") {
			t.Errorf("%q has the prefix a: %t", parts, inRange)
		}
		previous = key
	}
}

func TestStoredFormOfAKey(t *testing.T) {
	key, _ := encodeKey(false, true, -2, 3, time.Unix(4, 5), "a\x00")
	want := "01" + "02" + "03fffffffffffffffe" + "040000000000000003" + "05800000000000000400000005" + "066100ff0001"
	if got := fmt.Sprintf("%x", key); got != want {
		t.Errorf("got %s", got)
	}
}

// A client can forge a cursor, and a database can return any bytes.
func FuzzCursorStaysInItsPrefix(f *testing.F) {
	f.Add("ann", "\x06ann\x00\x01\x02", "e", true)
	f.Add("ann", "\x06bob\x00\x01", `"e"`, false)
	f.Fuzz(func(t *testing.T, part, key, entity string, reverse bool) {
		d, row := &Definition{Name: "i"}, driver.IndexRow{Key: key, Entity: entity, Value: []byte(key)}
		decodeKey(key)
		idOf(row)
		prefix, _ := encodeKey(part)
		for _, cursor := range []string{key, cursorOf(d, row)} {
			r, err := rangeOf(d, Query{Prefix: []any{part}, After: cursor, Reverse: reverse})
			within := strings.HasPrefix(r.From, clip(prefix)) && strings.HasPrefix(r.To, clip(prefix))
			if err == nil && !within {
				t.Errorf("the range %+v leaves %q", r, prefix)
			}
		}
	})
}

func TestStoredFormOfBytesAndHashes(t *testing.T) {
	key, _ := encodeKey([2]byte{0, 9}, []byte(nil))
	d := &Definition{Type: "t", Name: "i"}
	d.Hash([]byte("secret"))
	hashed, _ := d.encodeKey(false, "a")
	const want = "0700ff090001070001 i@42d8c2fc 123b7f0e5e345b465753ab2bf36202d1f616decdc8dd8071c1b26049a85ddfc371a1"
	if got := fmt.Sprintf("%x %s %x", key, d.storedName(), hashed); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
