// Package lattice implements the replicated data types on encoded elements. Package crdt adds the
// Go types. A node can therefore merge a set or map without knowing the type of its elements, and
// preserves fields that its version of the program lacks.
//
// All states are immutable. Sets follow Bieniusa et al., "An optimized conflict-free replicated
// set" (2012).
package lattice

import (
	"cmp"
	"iter"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// A State is the replicated part of a value.
type State interface {
	// Merge requires a state of the same Type.
	Merge(State) State
	// Append appends the canonical encoding: equal states have equal bytes.
	Append([]byte) []byte
}

// A GSet is a grow-only set.
type GSet struct{ elements *tree[struct{}] }

// Merge implements State.
func (s GSet) Merge(o State) State {
	big, small := s.elements, o.(GSet).elements
	if big.len() < small.len() {
		big, small = small, big
	}
	if small.len() > big.len()/16 {
		return GSet{big.combine(small, func(string, *struct{}, *struct{}) (struct{}, bool) { return struct{}{}, true })}
	}
	for e := range small.all {
		big = big.put(e, struct{}{})
	}
	return GSet{big}
}

// Add adds an element.
func (s GSet) Add(e string) Value { return grow(s, GSet{leaf(e, struct{}{})}) }

// Has reports whether e is an element.
func (s GSet) Has(e string) bool { return s.elements.has(e) }

// Len returns the number of elements.
func (s GSet) Len() int { return s.elements.len() }

// All returns the elements in order.
func (s GSet) All() iter.Seq[string] { return s.elements.keys() }

// A Flag can only be switched on.
type Flag bool

// Merge implements State.
func (f Flag) Merge(o State) State { return f || o.(Flag) }

// A Register keeps the write with the highest timestamp; on a tie, that of the lowest node.
type Register struct {
	Written bool
	Time    int64
	By      member.ID
	Data    string
}

// Merge implements State.
func (r Register) Merge(o State) State {
	p := o.(Register)
	if !r.Written || p.Written && cmp.Or(cmp.Compare(p.Time, r.Time), r.By.Compare(p.By), cmp.Compare(p.Data, r.Data)) > 0 {
		return o
	}
	return r
}

// Later returns a timestamp that wins against r, even if the clock is behind.
func (r Register) Later(now int64) int64 { return max(now, r.Time, r.Time+1) }

// Earlier returns a timestamp that loses against r and against writes made before now.
func (r Register) Earlier(now int64) int64 { return min(-now, r.Time, r.Time-1) }

// A Custom is an encoded value of an application's own type.
type Custom struct {
	Data  string
	Funcs *Funcs
}

// Funcs are the methods of an application's type, applied to encoded values. They may panic.
type Funcs struct {
	Zero  func() string
	Check func(data string) error
	Merge func(a, b string) string

	// Rewrite replaces each built-in state within a value by the result of f. It is nil if the type can have none.
	Rewrite func(data string, f func(State) State) string

	// These are nil if the type cannot be pruned.
	Nodes  func(data string) []Node
	Prune  func(data string, from Node, into *Writer) string
	Forget func(data string, n Node) string
}

// Merge implements State.
func (c Custom) Merge(o State) State {
	if other := o.(Custom).Data; other != c.Data {
		c.Data = c.Funcs.Merge(c.Data, other)
	}
	return c
}
