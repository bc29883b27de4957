package lattice

import "slices"

// A Value is a state and the changes that led to it since the delta was last reset.
type Value struct {
	State State
	Delta Delta
}

// maxOps bounds the memory of a delta that is never reset.
const maxOps = 128

// Then returns next, which is a change of v.State, with the deltas of both.
func (v Value) Then(next Value) Value {
	for _, o := range next.Delta.ops {
		v.Delta = v.Delta.Join(Delta{[]*op{o}, next.Delta.needs, next.Delta.gives})
	}
	if v.Delta.Len() > maxOps {
		v.Delta = stateDelta(next.State)
	}
	return Value{next.State, v.Delta}
}

// Pending returns the delta. That of a PNCounter is never empty, though it may change nothing.
func (v Value) Pending() Delta {
	if _, ok := v.State.(PNCounter); ok && v.Delta.Len() == 0 {
		return stateDelta(PNCounter{})
	}
	return v.Delta
}

func grow(s, by State) Value { return Value{s.Merge(by), stateDelta(by)} }

// A Delta is an immutable sequence of changes.
type Delta struct {
	ops   []*op
	needs Vector // the writers' versions before the changes
	gives Vector // their versions afterwards
}

type opKind byte

// The numbers are part of the encoding.
const (
	opMerge  opKind = iota // merge state
	opAdd                  // Set: add keys
	opRemove               // Set, Map: remove the one key
	opPut                  // Map: add the one key with the value state
	opUpdate               // Map: add keys and apply inner to their sets
)

type op struct {
	kind  opKind
	keys  Set
	state State
	inner *tree[Delta]
}

func (o *op) key() string { return o.keys.elements.key }

func stateDelta(s State) Delta {
	seen, _ := causalContext(s)
	return Delta{ops: []*op{{state: s}}, gives: seen}
}

func causalContext(s State) (seen Vector, causal bool) {
	switch s := s.(type) {
	case Set:
		return s.Seen, true
	case Map:
		return s.keys.Seen, true
	}
	return nil, false
}

// Len returns the number of operations.
func (d Delta) Len() int { return len(d.ops) }

// Join returns d followed by later.
func (d Delta) Join(later Delta) Delta {
	if d.Len() == 0 {
		return later
	}
	ops := slices.Concat(d.ops, later.ops)
	last := d.Len() - 1
	if later.Len() == 1 && !d.skipsTo(later) {
		if o := coalesce(ops[last], later.ops[0]); o != nil {
			ops = append(ops[:last], o)
		}
	}
	return Delta{ops, d.needs.Merge(later.needs.Subtract(d.gives)), d.gives.Merge(later.gives)}
}

// skipsTo reports whether a writer made changes between d and later that are in neither. Operations
// must not be coalesced across such changes: the result would claim to have seen their additions
// without holding them, which makes a replica remove them.
func (d Delta) skipsTo(later Delta) bool {
	return slices.ContainsFunc(d.gives, func(given Dot) bool { return later.needs.At(given.Node) > given.N })
}

// coalesce returns one operation with the effect of a and then b, or nil.
func coalesce(a, b *op) *op {
	sameKey := a.kind >= opPut && a.keys.Len() == 1 && b.keys.Len() == 1 && a.key() == b.key()
	o := *a
	switch _, causal := causalContext(a.state); {
	case a.kind == opMerge && !causal:
		o.state = a.state.Merge(b.state)
	case a.kind == opAdd && b.kind == opAdd:
	case a.kind == opUpdate && b.kind == opUpdate:
		for k, later := range b.inner.all {
			d, _ := a.inner.get(k)
			if d.Len() >= maxOps {
				return nil
			}
			o.inner = o.inner.put(k, d.Join(later))
		}
	case sameKey && b.kind == opPut:
		o = *b
	case sameKey && b.kind == opUpdate:
		d, _ := b.inner.get(b.key())
		o.state = d.Apply(a.state)
	default:
		return nil
	}
	o.keys = a.keys.overlay(b.keys)
	return &o
}

// Superseding returns d, which has led from before to after, extended so that it also removes the
// dots of other nodes that its additions have replaced. A replica that held before then holds exactly
// after, whereas d alone leaves those dots until the next merge of whole states.
//
// The result needs every addition that before has seen, which includes the replaced dots. So applying
// it never claims a version that has not arrived, and never shows a change ahead of an addition that
// its writer had seen.
func (d Delta) Superseding(before, after State) Delta {
	d.ops, d.needs = slices.Clone(d.ops), d.needs.Merge(keysOf(before).Seen)
	for i, o := range d.ops {
		if o.kind == opMerge || o.kind == opRemove {
			continue
		}
		if replaced := o.keys.replacedDots(keysOf(before), keysOf(after)); len(replaced) > 0 {
			wider := *o
			wider.keys.Seen = o.keys.Seen.Merge(replaced)
			d.ops[i] = &wider
		}
	}
	return d
}

// replacedDots returns the latest dots of other writers that the added elements had before. It
// returns nil if those cover a dot that one of the elements still has afterwards.
func (s Set) replacedDots(before, after Set) (replaced Vector) {
	for e := range s.All() {
		replaced = replaced.Merge(before.Dots(e).drop(func(d Dot) bool { return s.Seen.At(d.Node) > 0 }))
	}
	for e := range s.All() {
		if slices.ContainsFunc(after.Dots(e), func(d Dot) bool { return d.N <= replaced.At(d.Node) }) {
			return nil
		}
	}
	return replaced
}

// keysOf returns a Set itself, or the keys of a Map.
func keysOf(s State) Set {
	if m, ok := s.(Map); ok {
		return m.keys
	}
	set, _ := s.(Set)
	return set
}

// Follows reports whether s has seen the earlier additions of d's writers. If it has not, applying
// d would make those look removed.
func (d Delta) Follows(s State) bool {
	seen, _ := causalContext(s)
	return seen.Covers(d.needs)
}

// Apply returns s with the changes. See Follows.
func (d Delta) Apply(s State) State {
	if m, ok := s.(Map); ok {
		return m.apply(d.ops)
	}
	for _, o := range d.ops {
		switch o.kind {
		case opAdd:
			s = s.(Set).applyAdd(o.keys)
		case opRemove:
			s = s.(Set).applyRemove(o.keys)
		default:
			s = s.Merge(o.state)
		}
	}
	return s
}
