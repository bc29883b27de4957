package crdt

import (
	"iter"
	"math"

	"github.com/troupe-go/troupe/internal/cluster/lattice"
)

// A GCounter is a counter that only grows.
type GCounter struct{ tracked[GCounter] }

func (GCounter) describe() (lattice.Type, error) { return describe("GCounter", "c") }

// Add returns the counter increased by n.
func (c GCounter) Add(w *Writer, n uint64) GCounter {
	return c.then(as[lattice.Counter](c.v.State).Add(w.raw(), n))
}

// Value returns the count. It saturates instead of overflowing.
func (c GCounter) Value() uint64 {
	if sum := as[lattice.Counter](c.v.State).Sum(); sum.IsUint64() {
		return sum.Uint64()
	}
	return math.MaxUint64
}

// A PNCounter is a counter that can also decrease.
type PNCounter struct{ tracked[PNCounter] }

func (PNCounter) describe() (lattice.Type, error) { return describe("PNCounter", "p") }

// Add returns the counter plus n, which may be negative.
func (c PNCounter) Add(w *Writer, n int64) PNCounter {
	return c.then(as[lattice.PNCounter](c.v.State).Add(w.raw(), n))
}

// Value returns the count. It saturates instead of overflowing.
func (c PNCounter) Value() int64 { return count(c.v.State) }

func count(s lattice.State) int64 {
	switch sum := as[lattice.PNCounter](s).Sum(); {
	case sum.IsInt64():
		return sum.Int64()
	case sum.Sign() < 0:
		return math.MinInt64
	}
	return math.MaxInt64
}

// A Flag starts off and can only be switched on.
type Flag struct{ base[Flag] }

func (Flag) describe() (lattice.Type, error) { return describe("Flag", "f") }

// SwitchOn returns a flag that is on.
func (f Flag) SwitchOn() Flag { return f.then(lattice.Value{State: lattice.Flag(true)}) }

// Value reports whether the flag is on.
func (f Flag) Value() bool { return bool(as[lattice.Flag](f.v.State)) }

// An LWWRegister holds one value. The write with the highest timestamp wins, and on a tie that of
// the node with the lowest address, then the value with the greatest encoding.
type LWWRegister[V any] struct{ base[LWWRegister[V]] }

func (LWWRegister[V]) describe() (lattice.Type, error) {
	return describe("LWWRegister", "r", elementName[V])
}

// Set writes v at the writer's time, or just after the current value if that is later.
func (r LWWRegister[V]) Set(w *Writer, v V) LWWRegister[V] {
	return r.SetAt(w, v, as[lattice.Register](r.v.State).Later(w.Now))
}

// SetFirst writes v so that the earliest write wins. Do not mix it with Set on one register.
func (r LWWRegister[V]) SetFirst(w *Writer, v V) LWWRegister[V] {
	return r.SetAt(w, v, as[lattice.Register](r.v.State).Earlier(w.Now))
}

// SetAt writes v with the caller's timestamp, such as a version number, unless the current value
// wins against it.
func (r LWWRegister[V]) SetAt(w *Writer, v V, timestamp int64) LWWRegister[V] {
	return r.then(lattice.Value{State: assign(r.v.State, w, v, timestamp)})
}

func assign[V any](old lattice.State, w *Writer, v V, timestamp int64) lattice.State {
	return as[lattice.Register](old).Merge(lattice.Register{Written: true, Time: timestamp, By: w.ID, Data: encode(v)})
}

// Value returns the value, or the zero V if there is none.
func (r LWWRegister[V]) Value() V {
	v, _ := assigned[V](r.v.State)
	return v
}

func assigned[V any](s lattice.State) (v V, ok bool) {
	r := as[lattice.Register](s)
	if !r.Written {
		return v, false
	}
	v, err := decode[V](r.Data)
	return v, err == nil
}

// Timestamp returns the timestamp of the value, or 0 if there is none.
func (r LWWRegister[V]) Timestamp() int64 { return as[lattice.Register](r.v.State).Time }

// A GSet is a set that only grows.
type GSet[E comparable] struct{ tracked[GSet[E]] }

func (GSet[E]) describe() (lattice.Type, error) { return describe("GSet", "g", elementName[E]) }

func (s GSet[E]) state() lattice.GSet { return as[lattice.GSet](s.v.State) }

// Add returns the set with e.
func (s GSet[E]) Add(e E) GSet[E] { return s.then(s.state().Add(identify(e))) }

// Contains reports whether e is in the set.
func (s GSet[E]) Contains(e E) bool { return s.state().Has(identify(e)) }

// Len returns the number of elements.
func (s GSet[E]) Len() int { return s.state().Len() }

// All returns the elements.
func (s GSet[E]) All() iter.Seq[E] { return elements[E](s.state().All()) }

// An ORSet is an observed-remove set: a removal undoes the additions that its node has seen, so a
// concurrent addition wins. Removed elements take no space.
type ORSet[E comparable] struct{ tracked[ORSet[E]] }

func (ORSet[E]) describe() (lattice.Type, error) { return describe("ORSet", "s", elementName[E]) }

func (s ORSet[E]) state() lattice.Set { return as[lattice.Set](s.v.State) }

// Add returns the set with e.
func (s ORSet[E]) Add(w *Writer, e E) ORSet[E] { return s.then(s.state().Add(w.raw(), identify(e))) }

// Remove returns the set without e.
func (s ORSet[E]) Remove(w *Writer, e E) ORSet[E] {
	return s.then(s.state().Remove(w.raw(), identify(e)))
}

// Clear removes all elements. Unlike the zero ORSet, the result also removes them from the replicas
// that merge it.
func (s ORSet[E]) Clear() ORSet[E] { return s.then(s.state().Clear()) }

// Contains reports whether e is in the set.
func (s ORSet[E]) Contains(e E) bool { return s.state().Has(identify(e)) }

// Len returns the number of elements.
func (s ORSet[E]) Len() int { return s.state().Len() }

// All returns the elements.
func (s ORSet[E]) All() iter.Seq[E] { return elements[E](s.state().All()) }

func elements[E any](encoded iter.Seq[string]) iter.Seq[E] {
	return func(yield func(E) bool) {
		for data := range encoded {
			if e, err := decode[E](data); err == nil && !yield(e) {
				return
			}
		}
	}
}
