package seal

import (
	"math/big"
	"reflect"
	"testing"
	"time"
)

type redacted string

func (redacted) String() string { return "***" }

func textOf(v any) string { return string(new(walker).text(reflect.ValueOf(&v).Elem().Elem())) }

func TestCanonicalForm(t *testing.T) {
	type old struct{ A, B int }
	type grown struct {
		B, C, A int
		List    []string
	}
	type renamed struct {
		First  int `cbor:"A" json:"first"`
		Second int `json:"b_,omitempty"`
	}
	type alike struct{ AB, Ab int }
	noon := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		a, b any
		same bool
	}{
		{old{1, 2}, grown{A: 1, B: 2, List: []string{}}, true},
		{old{1, 2}, grown{A: 1, B: 2, C: 3}, false},
		{old{1, 2}, renamed{1, 2}, true},
		{old{1, 2}, renamed{2, 1}, false},
		{alike{1, 2}, alike{2, 1}, false},
		{old{1, 0}, old{0, 1}, false},
		{map[int]int{1: 1, 2: 2, 3: 3, 4: 4}, map[int]int{4: 4, 3: 3, 2: 2, 1: 1}, true},
		{map[string]int{"a": 0}, map[string]int{}, false},
		{[]string{"ab", "c"}, []string{"a", "bc"}, false},
		{[]int{0}, []int{0, 0}, false},
		{[]any{1}, []any{"1"}, false},
		{new(0), (*int)(nil), false},
		{redacted("a"), redacted("b"), false},
		{big.NewInt(5), big.NewInt(-5), false},
		{noon, noon.In(time.FixedZone("GMT", 0)), true},
		{noon, noon.Add(1), false},
	} {
		if a, b := textOf(c.a), textOf(c.b); (a == b) != c.same {
			t.Errorf("%#v and %#v give %q and %q", c.a, c.b, a, b)
		}
	}
	if got, want := textOf(grown{A: 1, List: []string{"x"}}), "a(1)1list(4)(1)x"; got != want {
		t.Errorf("the form, whose hashes are stored, is %q; want %q", got, want)
	}
}

func TestACycleIsAnError(t *testing.T) {
	type node struct{ Left, Right *node }
	n, w := new(node), new(walker)
	n.Left, n.Right = n, n
	w.text(reflect.ValueOf(n))
	if w.err == nil {
		t.Error("no error")
	}
}
