package lattice

import (
	"math"
	"math/big"
	"slices"
)

// A Counter holds the count of each node. The greater count of a node is normally the later one. That fails in a Map: after
// the removal of its key, the count starts again at zero, and a replica that still has the old one would swallow the new
// increments. So in a map that has had a removal, each count has a version, and the later version wins.
//
// A version is a further entry, under the Node with its low bit set.
type Counter Vector

// versionOf returns the Node under which a Counter has the version of n's count.
func versionOf(n Node) Node { return n | 1 }

func isVersion(d Dot) bool { return d.Node&1 != 0 }

func (c Counter) hasVersions() bool { return slices.ContainsFunc(c, isVersion) }

// Merge implements State.
func (c Counter) Merge(o State) State { return c.merge(o.(Counter)) }

func (c Counter) merge(o Counter) Counter { return Counter(c.current(o).Merge(o.current(c))) }

// current returns c without the counts of which o has a later version.
func (c Counter) current(o Counter) Vector {
	if !o.hasVersions() {
		return Vector(c)
	}
	return Vector(c).drop(func(d Dot) bool { return Vector(c).At(versionOf(d.Node)) < Vector(o).At(versionOf(d.Node)) })
}

// Sum returns the total.
func (c Counter) Sum() *big.Int {
	var sum, n big.Int
	for _, d := range c {
		if !isVersion(d) {
			sum.Add(&sum, n.SetUint64(d.N))
		}
	}
	return &sum
}

// raised returns only the count of the writer, increased by n, and its version. It saturates. It returns nil if n is zero and
// the count has no version.
func (c Counter) raised(w *Writer, n uint64) Counter {
	old, version := Vector(c).At(w.Node), max(w.countVersion, Vector(c).At(versionOf(w.Node)))
	count := Dot{w.Node, old + min(n, math.MaxUint64-old)}
	switch {
	case version == 0 && n == 0:
		return nil
	case version == 0:
		return Counter{count}
	case count.N == 0:
		return Counter{{versionOf(w.Node), version}}
	}
	return Counter{count, {versionOf(w.Node), version}}
}

// Add increases the writer's count.
func (c Counter) Add(w *Writer, n uint64) Value {
	if n == 0 {
		return Value{State: c}
	}
	return grow(c, c.raised(w, n))
}

// A PNCounter counts increments and decrements separately. Both counts of a node have the same version, so they are replaced together.
type PNCounter struct{ Up, Down Counter }

// Merge implements State.
func (c PNCounter) Merge(o State) State {
	p := o.(PNCounter)
	return PNCounter{c.Up.merge(p.Up), c.Down.merge(p.Down)}
}

// Sum returns the total.
func (c PNCounter) Sum() *big.Int { return new(big.Int).Sub(c.Up.Sum(), c.Down.Sum()) }

func (c PNCounter) raised(w *Writer, up, down uint64) PNCounter {
	return PNCounter{c.Up.raised(w, up), c.Down.raised(w, down)}
}

// Add adds n, which may be negative.
func (c PNCounter) Add(w *Writer, n int64) Value {
	if n < 0 {
		return grow(c, c.raised(w, 0, -uint64(n)))
	}
	return grow(c, c.raised(w, uint64(n), 0))
}

// withoutFall returns the value to store in place of old, which may be nil. Only a removal lets a count start again, so the
// versions in v must not let a smaller count replace one in old. They may come from another key. The writer's own counts get
// its current version.
func withoutFall(v, old State, w *Writer) State {
	if w.countVersion == 0 {
		return v
	}
	switch v := v.(type) {
	case Counter:
		o, _ := old.(Counter)
		c := v.withVersionsOf(o).merge(o)
		if Vector(c).At(w.Node) == 0 {
			return c
		}
		return c.merge(c.raised(w, 0))
	case PNCounter:
		o, _ := old.(PNCounter)
		c := PNCounter{v.Up.withVersionsOf(o.Up).merge(o.Up), v.Down.withVersionsOf(o.Down).merge(o.Down)}
		return c.Merge(c.raised(w, 0, 0))
	case Map:
		o, replaces := old.(Map)
		if replaces && v.hasHadRemoval() { // its own versions say which counts have started again
			return v
		}
		v.values = v.values.rewrite(func(k string, inner State) (State, bool) { return withoutFall(inner, o.Get(k), w), true })
		return v
	case Custom:
		return customWithoutFall(v, old, w)
	}
	return v
}

// customWithoutFall is withoutFall for an application's type. Only its Merge knows which counters of two values correspond.
// So the writer's counts get the same version in both, after which Merge keeps the greater ones.
func customWithoutFall(v Custom, old State, w *Writer) State {
	if v.Funcs.Rewrite == nil {
		return v
	}
	hasInnerRemoval := false
	versioned := rewriteAll(v, func(s State) State {
		m, isMap := s.(Map)
		hasInnerRemoval = hasInnerRemoval || isMap && m.hasHadRemoval()
		return withOwnVersion(s, w)
	})
	if old == nil || hasInnerRemoval { // its counts may have started again
		return versioned
	}
	return versioned.Merge(rewriteAll(old, func(s State) State { return withOwnVersion(s, w) }))
}

// rewriteAll replaces s and each state within it by the result of f.
func rewriteAll(s State, f func(State) State) State {
	switch s := s.(type) {
	case Map:
		s.values = s.values.rewrite(func(_ string, inner State) (State, bool) { return rewriteAll(inner, f), true })
		return f(s)
	case Custom:
		if s.Funcs.Rewrite != nil {
			s.Data = s.Funcs.Rewrite(s.Data, func(inner State) State { return rewriteAll(inner, f) })
		}
		return f(s)
	}
	return f(s)
}

// withOwnVersion gives the writer's count the writer's current version, if s is a counter with such a count.
func withOwnVersion(s State, w *Writer) State {
	hasCount := func(c Counter) bool { return Vector(c).At(w.Node) > 0 }
	switch c := s.(type) {
	case Counter:
		if hasCount(c) {
			return c.merge(c.raised(w, 0))
		}
	case PNCounter:
		if hasCount(c.Up) || hasCount(c.Down) {
			return c.Merge(c.raised(w, 0, 0))
		}
	}
	return s
}

func (c Counter) withVersionsOf(o Counter) Counter {
	versions := Vector(o).drop(func(d Dot) bool { return !isVersion(d) })
	return Counter(Vector(c).drop(isVersion).Merge(versions))
}
