package lattice

import (
	"errors"
	"iter"
)

// A Map is a Set of keys, each with a State.
type Map struct {
	keys   Set
	values *tree[State]

	// SetDeltas marks a map of Sets whose deltas hold changes of the sets, not whole sets. It keeps
	// the emptied set of a removed key until the next merge.
	SetDeltas bool
}

// removalMark is an entry in the version vector of a map's keys. It says that a value which can hold counts has been removed. It
// travels with the removal, so a replica without it has lost no count, and its counts need no versions; see [Counter].
const removalMark Node = 1

// ErrReplaceSet is documented in package crdt.
var ErrReplaceSet = errors.New("crdt: Put cannot replace an ORSet, because its removals would be lost; use Update")

// Merge implements State.
func (m Map) Merge(other State) State {
	o := other.(Map)
	keys := m.keys.merge(o.keys)
	values := m.values.combine(o.values, func(k string, a, b *State) (State, bool) {
		switch {
		case a == nil:
			return *b, keys.Has(k)
		case b == nil:
			return *a, keys.Has(k)
		}
		return (*a).Merge(*b), true
	})
	if values.len() != keys.Len() {
		values = values.rewrite(func(k string, v State) (State, bool) {
			return v, keys.Has(k) || m.SetDeltas && v.(Set).Len() > 0
		})
	}
	return Map{keys, values, m.SetDeltas}
}

// Get returns the value of k, or nil.
func (m Map) Get(k string) State {
	if !m.keys.Has(k) {
		return nil
	}
	v, _ := m.values.get(k)
	return v
}

// Len returns the number of keys.
func (m Map) Len() int { return m.keys.Len() }

// All returns the entries in order.
func (m Map) All() iter.Seq2[string, State] {
	return func(yield func(string, State) bool) {
		m.values.walk(func(k string, v State) bool { return m.SetDeltas && !m.keys.Has(k) || yield(k, v) })
	}
}

// Put is Store for a value that is not derived from the current one.
func (m Map) Put(w *Writer, k string, v State) (Value, error) {
	if _, isSet := v.(Set); isSet && m.values.has(k) {
		return Value{State: m}, ErrReplaceSet
	}
	defer m.versionCounts(w)()
	return m.Store(w, k, withoutFall(v, m.Get(k), w)), nil
}

// Update sets the value of k to the result of f, which gets the current one or nil.
func (m Map) Update(w *Writer, k string, f func(State) State) Value {
	defer m.versionCounts(w)()
	old := m.Get(k)
	return m.Store(w, k, withoutFall(f(old), old, w))
}

// versionCounts makes the writer give a new version to the counts that it changes, until done is called. It does so only if m
// or an enclosing map has had a removal. The version is not issued again, because Store issues that or a later one.
func (m Map) versionCounts(w *Writer) (done func()) {
	outer := w.countVersion
	if outer > 0 || m.hasHadRemoval() {
		w.countVersion = max(w.Version, m.keys.Seen.At(w.Node)) + 1
	}
	return func() { w.countVersion = outer }
}

func (m Map) hasHadRemoval() bool { return m.keys.Seen.At(removalMark) > 0 }

// canCount reports whether states of the type of s may hold counts.
func canCount(s State) bool {
	switch s.(type) {
	case Counter, PNCounter, Map, Custom:
		return true
	}
	return false
}

// Store sets the value of k. For a value that can hold counts, use Update or Put.
func (m Map) Store(w *Writer, k string, v State) Value {
	added := m.keys.Add(w, k)
	o := added.Delta.ops[0]
	o.kind, o.state = opPut, v
	return Value{Map{added.State.(Set), m.values.put(k, v), m.SetDeltas}, added.Delta}
}

// Remove removes k.
func (m Map) Remove(w *Writer, k string) Value {
	if !m.SetDeltas {
		return m.removeKey(w, k)
	}
	v := m.updateSet(w, k, Set.Clear)
	return v.Then(v.State.(Map).removeKey(w, k))
}

func (m Map) removeKey(w *Writer, k string) Value {
	if canCount(m.Get(k)) {
		m.keys.Seen = m.keys.Seen.Merge(Vector{{removalMark, 1}})
	}
	removed := m.keys.Remove(w, k)
	m.keys = removed.State.(Set)
	if !m.SetDeltas {
		m.values = m.values.delete(k)
	}
	return Value{m, removed.Delta}
}

func (m Map) updateSet(w *Writer, k string, f func(Set) Value) Value {
	old, _ := m.values.get(k)
	set, exists := old.(Set)
	changed := f(set)
	v := m.Store(w, k, changed.State)
	if m.SetDeltas && exists {
		o := v.Delta.ops[0]
		o.kind, o.state, o.inner = opUpdate, nil, leaf(k, changed.Delta)
	}
	return v
}

// Bind adds e to the Set of k.
func (m Map) Bind(w *Writer, k, e string) Value {
	return m.updateSet(w, k, func(s Set) Value { return s.Add(w, e) })
}

// Unbind removes e from the Set of k, and removes k if the set is then empty.
func (m Map) Unbind(w *Writer, k, e string) Value {
	v := m.updateSet(w, k, func(s Set) Value { return s.Remove(w, e) })
	if m = v.State.(Map); m.Get(k).(Set).Len() == 0 {
		return v.Then(m.removeKey(w, k))
	}
	return v
}

// Rebind replaces one element in the Set of k.
func (m Map) Rebind(w *Writer, k, from, to string) Value {
	if from == to {
		return Value{State: m}
	}
	v := m.Bind(w, k, to)
	return v.Then(v.State.(Map).Unbind(w, k, from))
}

// BindOnly replaces all elements in the Set of k.
func (m Map) BindOnly(w *Writer, k string, elements []string) Value {
	return m.updateSet(w, k, func(s Set) Value {
		v := s.Clear()
		for _, e := range elements {
			v = v.Then(v.State.(Set).Add(w, e))
		}
		return v
	})
}

// apply replays the operations on a copy, where they overwrite values, and merges the result.
func (m Map) apply(ops []*op) State {
	next := m
	for _, o := range ops {
		switch o.kind {
		case opMerge:
			m = m.Merge(next).Merge(o.state).(Map)
			next = m
		case opRemove:
			next.keys = next.keys.applyRemove(o.keys)
			if !m.SetDeltas {
				next.values = next.values.delete(o.key())
			}
		case opPut:
			next.keys, next.values = next.keys.applyAdd(o.keys), next.values.put(o.key(), o.state)
		default:
			next.keys = next.keys.applyAdd(o.keys)
			for k, d := range o.inner.all {
				if next.keys.Has(k) {
					old, _ := next.values.get(k)
					set, _ := old.(Set)
					next.values = next.values.put(k, d.Apply(set))
				}
			}
		}
	}
	return m.Merge(next)
}
