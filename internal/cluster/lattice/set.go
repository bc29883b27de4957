package lattice

import "iter"

// A Set is an observed-remove set. Each element has the dots of its additions. A dot that Seen
// covers and no element has was removed, so removals leave no tombstones.
type Set struct {
	elements *tree[Vector]
	Seen     Vector
}

// Merge implements State.
func (s Set) Merge(o State) State { return s.merge(o.(Set)) }

func (s Set) merge(o Set) Set {
	elements := s.elements.combine(o.elements, func(_ string, a, b *Vector) (Vector, bool) {
		var ours, theirs Vector
		if a != nil {
			ours = *a
		}
		if b != nil {
			theirs = *b
		}
		dots := surviving(ours, theirs, o.Seen).Merge(surviving(theirs, ours, s.Seen))
		return dots, len(dots) > 0
	})
	return Set{elements, s.Seen.Merge(o.Seen)}
}

// surviving returns the dots that the other side either has or has never seen.
func surviving(dots, other, otherSeen Vector) Vector {
	return dots.drop(func(d Dot) bool { return d.N != other.At(d.Node) && d.N <= otherSeen.At(d.Node) })
}

// Has reports whether e is an element.
func (s Set) Has(e string) bool { return s.elements.has(e) }

// Len returns the number of elements.
func (s Set) Len() int { return s.elements.len() }

// All returns the elements in order.
func (s Set) All() iter.Seq[string] { return s.elements.keys() }

// Dots returns the additions of e that are in effect.
func (s Set) Dots(e string) Vector {
	dots, _ := s.elements.get(e)
	return dots
}

// With replaces the dots of e.
func (s Set) With(e string, dots Vector) Set { return Set{s.elements.put(e, dots), s.Seen.Merge(dots)} }

// Add adds e, or renews it so that it survives a concurrent removal.
func (s Set) Add(w *Writer, e string) Value {
	dot := w.next(s.Seen)
	return Value{s.With(e, dot), Delta{[]*op{{kind: opAdd, keys: Set{}.With(e, dot)}}, s.Seen.only(w.Node), dot}}
}

// Remove undoes the additions of e that s has seen.
func (s Set) Remove(w *Writer, e string) Value {
	own := s.Seen.only(w.Node)
	adopted := own.Merge(s.Seen.only(removalMark)) // see applyRemove
	return Value{Set{s.elements.delete(e), s.Seen}, Delta{ops: []*op{{kind: opRemove, keys: Set{leaf(e, adopted), s.Seen}}}, needs: own}}
}

// Clear removes all elements.
func (s Set) Clear() Value {
	empty := Set{Seen: s.Seen}
	return Value{empty, stateDelta(empty)}
}

// applyAdd is merge restricted to the elements of added.
func (s Set) applyAdd(added Set) Set {
	for e, theirs := range added.elements.all {
		ours := s.Dots(e)
		if dots := surviving(ours, theirs, added.Seen).Merge(surviving(theirs, ours, s.Seen)); len(dots) > 0 {
			s.elements = s.elements.put(e, dots)
		} else {
			s.elements = s.elements.delete(e)
		}
	}
	s.Seen = s.Seen.Merge(added.Seen)
	return s
}

// applyRemove adopts only the remover's own version and removalMark: its whole vector would also
// remove additions of other nodes that have not arrived yet.
func (s Set) applyRemove(removed Set) Set {
	for e, own := range removed.elements.all {
		if removed.Seen.Covers(s.Dots(e)) {
			s.elements = s.elements.delete(e)
		}
		s.Seen = s.Seen.Merge(own)
	}
	return s
}

// overlay joins two groups of additions. The later one replaces the dots of a common element.
func (s Set) overlay(later Set) Set {
	for e, dots := range later.elements.all {
		s.elements = s.elements.put(e, dots)
	}
	s.Seen = s.Seen.Merge(later.Seen)
	return s
}
