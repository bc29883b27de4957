package crdt_test

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/internal/basics/member"
)

// A page has a counter within an application's type.
type page struct{ Views crdt.PNCounter }

func (p page) Merge(o page) page { return page{p.Views.Merge(o.Views)} }

type countingMap[T any] interface {
	crdt.Value[T]
	Remove(writer, string) T
	Delta() (crdt.Delta[T], bool)
	ResetDelta() T
	MergeDelta(crdt.Delta[T]) (T, bool)
}

// A counting is a way to keep a count under the key "k".
type counting[T countingMap[T]] struct {
	add func(T, writer, int64) T
	get func(T) int64
}

func inORMap[V crdt.Value[V]](add func(V, writer, int64) V, get func(V) int64) counting[crdt.ORMap[string, V]] {
	return counting[crdt.ORMap[string, V]]{
		func(m crdt.ORMap[string, V], w writer, n int64) crdt.ORMap[string, V] {
			return m.Update(w, "k", func(v V) V { return add(v, w, n) })
		},
		func(m crdt.ORMap[string, V]) int64 { v, _ := m.Get("k"); return get(v) },
	}
}

func TestNoIncrementAfterARemovalIsLost(t *testing.T) {
	type counts = crdt.PNCounterMap[string]
	direct := counting[counts]{
		func(m counts, w writer, n int64) counts { return m.Add(w, "k", n) },
		func(m counts) int64 { return m.Get("k") },
	}
	growing := inORMap(func(c crdt.GCounter, w writer, n int64) crdt.GCounter { return c.Add(w, uint64(n)) }, func(c crdt.GCounter) int64 { return int64(c.Value()) })
	put := inORMap(crdt.PNCounter.Add, crdt.PNCounter.Value)
	put.add = func(m crdt.ORMap[string, crdt.PNCounter], w writer, n int64) crdt.ORMap[string, crdt.PNCounter] {
		c, _ := m.Get("k")
		m, _ = m.Put(w, "k", c.Add(w, n)) // it fails only for sets
		return m
	}
	t.Run("PNCounterMap", direct.test)
	t.Run("ORMap of GCounter", growing.test)
	t.Run("ORMap of PNCounter", inORMap(crdt.PNCounter.Add, crdt.PNCounter.Value).test)
	t.Run("Put", put.test)
	t.Run("ORMap of PNCounterMap", inORMap(direct.add, direct.get).test)
	t.Run("ORMap of ORMap", inORMap(growing.add, growing.get).test)
	putPage := inORMap(nil, func(p page) int64 { return p.Views.Value() })
	putPage.add = func(m crdt.ORMap[string, page], w writer, n int64) crdt.ORMap[string, page] {
		p, _ := m.Get("k")
		m, _ = m.Put(w, "k", page{p.Views.Add(w, n)}) // it fails only for sets
		return m
	}
	t.Run("Put of a struct", putPage.test)
	t.Run("ORMap of a struct", inORMap(func(p page, w writer, n int64) page { return page{p.Views.Add(w, n)} }, func(p page) int64 { return p.Views.Value() }).test)
}

func writerOf(uid int64) writer { return crdt.NewWriter(member.ID{UID: uid}) }

// reencoded returns v as another node receives it.
func reencoded[T crdt.Value[T]](t *testing.T, v T) (T, []byte) {
	t.Helper()
	data, err := crdt.Marshal(v)
	if err == nil {
		v, err = crdt.Unmarshal[T](data)
	}
	if err != nil {
		t.Fatal(err)
	}
	return v, data
}

func (c counting[T]) test(t *testing.T) {
	var empty T
	a, b := writerOf(1), writerOf(2)
	old := c.add(empty, a, 10).ResetDelta()
	thrice := func(m T) T { return c.add(c.add(c.add(m, a, 1), a, 1), a, 1) }
	own := thrice(old.Remove(a, "k"))
	delta, _ := own.Delta()
	byDelta, _ := old.MergeDelta(delta)
	removal, _ := old.Remove(b, "k").Delta()
	removedByDelta, _ := old.MergeDelta(removal)
	for name, s := range map[string]struct {
		got  T
		want int64
	}{
		"its own removal":       {old.Merge(own), 3},
		"as a delta":            {byDelta, 3},
		"another's removal":     {thrice(old.Merge(old.Remove(b, "k"))).Merge(old), 3},
		"a removal in a delta":  {thrice(removedByDelta).Merge(old), 3},
		"a concurrent addition": {own.Merge(c.add(old, b, 100)), 103},
	} {
		if got, _ := reencoded(t, s.got); c.get(got) != s.want {
			t.Errorf("%s: got %d, want %d", name, c.get(got), s.want)
		}
	}
	for seed := range uint64(300) {
		c.testHistory(t, seed)
	}
}

// testHistory gives each addition its own bit of the count. One that no removal has seen must be in the final count.
func (c counting[T]) testHistory(t *testing.T, seed uint64) {
	r, writers := rand.New(rand.NewPCG(seed, 1)), [3]writer{writerOf(1), writerOf(2), writerOf(3)}
	type sent struct {
		delta crdt.Delta[T]
		seen  int64
	}
	var (
		values      [3]T
		seen        [3]int64
		all, undone int64
		flights     []sent
	)
	for step := range 40 {
		i, j := r.IntN(3), r.IntN(3)
		switch op := r.IntN(10); {
		case op < 4:
			bit := int64(1) << (40 - step) // a later count is the smaller one
			values[i], seen[i], all = c.add(values[i], writers[i], bit), seen[i]|bit, all|bit
		case op < 5:
			values[i], undone = values[i].Remove(writers[i], "k"), undone|seen[i]
		case op < 7 && len(flights) > 0:
			f, ok := flights[r.IntN(len(flights))], false
			if values[i], ok = values[i].MergeDelta(f.delta); ok {
				seen[i] |= f.seen
			}
		default:
			received, _ := reencoded(t, values[j])
			values[i], seen[i] = values[i].Merge(received), seen[i]|seen[j]
		}
		if d, ok := values[i].Delta(); ok {
			values[i], flights = values[i].ResetDelta(), append(flights, sent{d, seen[i]})
		}
	}
	for i := range 9 {
		values[(i+1)%3] = values[(i+1)%3].Merge(values[i%3])
	}
	_, first := reencoded(t, values[0])
	for _, v := range values {
		_, data := reencoded(t, v)
		if got := c.get(v); all&^undone&^got != 0 || got&^all != 0 || !bytes.Equal(data, first) {
			t.Fatalf("seed %d: the count is %b, want equal replicas with all bits of %b and only those of %b", seed, got, all&^undone, all)
		}
	}
}

func TestADecrementBeforeARemovalIsNotSubtractedAgain(t *testing.T) {
	w := writerOf(1)
	old := crdt.PNCounterMap[string]{}.Add(w, "k", 10).Add(w, "k", -4)
	for _, n := range []int64{3, -3} {
		if got := old.Remove(w, "k").Add(w, "k", n).Merge(old).Get("k"); got != n {
			t.Errorf("got %d, want %d", got, n)
		}
	}
}

func TestPruningKeepsTheCountsAfterARemoval(t *testing.T) {
	a, b := writerOf(1), writerOf(2)
	old := crdt.PNCounterMap[string]{}.Add(a, "k", 10).Add(b, "k", 20)
	m := old.Remove(a, "k").Add(a, "k", 3).Add(b, "k", -1)
	pruned := m.Prune(a.Node, b).Merge(m.Forget(a.Node)).Merge(old.Forget(a.Node))
	if got, nodes := pruned.Get("k"), pruned.Nodes(); got != 2 || len(nodes) != 1 || nodes[0] != b.Node {
		t.Errorf("got %d from the nodes %v, want 2 from %v", got, nodes, b.Node)
	}
}

func TestARegisterThatIsSetAfterARemovalWins(t *testing.T) {
	type register = crdt.LWWRegister[string]
	w := writerOf(1)
	w.SetTime(time.Unix(1, 0))
	set := func(m crdt.ORMap[string, register], v string) crdt.ORMap[string, register] {
		return m.Update(w, "k", func(r register) register { return r.Set(w, v) })
	}
	old := set(set(crdt.ORMap[string, register]{}, "first"), "second")
	if got, _ := set(old.Remove(w, "k"), "new").Merge(old).Get("k"); got.Value() != "new" {
		t.Errorf("got %q, want new", got.Value())
	}
}

func TestTheRemovalOfAnotherKeyLetsNoCountFall(t *testing.T) {
	a, b := crdt.NewWriter(troupe.ID{UID: 1}), crdt.NewWriter(troupe.ID{UID: 2})
	var m crdt.ORMap[string, crdt.PNCounter]
	add := func(w *crdt.Writer, k string, n int64) {
		m = m.Update(w, k, func(c crdt.PNCounter) crdt.PNCounter { return c.Add(w, n) })
	}
	add(a, "other", 1)
	m = m.Remove(a, "other")
	add(b, "best", 100)
	add(b, "today", 3)
	today, _ := m.Get("today")
	put, _ := m.Put(a, "best", today)
	for name, next := range map[string]crdt.ORMap[string, crdt.PNCounter]{
		"Put of another key's counter":      put,
		"Update with another key's counter": m.Update(a, "best", func(crdt.PNCounter) crdt.PNCounter { return today }),
		"Update with a new counter":         m.Update(b, "best", func(crdt.PNCounter) crdt.PNCounter { return crdt.PNCounter{}.Add(b, 1) }),
	} {
		if got, _ := m.Merge(next).Get("best"); got.Value() != 100 {
			t.Errorf("%s: the count is %d, want 100", name, got.Value())
		}
	}
}

func TestANestedCountFallsOnlyAfterItsOwnRemoval(t *testing.T) {
	type counts = crdt.PNCounterMap[string]
	a, b := crdt.NewWriter(troupe.ID{UID: 1}), crdt.NewWriter(troupe.ID{UID: 2})
	var m crdt.ORMap[string, counts]
	m = m.Update(b, "other", func(c counts) counts { return c.Add(b, "x", 1) }).Remove(b, "other")
	m = m.Update(b, "best", func(c counts) counts { return c.Add(b, "x", 100) })
	m = m.Update(b, "today", func(c counts) counts { return c.Add(b, "x", 3) })
	best, _ := m.Get("best")
	today, _ := m.Get("today")
	restarted, _ := m.Put(b, "best", best.Remove(b, "x").Add(b, "x", 7))
	for name, c := range map[string]struct {
		next crdt.ORMap[string, counts]
		want int64
	}{
		"another key's map": {m.Update(a, "best", func(counts) counts { return today }), 100},
		"a new map":         {m.Update(b, "best", func(counts) counts { return counts{}.Add(b, "x", 1) }), 100},
		"a removal":         {restarted, 7},
	} {
		if got, _ := m.Merge(c.next).Get("best"); got.Get("x") != c.want {
			t.Errorf("%s: the count is %d, want %d", name, got.Get("x"), c.want)
		}
	}
}

// A site has counters at each kind of place in an application's type.
type site struct {
	page
	Hits   *crdt.GCounter
	Pages  map[string]page
	Weeks  []page
	Nested crdt.ORMap[string, page]
}

func newSite(w writer, n int64) site {
	p := page{crdt.PNCounter{}.Add(w, n)}
	nested, _ := crdt.ORMap[string, page]{}.Put(w, "p", p) // it fails only for sets
	return site{p, new(crdt.GCounter{}.Add(w, uint64(n))), map[string]page{"p": p}, []page{p}, nested}
}

func (s site) Merge(o site) site {
	if s.Hits == nil {
		return o
	} else if o.Hits == nil {
		return s
	}
	pages, weeks := map[string]page{"p": s.Pages["p"].Merge(o.Pages["p"])}, []page{s.Weeks[0].Merge(o.Weeks[0])}
	return site{s.page.Merge(o.page), new(s.Hits.Merge(*o.Hits)), pages, weeks, s.Nested.Merge(o.Nested)}
}

func (s site) counts() [5]int64 {
	nested, _ := s.Nested.Get("p")
	return [5]int64{s.Views.Value(), int64(s.Hits.Value()), s.Pages["p"].Views.Value(), s.Weeks[0].Views.Value(), nested.Views.Value()}
}

func TestAStructThatReplacesARemovedOneKeepsItsCounts(t *testing.T) {
	type sites = crdt.ORMap[string, site]
	w := writerOf(1)
	put := func(m sites, key string, n int64) sites {
		m, err := m.Put(w, key, newSite(w, n))
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	old, prebuilt := put(put(sites{}, "k", 10), "other", 1), newSite(w, 3)
	again := put(old.Remove(w, "k"), "k", 3)
	for name, c := range map[string]struct {
		got  sites
		want int64
	}{
		"Put":                        {again, 3},
		"Update":                     {old.Remove(w, "k").Update(w, "k", func(site) site { return prebuilt }), 3},
		"a second Put":               {put(again, "k", 7).Merge(again), 7},
		"a second removal":           {put(again.Remove(w, "k"), "k", 2).Merge(again), 2},
		"the removal of another key": {put(old.Remove(w, "other"), "k", 3), 10},
	} {
		merged, _ := reencoded(t, old.Merge(c.got))
		got, _ := merged.Get("k")
		if n := c.want; got.counts() != [5]int64{n, n, n, n, n} {
			t.Errorf("%s: the counts are %v, want %d each", name, got.counts(), n)
		}
	}
}

type unexportedCounter = crdt.PNCounter

// An aliasedPage embeds its counter under an unexported name.
type aliasedPage struct{ unexportedCounter }

func (p aliasedPage) Merge(o aliasedPage) aliasedPage {
	return aliasedPage{p.unexportedCounter.Merge(o.unexportedCounter)}
}

// A privatePage encodes its unexported counter itself. Once it is decoded, it also points to itself.
type privatePage struct {
	views crdt.PNCounter
	self  *privatePage
}

func (p privatePage) Merge(o privatePage) privatePage {
	return privatePage{views: p.views.Merge(o.views)}
}

func (p privatePage) MarshalBinary() ([]byte, error) { return p.views.MarshalBinary() }

func (p *privatePage) UnmarshalBinary(data []byte) error {
	p.self = p
	return p.views.UnmarshalBinary(data)
}

// replaceRemoved removes a value whose count is 10, and puts one whose count is 3 in its place.
func replaceRemoved[V crdt.Value[V]](t *testing.T, wrap func(crdt.PNCounter) V) V {
	t.Helper()
	w := writerOf(1)
	put := func(m crdt.ORMap[string, V], v V) crdt.ORMap[string, V] {
		m, err := m.Put(w, "k", v)
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	old := put(crdt.ORMap[string, V]{}, wrap(crdt.PNCounter{}.Add(w, 10)))
	got, _ := old.Merge(put(old.Remove(w, "k"), wrap(crdt.PNCounter{}.Add(w, 3)))).Get("k")
	return got
}

func TestAnUnexportedCounterThatReplacesARemovedOneKeepsItsCount(t *testing.T) {
	private := replaceRemoved(t, func(c crdt.PNCounter) privatePage { return privatePage{views: c} })
	if n := private.views.Value(); n != 3 {
		t.Errorf("the count in an unexported field is %d, want 3", n)
	}
	aliased := replaceRemoved(t, func(c crdt.PNCounter) aliasedPage { return aliasedPage{c} })
	if n := aliased.Value(); n != 3 {
		t.Errorf("the count in an embedded field is %d, want 3", n)
	}
}
