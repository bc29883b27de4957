package lattice

import "slices"

// parts calls f for each state within s that has no inner states.
func parts(s State, f func(State)) {
	switch s := s.(type) {
	case PNCounter:
		f(s.Up)
		f(s.Down)
	case Map:
		f(s.keys)
		for _, v := range s.values.all {
			parts(v, f)
		}
	default:
		f(s)
	}
}

// rewriteParts replaces each state that parts visits.
func rewriteParts(s State, f func(State) State) State {
	switch s := s.(type) {
	case PNCounter:
		return PNCounter{f(s.Up).(Counter), f(s.Down).(Counter)}
	case Map:
		s.keys = f(s.keys).(Set)
		s.values = s.values.rewrite(func(k string, v State) (State, bool) {
			return rewriteParts(v, f), s.SetDeltas || s.keys.Has(k)
		})
		return s
	}
	return f(s)
}

func insert[N ~uint64](set []N, n N) []N {
	if i, found := slices.BinarySearch(set, n); !found {
		return slices.Insert(set, i, n)
	}
	return set
}

// Nodes returns the nodes that have entries in s, in order.
func Nodes(s State) (nodes []Node) {
	parts(s, func(part State) {
		var v Vector
		switch p := part.(type) {
		case Counter:
			v = Vector(p)
		case Set:
			v = p.Seen
		case Custom:
			if p.Funcs.Nodes != nil {
				for _, n := range p.Funcs.Nodes(p.Data) {
					nodes = insert(nodes, n)
				}
			}
		}
		for _, d := range v {
			if d.Node != removalMark {
				nodes = insert(nodes, d.Node&^1) // the version of a count belongs to its node
			}
		}
	})
	return nodes
}

// Prune transfers the counts and additions of a removed node to the writer.
func Prune(v Value, from Node, into *Writer) Value {
	switch s := v.State.(type) {
	case Counter:
		if n := Vector(s).At(from); n > 0 || Vector(s).At(versionOf(from)) > 0 {
			return Forget(s, from).(Counter).Add(into, n)
		}
	case PNCounter:
		moved := s.raised(into, Vector(s.Up).At(from), Vector(s.Down).At(from))
		return grow(Forget(s, from), moved)
	case Set:
		v.State = Set{s.elements, s.Seen.without(from).Merge(into.next(s.Seen))}
		for e, dots := range s.elements.all {
			if dots.At(from) > 0 {
				v = v.Then(v.State.(Set).Add(into, e))
			}
		}
	case Map:
		defer s.versionCounts(into)()
		s.keys = Prune(Value{State: s.keys}, from, into).State.(Set)
		s.values = s.values.rewrite(func(_ string, inner State) (State, bool) {
			if slices.Contains(Nodes(inner), from) {
				inner = Prune(Value{State: inner}, from, into).State
			}
			return inner, true
		})
		return Value{State: s}
	case Custom:
		if s.Funcs.Prune != nil {
			return Value{State: Custom{s.Funcs.Prune(s.Data, from, into), s.Funcs}}
		}
	}
	return v
}

// Forget discards the entries of a node that another replica has pruned.
func Forget(s State, n Node) State {
	return rewriteParts(s, func(part State) State {
		switch p := part.(type) {
		case Counter:
			return Counter(Vector(p).without(n).without(versionOf(n)))
		case Set:
			return Set{p.elements.rewrite(func(_ string, dots Vector) (Vector, bool) { return dots.without(n), true }), p.Seen.without(n)}
		case Custom:
			if p.Funcs.Forget != nil {
				return Custom{p.Funcs.Forget(p.Data, n), p.Funcs}
			}
		}
		return part
	})
}

// A Remnant is a part of a node's entries that can be pruned while other nodes write: its counts
// (the Node itself), or its versions in sets (the Node with the low bit set).
//
// [Prune] adds a removed node's elements again, which would undo a concurrent removal. Versions are
// therefore a remnant only when no element depends on them.
type Remnant uint64

// Node returns the node that left r.
func (r Remnant) Node() Node { return Node(r &^ 1) }

func (r Remnant) versions() bool { return r&1 != 0 }

// Remnants returns what can be pruned from s, given which nodes are removed.
func Remnants(s State, removed func(Node) bool) (found []Remnant) {
	var inUse []Remnant
	parts(s, func(part State) {
		set, isSet := part.(Set)
		nodes := slices.DeleteFunc(Nodes(part), func(n Node) bool { return !removed(n) })
		for _, n := range nodes {
			if isSet {
				n |= 1
			}
			found = insert(found, Remnant(n))
		}
		if len(nodes) == 0 {
			return
		}
		for _, dots := range set.elements.all {
			for _, d := range dots {
				inUse = insert(inUse, Remnant(d.Node|1))
			}
		}
	})
	return slices.DeleteFunc(found, func(r Remnant) bool { return slices.Contains(inUse, r) })
}

// Prune removes r from s and transfers its counts to the writer.
func (r Remnant) Prune(s State, into *Writer) State {
	if r.versions() {
		return r.Forget(s)
	}
	return rewriteParts(s, func(part State) State {
		if _, isSet := part.(Set); isSet {
			return part
		}
		return Prune(Value{State: part}, r.Node(), into).State
	})
}

// Forget discards r from a state that predates its pruning.
func (r Remnant) Forget(s State) State {
	return rewriteParts(s, func(part State) State {
		if _, isSet := part.(Set); isSet != r.versions() || !slices.Contains(Nodes(part), r.Node()) {
			return part
		}
		part = Forget(part, r.Node())
		if set, ok := part.(Set); ok {
			return Set{set.elements.rewrite(func(_ string, dots Vector) (Vector, bool) { return dots, len(dots) > 0 }), set.Seen}
		}
		return part
	})
}
