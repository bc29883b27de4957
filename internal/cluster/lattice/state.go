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
	"math"
	"math/big"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// A State is the replicated part of a value.
type State interface {
	// Merge requires a state of the same Type.
	Merge(State) State
	// Append appends the canonical encoding: equal states have equal bytes.
	Append([]byte) []byte
}

// A Counter holds the count of each node.
type Counter Vector

// Merge implements State.
func (c Counter) Merge(o State) State { return c.merge(o.(Counter)) }

func (c Counter) merge(o Counter) Counter { return Counter(Vector(c).Merge(Vector(o))) }

// Sum returns the total.
func (c Counter) Sum() *big.Int {
	var sum, n big.Int
	for _, d := range c {
		sum.Add(&sum, n.SetUint64(d.N))
	}
	return &sum
}

// raised returns only the count of node, increased by n. It saturates.
func (c Counter) raised(node Node, n uint64) Counter {
	if n == 0 {
		return nil
	}
	old := Vector(c).At(node)
	return Counter{{node, old + min(n, math.MaxUint64-old)}}
}

// Add increases the writer's count.
func (c Counter) Add(w *Writer, n uint64) Value {
	if n == 0 {
		return Value{State: c}
	}
	return grow(c, c.raised(w.Node, n))
}

// A PNCounter counts increments and decrements separately.
type PNCounter struct{ Up, Down Counter }

// Merge implements State.
func (c PNCounter) Merge(o State) State {
	p := o.(PNCounter)
	return PNCounter{c.Up.merge(p.Up), c.Down.merge(p.Down)}
}

// Sum returns the total.
func (c PNCounter) Sum() *big.Int { return new(big.Int).Sub(c.Up.Sum(), c.Down.Sum()) }

// Add adds n, which may be negative.
func (c PNCounter) Add(w *Writer, n int64) Value {
	if n < 0 {
		return grow(c, PNCounter{Down: c.Down.raised(w.Node, -uint64(n))})
	}
	return grow(c, PNCounter{Up: c.Up.raised(w.Node, uint64(n))})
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
