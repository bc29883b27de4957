//go:build full || acceptance

package crdt_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/crdt/crdttest"
	"github.com/troupe-go/troupe/internal/basics/member"
)

var scale = flag.Int("scale", 1, "multiplies the size of the field cases; 1000 is their full size")

func newWriter(i int) writer { return crdt.NewWriter(member.ID{UID: int64(i)}) }

func encoded[T crdt.Value[T]](t testing.TB, v T) []byte {
	t.Helper()
	data, err := crdt.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

type article struct {
	Views crdt.GCounter
	Tags  ints
}

func (a article) Merge(b article) article {
	return article{a.Views.Merge(b.Views), a.Tags.Merge(b.Tags)}
}

func TestLawsOfMaps(t *testing.T) {
	crdttest.Laws(t, func(r random, w writer, m crdt.LWWMap[int, int]) crdt.LWWMap[int, int] {
		return m.Put(w, r.IntN(3), r.Int())
	})
	crdttest.Laws(t, func(r random, w writer, m crdt.PNCounterMap[int]) crdt.PNCounterMap[int] {
		return m.Add(w, r.IntN(3), -1)
	})
	crdttest.Laws(t, func(r random, w writer, m crdt.ORMultiMap[int, int]) crdt.ORMultiMap[int, int] {
		return m.ReplaceBinding(w, r.IntN(3), r.IntN(3), r.IntN(3))
	})
	crdttest.Laws(t, func(r random, w writer, m crdt.ORMap[int, article]) crdt.ORMap[int, article] {
		return m.Update(w, r.IntN(2), func(a article) article { return article{a.Views.Add(w, 1), changeSet(r, w, a.Tags)} })
	})
}

func TestValues(t *testing.T) {
	type point struct{ X, Y int }
	a, b := newWriter(1), newWriter(2)
	a.SetTime(time.Unix(2, 0))
	b.SetTime(time.Unix(1, 0))
	var r crdt.LWWRegister[string]
	lww := crdt.LWWMap[string, []int]{}.Put(a, "k", []int{9})
	sets, _ := crdt.ORMap[string, ints]{}.Put(a, "k", ints{})
	_, replaced := sets.Put(a, "k", ints{})
	multi := crdt.DeltaMultiMap[string, int]{}.Put(a, "k", 1, 2).AddBinding(a, "l", 3).RemoveBinding(a, "l", 3)
	for i, c := range [][2]any{
		{crdt.GCounter{}.Add(a, math.MaxUint64).Add(a, 1).Add(b, 1).Value(), uint64(math.MaxUint64)},
		{crdt.PNCounter{}.Add(a, math.MinInt64).Add(b, -1).Value(), int64(math.MinInt64)},
		{r.Set(a, "late").Merge(r.Set(b, "early")).Value(), "late"},
		{r.Set(a, "first").Set(b, "slow clock").Value(), "slow clock"},
		{r.SetFirst(a, "late").Merge(r.SetFirst(b, "early")).SetFirst(a, "again").Value(), "early"},
		{slices.Collect(crdt.GSet[point]{}.Add(point{1, 2}).Add(point{1, 2}).All()), "[{1 2}]"},
		{maps.Collect(lww.Remove(a, "k").Put(a, "k", []int{1}).Merge(lww).All()), "map[k:[1]]"},
		{crdt.PNCounterMap[int]{}.Add(a, 1, 5).Add(b, 1, -7).Get(1), -2},
		{maps.Collect(multi.All()), "map[k:[1 2]]"},
		{replaced, crdt.ErrReplaceSet},
	} {
		if fmt.Sprint(c[0]) != fmt.Sprint(c[1]) {
			t.Errorf("case %d: got %v, want %v", i, c[0], c[1])
		}
	}
}

func TestEncoding(t *testing.T) {
	data := encoded(t, crdt.GSet[string]{}.Add("b").Add("a"))
	if want := "\x01\x0cGSet[string]\x02\x01a\x01b"; string(data) != want {
		t.Errorf("encoding = %q, want %q", data, want)
	}
	for _, bad := range [][]byte{nil, data[:len(data)-1], append([]byte{2}, data[1:]...), append(data, 0), encoded(t, crdt.GSet[int]{})} {
		if _, err := crdt.Unmarshal[crdt.GSet[string]](bad); !errors.Is(err, crdt.ErrMalformed) {
			t.Errorf("Unmarshal(%q): %v", bad, err)
		}
	}
	if _, err := crdt.Marshal(crdt.GSet[chan int]{}); err == nil {
		t.Error("a set of channels was encoded")
	}
}

// A model is the textbook observed-remove set: unique tags and tombstones.
type model struct{ added, removed [5]uint64 }

func (m *model) merge(o model) {
	for e := range m.added {
		m.added[e] |= o.added[e]
		m.removed[e] |= o.removed[e]
	}
}

func TestCRD01RemoveAndReAddWithDeltas(t *testing.T) {
	type sent struct {
		delta crdt.Delta[ints]
		model model
	}
	for seed := range uint64(1000 * *scale) {
		r := rand.New(rand.NewPCG(seed, 1))
		writers := [3]writer{newWriter(1), newWriter(2), newWriter(3)}
		var (
			sets    [3]ints
			models  [3]model
			pending [3]sent
			flights []sent
		)
		for tag := range 30 {
			i, j, e := r.IntN(3), r.IntN(3), r.IntN(5)
			switch op := r.IntN(10); {
			case op < 4:
				var change model
				change.removed[e] = models[i].added[e] // an addition replaces those it has seen
				if op < 2 {
					sets[i], change.added[e] = sets[i].Add(writers[i], e), 1<<tag
				} else {
					sets[i] = sets[i].Remove(writers[i], e)
				}
				d, _ := sets[i].Delta()
				sets[i], pending[i].delta = sets[i].ResetDelta(), pending[i].delta.Join(d)
				models[i].merge(change)
				pending[i].model.merge(change)
				if r.IntN(2) == 0 {
					flights, pending[i] = append(flights, pending[i]), sent{}
				}
			case op < 9 && len(flights) > 0:
				f, ok := flights[r.IntN(len(flights))], false
				if sets[i], ok = sets[i].MergeDelta(f.delta); ok {
					models[i].merge(f.model)
				}
			default:
				sets[i] = sets[i].Merge(sets[j])
				models[i].merge(models[j])
			}
		}
		final, other := sets[0].Merge(sets[1]).Merge(sets[2]), sets[2].Merge(sets[1]).Merge(sets[0])
		models[0].merge(models[1])
		models[0].merge(models[2])
		for e := range 5 {
			if want := models[0].added[e]&^models[0].removed[e] != 0; final.Contains(e) != want {
				t.Fatalf("seed %d: contains %d = %t", seed, e, !want)
			}
		}
		for _, f := range flights {
			if other, _ = other.MergeDelta(f.delta); !bytes.Equal(encoded(t, final), encoded(t, other)) {
				t.Fatalf("seed %d: the replicas differ after a replay", seed)
			}
		}
	}
}

func TestCRD03PruningAnElementOfBothNodes(t *testing.T) {
	a, b, d := newWriter(1), newWriter(2), newWriter(3)
	both := ints{}.Add(a, 7).Merge(ints{}.Add(d, 7))
	pruned := both.Prune(d.Node, a)
	atB := both.Forget(d.Node).Merge(pruned)
	if atB.Len() != 1 || slices.Contains(atB.Nodes(), d.Node) {
		t.Errorf("after pruning: %d elements, nodes %v", atB.Len(), atB.Nodes())
	}
	if pruned.Merge(atB.Remove(b, 7)).Len() != 0 {
		t.Error("the element survived its removal")
	}
}

func TestCRD07ChurnInAMap(t *testing.T) {
	const live = 1000
	w, keys := newWriter(1), max(10, *scale)*live
	var m, old, fresh crdt.LWWMap[int, int]
	for i := range keys {
		if m = m.Put(w, i, i).Remove(w, i-live); i == live {
			old = m
		}
		if i >= keys-live {
			fresh = fresh.Put(w, i, i)
		}
	}
	d, _ := m.Delta()
	delta, err := d.MarshalBinary()
	if got, want := max(len(encoded(t, m)), len(delta)), len(encoded(t, fresh)); err != nil || got > want*5/4 {
		t.Errorf("%d bytes after churn, %d when fresh (%v)", got, want, err)
	}
	if m = m.Merge(old); m.Len() != live || m.Contains(live) {
		t.Errorf("removed keys returned: %d keys", m.Len())
	}
}

type withDeltas[T any] interface {
	crdt.Value[T]
	Delta() (crdt.Delta[T], bool)
	MergeDelta(crdt.Delta[T]) (T, bool)
}

// decoder seeds f with v and its delta, and returns a check that whatever decodes can be merged and
// encoded again.
func decoder[T withDeltas[T]](f *testing.F, v T) func(*testing.T, []byte) {
	d, _ := v.Delta()
	seed, err := d.MarshalBinary()
	if err = errors.Join(err, d.UnmarshalBinary(seed)); err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Add(encoded(f, v))
	return func(t *testing.T, data []byte) {
		got, _ := crdt.Unmarshal[T](data)
		if in := new(crdt.Delta[T]); in.UnmarshalBinary(data) == nil {
			got, _ = v.MergeDelta(d.Join(*in))
		}
		want := encoded(t, v.Merge(got))
		if again, err := crdt.Unmarshal[T](want); err != nil || !bytes.Equal(encoded(t, again), want) {
			t.Errorf("%q does not survive encoding: %v", want, err)
		}
	}
}

func FuzzUnmarshal(f *testing.F) {
	w := newWriter(1)
	checks := []func(*testing.T, []byte){
		decoder(f, crdt.PNCounter{}.Add(w, 1).Add(w, -2)),
		decoder(f, crdt.GSet[string]{}.Add("a").Add("b")),
		decoder(f, ints{}.Add(w, 1).Clear().Remove(w, 1).Add(w, 2)),
		decoder(f, crdt.LWWMap[int, int]{}.Put(w, 1, 1).Remove(w, 1).Put(w, 2, 2)),
		decoder(f, crdt.DeltaMultiMap[int, int]{}.Put(w, 1, 1).Put(w, 2, 2).Remove(w, 1).AddBinding(w, 2, 3)),
		decoder(f, crdt.ORMap[int, article]{}.Update(w, 1, func(a article) article { return a })),
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, check := range checks {
			check(t, data)
		}
	})
}
