package replica_test

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/replica"
)

// A writeFunc adds the entries from first up to but excluding end, in one update.
type writeFunc func(ctx context.Context, level replica.Level, first, end int) error

// A workload opens the key of one type on a node.
type workload struct {
	name string
	open func(testing.TB, *troupe.Node) writeFunc
}

func workloadOf[T crdt.Value[T]](name string, add func(T, *crdt.Writer, string) T) workload {
	return workload{name, func(t testing.TB, n *troupe.Node) writeFunc {
		key := open[T](t, n, name)
		return func(ctx context.Context, level replica.Level, first, end int) error {
			return key.Update(ctx, level, func(w *crdt.Writer, v T) T {
				for i := first; i < end; i++ {
					v = add(v, w, strconv.Itoa(i))
				}
				return v
			})
		}
	}}
}

type (
	table    = crdt.LWWMap[string, string]
	counters = crdt.ORMap[string, crdt.GCounter]
	multimap = crdt.ORMultiMap[string, string]
	deltamap = crdt.DeltaMultiMap[string, string]
)

// earlier names the entry that was added 100 entries before k.
func earlier(k string) string {
	i, _ := strconv.Atoi(k) // workloadOf has formatted it
	return strconv.Itoa(i - 100)
}

var workloads = []workload{
	workloadOf("LWWMap", func(m table, w *crdt.Writer, k string) table { return m.Put(w, k, "value") }),
	workloadOf("LWWMap-remove", func(m table, w *crdt.Writer, k string) table {
		return m.Put(w, k, "value").Put(w, k+"x", "value").Remove(w, earlier(k))
	}),
	workloadOf("GSet", func(s crdt.GSet[string], _ *crdt.Writer, k string) crdt.GSet[string] { return s.Add(k) }),
	workloadOf("ORSet", func(s words, w *crdt.Writer, k string) words { return s.Add(w, k).Add(w, k+"x").Remove(w, earlier(k)) }),
	workloadOf("ORMap", func(m counters, w *crdt.Writer, k string) counters {
		return m.Update(w, k, func(c crdt.GCounter) crdt.GCounter { return c.Add(w, 1) })
	}),
	workloadOf("PNCounterMap", func(m crdt.PNCounterMap[string], w *crdt.Writer, k string) crdt.PNCounterMap[string] {
		return m.Add(w, k, -1)
	}),
	workloadOf("ORMultiMap", func(m multimap, w *crdt.Writer, k string) multimap {
		return m.AddBinding(w, k, "a").AddBinding(w, k+"x", "a").RemoveBinding(w, earlier(k), "a")
	}),
	workloadOf("DeltaMultiMap", func(m deltamap, w *crdt.Writer, k string) deltamap {
		return m.AddBinding(w, k, "a").AddBinding(w, "all", k).RemoveBinding(w, earlier(k), "a")
	}),
	workloadOf("PNCounter", func(c crdt.PNCounter, w *crdt.Writer, _ string) crdt.PNCounter { return c.Add(w, 1) }),
}

func sentBytes(nodes ...*troupe.Node) (sum uint64) {
	for _, n := range nodes {
		sum += n.Links().User.SentBytes
	}
	return sum
}

// costOf returns the bytes that three nodes send for f, including those sent after it has returned.
func costOf(c cluster, f func()) uint64 {
	synctest.Wait() // A link counts a message after sending it, so the reply to an earlier write can arrive before its bytes are counted.
	before := sentBytes(c.Node(0), c.Node(1), c.Node(2))
	f()
	synctest.Wait()
	return sentBytes(c.Node(0), c.Node(1), c.Node(2)) - before
}

func TestAConfirmedWriteSendsItsChange(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c cluster) {
		for _, w := range workloads {
			writers := []writeFunc{w.open(t, c.Node(0)), w.open(t, c.Node(1)), w.open(t, c.Node(2))}
			check(t, writers[0](t.Context(), replica.All, 0, 1000))
			for i, level := range []replica.Level{replica.Majority, replica.Majority, replica.All, replica.Nodes(2), replica.Majority} {
				write := writers[i/2] // The writers take turns.
				if sent := costOf(c, func() { check(t, write(t.Context(), level, 1000+i, 1001+i)) }); sent > 2000 {
					t.Errorf("write %d to the %s sent %d bytes, want at most 2000", i, w.name, sent)
				}
			}
		}
	})
}

func TestAConfirmedWriteReplacesAnotherNodesEntryWithItsChange(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c cluster) {
		for _, w := range workloads {
			check(t, w.open(t, c.Node(0))(t.Context(), replica.All, 0, 1000))
			if w.name == "DeltaMultiMap" { // Adding an element of an inner set again sends the whole value.
				continue
			}
			write := w.open(t, c.Node(1))
			if sent := costOf(c, func() { check(t, write(t.Context(), replica.All, 950, 952)) }); sent > 2000 {
				t.Errorf("the write to the %s sent %d bytes, want at most 2000", w.name, sent)
			}
		}
	})
}

// Node 0 has merged a removal that the others lack, so its delta alone must not confirm a write.
func TestAConfirmedWriteIncludesARemovalThatTheWriterHadSeen(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c cluster) {
		write := workloads[0].open(t, c.Node(0))
		check(t, write(t.Context(), replica.All, 0, 1000))
		c.Network().Delay(c.Address(1), c.Address(2), 400*time.Millisecond)
		remover := open[table](t, c.Node(1), workloads[0].name)
		check(t, remover.Update(t.Context(), replica.Majority, func(w *crdt.Writer, m table) table { return m.Remove(w, "7") }))
		check(t, write(t.Context(), replica.All, 1000, 1001))
		if get(t, open[table](t, c.Node(2), workloads[0].name), replica.Local).Contains("7") {
			t.Error("node 2 has confirmed the write without the removal")
		}
	})
}

// Node 0 has merged an entry that the others lack, so its delta alone must not confirm a write.
func TestAConfirmedWriteIncludesWhatTheWriterHadMerged(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c cluster) {
		write := workloads[0].open(t, c.Node(0))
		check(t, write(t.Context(), replica.All, 0, 1000))
		foreign := table{}.Put(crdt.NewWriter(troupe.ID{UID: 7}), "foreign", "value")
		key := open[table](t, c.Node(0), workloads[0].name)
		check(t, key.Update(t.Context(), replica.Local, func(_ *crdt.Writer, m table) table { return m.Merge(foreign) }))
		began := time.Now()
		check(t, write(t.Context(), replica.All, 1000, 1001))
		for node := range 3 {
			if n := get(t, open[table](t, c.Node(node), workloads[0].name), replica.Local).Len(); n != 1002 {
				t.Errorf("node %d has %d entries, want 1002", node, n)
			}
		}
		if waited := time.Since(began); waited > 0 {
			t.Errorf("the write waited for %v, as if for a retry", waited)
		}
	})
}

// delayLinks makes every message between nodes take the time that delay returns for them.
func delayLinks(c cluster, delay func(from, to int) time.Duration) {
	for from := range c.Size() {
		for to := range c.Size() {
			c.Network().Delay(c.Address(from), c.Address(to), delay(from, to))
		}
	}
}

// Node 0 writes after it has seen a write of node 1, which reaches node 2 much later.
func TestAConfirmedWriteDoesNotOvertakeAnAdditionThatItsWriterSaw(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c cluster) {
		first, second := workloads[0].open(t, c.Node(1)), workloads[0].open(t, c.Node(0))
		check(t, second(t.Context(), replica.All, 0, 100))
		time.Sleep(time.Second)
		delayLinks(c, func(from, to int) time.Duration {
			switch {
			case from == 1 && to == 2:
				return 900 * time.Millisecond
			case from == 2 || to == 2:
				return 10 * time.Millisecond
			}
			return time.Millisecond
		})
		check(t, first(t.Context(), replica.Majority, 100, 101))
		check(t, second(t.Context(), replica.Majority, 101, 102))
		reader := open[table](t, c.Node(2), workloads[0].name)
		for range 10 {
			time.Sleep(5 * time.Millisecond)
			if m := get(t, reader, replica.Local); m.Contains("101") && !m.Contains("100") {
				t.Fatal("node 2 has the second entry without the first")
			}
		}
		if n := get(t, reader, replica.Local).Len(); n != 102 {
			t.Errorf("node 2 has %d entries after two round trips, want 102", n)
		}
	})
}

func TestAConfirmedWriteAfterALocalOneTakesOneRoundTrip(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c cluster) {
		write := workloads[0].open(t, c.Node(0))
		check(t, write(t.Context(), replica.All, 0, 100))
		const oneWay = 2 * time.Millisecond
		delayLinks(c, func(int, int) time.Duration { return oneWay })
		for i := 100; i < 120; i += 2 {
			check(t, write(t.Context(), replica.Local, i, i+1))
			synctest.Wait() // Gossip that is due has now been sent. The rest waits for the next round.
			began := time.Now()
			check(t, write(t.Context(), replica.Majority, i+1, i+2))
			if took := time.Since(began); took > 2*oneWay {
				t.Errorf("the write of entry %d took %v, want %v", i+1, took, 2*oneWay)
			}
		}
	})
}

// The two Local writes are gossiped together. Their joined delta must not undo the write between them.
func TestAConfirmedWriteBetweenLocalOnesIsKept(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c cluster) {
		set, multi := open[words](t, c.Node(0), "set"), open[deltamap](t, c.Node(0), "multi")
		add := func(level replica.Level, e string) {
			check(t, set.Update(t.Context(), level, func(w *crdt.Writer, s words) words { return s.Add(w, e) }))
			check(t, multi.Update(t.Context(), level, func(w *crdt.Writer, m deltamap) deltamap { return m.AddBinding(w, e, "x") }))
		}
		for i := range 100 {
			add(replica.Local, strconv.Itoa(i))
		}
		time.Sleep(5 * time.Second)
		add(replica.Local, "first") // Its gossip is sent at once, and delays the next round.
		synctest.Wait()
		add(replica.Local, "twice")
		add(replica.All, "twice")
		add(replica.Local, "last")
		time.Sleep(5 * time.Second)
		if got := get(t, set, replica.All).Len(); got != 103 {
			t.Errorf("the set has %d elements, want 103", got)
		}
		if got := get(t, multi, replica.All).Len(); got != 103 {
			t.Errorf("the multimap has %d keys, want 103", got)
		}
	})
}

func TestConcurrentConfirmedWritesAreVisibleToAMajority(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c cluster) {
		check(t, workloads[0].open(t, c.Node(0))(t.Context(), replica.All, 0, 100))
		var writers sync.WaitGroup
		for i := range 6 {
			write := workloads[0].open(t, c.Node(i%3))
			reader := open[table](t, c.Node((i+1)%3), workloads[0].name)
			writers.Go(func() {
				for k := 100 * (i + 1); k < 100*(i+1)+20; k++ {
					err := write(t.Context(), replica.Majority, k, k+1)
					m, readErr := reader.Get(t.Context(), replica.Majority)
					if _, found := m.Get(fmt.Sprint(k)); !found || err != nil || readErr != nil {
						t.Errorf("entry %d: found %t, errors %v and %v", k, found, err, readErr)
					}
				}
			})
		}
		writers.Wait()
	})
}
