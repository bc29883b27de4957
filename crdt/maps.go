package crdt

import (
	"iter"
	"slices"

	"github.com/troupe-go/troupe/internal/cluster/lattice"
)

// ErrReplaceSet is returned by [ORMap.Put] for a key that already holds an ORSet.
var ErrReplaceSet = lattice.ErrReplaceSet

// keyed has the methods of every map type T.
type keyed[T any, K comparable] struct{ tracked[T] }

func (m keyed[T, K]) state() lattice.Map { return m.value().State.(lattice.Map) }

func (m keyed[T, K]) at(k K) lattice.State { return m.state().Get(identify(k)) }

func (m keyed[T, K]) store(w *Writer, k K, s lattice.State) T {
	return m.then(m.state().Store(w.raw(), identify(k), s))
}

// Len returns the number of keys.
func (m keyed[T, K]) Len() int { return m.state().Len() }

// Contains reports whether the map has k.
func (m keyed[T, K]) Contains(k K) bool { return m.at(k) != nil }

// Remove returns the map without k. See [ORMap] for concurrent changes of k.
func (m keyed[T, K]) Remove(w *Writer, k K) T { return m.then(m.state().Remove(w.raw(), identify(k))) }

func entries[K, V any](m lattice.Map, value func(lattice.State) (V, bool)) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		for data, s := range m.All() {
			k, err := decode[K](data)
			if v, ok := value(s); err == nil && ok && !yield(k, v) {
				return
			}
		}
	}
}

// An ORMap maps keys to replicated values. Its keys behave like an [ORSet], and concurrent changes
// of one key are merged.
//
// Removing a key does not reset its value. If the key is changed concurrently, or is added again
// before every replica has seen the removal, the old value may merge into the new one. Replicas
// still converge, but whether it does depends on the order of merges. To reset a value, change it:
// clear the set, or subtract the count.
//
// The old value never hides an addition to a counter or a set that follows the removal. A node's new
// count replaces its own old one, so only the old counts of other nodes can return.
type ORMap[K comparable, V Value[V]] struct{ keyed[ORMap[K, V], K] }

func (ORMap[K, V]) describe() (lattice.Type, error) {
	inner, err := bind[V]()
	if err != nil {
		return lattice.Type{}, err
	}
	t, err := describe("ORMap", "m"+inner.Type.Shape, elementName[K], func() (string, error) { return inner.Type.Name, nil })
	t.Funcs = inner.Type.Funcs
	return t, err
}

// Get returns the value of k and whether there is one.
func (m ORMap[K, V]) Get(k K) (V, bool) { return nested[V](m.at(k)) }

func nested[V any](s lattice.State) (v V, ok bool) {
	if s == nil {
		return v, false
	}
	return must(bind[V]()).Wrap(s), true
}

// Update replaces the value of k with the result of f, which gets the zero V for a new key.
func (m ORMap[K, V]) Update(w *Writer, k K, f func(V) V) ORMap[K, V] {
	w.Now++ // a register's write must win against one that this writer has just removed
	return m.then(m.state().Update(w.raw(), identify(k), func(s lattice.State) lattice.State {
		v, _ := nested[V](s)
		return must(must(bind[V]()).Unwrap(f(v))).State
	}))
}

// Put sets the value of k. Replicas merge v with the value that they have, so prefer Update for an
// existing key. It returns [ErrReplaceSet] if k holds an ORSet.
func (m ORMap[K, V]) Put(w *Writer, k K, v V) (ORMap[K, V], error) {
	inner, err := must(bind[V]()).Unwrap(v)
	if err != nil {
		return m, err
	}
	next, err := m.state().Put(w.raw(), identify(k), inner.State)
	return m.then(next), err
}

// All returns the entries.
func (m ORMap[K, V]) All() iter.Seq2[K, V] { return entries[K](m.state(), nested[V]) }

// An LWWMap is an [ORMap] of [LWWRegister] values.
type LWWMap[K comparable, V any] struct{ keyed[LWWMap[K, V], K] }

func (LWWMap[K, V]) describe() (lattice.Type, error) {
	return describe("LWWMap", "mr", elementName[K], elementName[V])
}

// Get returns the value of k and whether there is one.
func (m LWWMap[K, V]) Get(k K) (V, bool) { return assigned[V](m.at(k)) }

// Put sets the value of k, like [LWWRegister.Set].
func (m LWWMap[K, V]) Put(w *Writer, k K, v V) LWWMap[K, V] {
	w.Now++ // the write must win against one that this writer has just removed
	return m.PutAt(w, k, v, as[lattice.Register](m.at(k)).Later(w.Now))
}

// PutAt sets the value of k, like [LWWRegister.SetAt].
func (m LWWMap[K, V]) PutAt(w *Writer, k K, v V, timestamp int64) LWWMap[K, V] {
	return m.store(w, k, assign(m.at(k), w, v, timestamp))
}

// All returns the entries.
func (m LWWMap[K, V]) All() iter.Seq2[K, V] { return entries[K](m.state(), assigned[V]) }

// A PNCounterMap is an [ORMap] of [PNCounter] values.
type PNCounterMap[K comparable] struct{ keyed[PNCounterMap[K], K] }

func (PNCounterMap[K]) describe() (lattice.Type, error) {
	return describe("PNCounterMap", "mp", elementName[K])
}

// Get returns the count of k, or 0.
func (m PNCounterMap[K]) Get(k K) int64 { return count(m.at(k)) }

// Add adds n, which may be negative, to the count of k.
func (m PNCounterMap[K]) Add(w *Writer, k K, n int64) PNCounterMap[K] {
	return m.then(m.state().Update(w.raw(), identify(k), func(s lattice.State) lattice.State {
		return as[lattice.PNCounter](s).Add(w.raw(), n).State
	}))
}

// All returns the entries.
func (m PNCounterMap[K]) All() iter.Seq2[K, int64] {
	return entries[K](m.state(), func(s lattice.State) (int64, bool) { return count(s), true })
}

// An ORMultiMap is an [ORMap] of [ORSet] values. Its deltas hold the whole set of a changed key.
type ORMultiMap[K, E comparable] struct{ multi[ORMultiMap[K, E], K, E] }

func (ORMultiMap[K, E]) describe() (lattice.Type, error) {
	return describe("ORMultiMap", "ms", elementName[K], elementName[E])
}

// A DeltaMultiMap is an [ORMultiMap] for large sets: its deltas hold only the changed elements.
type DeltaMultiMap[K, E comparable] struct {
	multi[DeltaMultiMap[K, E], K, E]
}

func (DeltaMultiMap[K, E]) describe() (lattice.Type, error) {
	return describe("DeltaMultiMap", "d", elementName[K], elementName[E])
}

// multi has the methods of both multimaps.
type multi[T any, K, E comparable] struct{ keyed[T, K] }

// Get returns the elements of k.
func (m multi[T, K, E]) Get(k K) []E {
	list, _ := bound[E](m.at(k))
	return list
}

func bound[E any](s lattice.State) ([]E, bool) {
	return slices.Collect(elements[E](as[lattice.Set](s).All())), true
}

// All returns the entries.
func (m multi[T, K, E]) All() iter.Seq2[K, []E] { return entries[K](m.state(), bound[E]) }

// AddBinding adds e to the elements of k.
func (m multi[T, K, E]) AddBinding(w *Writer, k K, e E) T {
	return m.then(m.state().Bind(w.raw(), identify(k), identify(e)))
}

// RemoveBinding removes e from the elements of k, and removes k if none are left.
func (m multi[T, K, E]) RemoveBinding(w *Writer, k K, e E) T {
	return m.then(m.state().Unbind(w.raw(), identify(k), identify(e)))
}

// ReplaceBinding replaces one element of k.
func (m multi[T, K, E]) ReplaceBinding(w *Writer, k K, from, to E) T {
	return m.then(m.state().Rebind(w.raw(), identify(k), identify(from), identify(to)))
}

// Put replaces all elements of k.
func (m multi[T, K, E]) Put(w *Writer, k K, elements ...E) T {
	encoded := make([]string, len(elements))
	for i, e := range elements {
		encoded[i] = identify(e)
	}
	return m.then(m.state().BindOnly(w.raw(), identify(k), encoded))
}
