//go:build full || acceptance

package nodetest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
)

func TestLoneNodeWithAStoreStartsAtOnce(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		db := store.NewMemory()
		for _, name := range []string{"n1", "n1", "n2"} {
			began := time.Now()
			n := w.startWith(name, withStore(db))
			if err := n.WhenUp(t.Context()); err != nil || time.Since(began) >= time.Second {
				t.Errorf("%s is up after %v, %v; want under 1s", name, time.Since(began), err)
			}
			if err := n.Leave(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// startOn starts a cluster with one node for each store.
func (w *world) startOn(stores ...store.Store) (nodes []*troupe.Node) {
	for i, s := range stores {
		nodes = append(nodes, w.startWith(fmt.Sprintf("n%d", i+1), withStore(s)))
	}
	w.sees(time.Minute, nodes, nodes)
	time.Sleep(5 * time.Second)
	return nodes
}

func (w *world) wantPaused(want bool, nodes []*troupe.Node) {
	w.t.Helper()
	for _, n := range nodes {
		if n.Err() != nil || n.Paused() != want {
			w.t.Fatalf("%v: paused %v, ended with %v; want it alive, paused %v", n.ID(), n.Paused(), n.Err(), want)
		}
	}
}

func TestMajorityOutlivesAStoreOutage(t *testing.T) {
	for _, fault := range []storetest.Fault{storetest.LoseRequest, storetest.Hang, storetest.Delay} {
		for i, seconds := range []int{13, 14, 15, 16, 17, 18, 20, 20, 20, 120} {
			t.Run(fmt.Sprintf("fault %d for %ds", fault, seconds), func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					db := storetest.NewFaulty(store.NewMemory())
					nodes := w.startOn(db, db, db)
					lost := i % 3
					rest := slices.Delete(slices.Clone(nodes), lost, lost+1)
					db.Set(fault)
					w.part(rest, nodes[lost:lost+1])
					time.Sleep(time.Duration(seconds) * time.Second)
					if seconds >= 20 {
						w.wantPaused(true, rest)
					}
					db.Set(storetest.None)
					db.Deliver(t.Context())
					time.Sleep(5 * time.Second)
					w.wantPaused(false, rest)
					if got := w.lives(20*time.Second, nodes); !slices.Equal(got, rest) {
						t.Errorf("%d nodes survive, want the majority", len(got))
					}
					w.sees(time.Second, rest, rest)
				})
			})
		}
	}
}

// The winner's lease has expired by the time the majority reaches the store again.
func TestPausedMajorityYieldsToTheSideThatWon(t *testing.T) {
	for _, leaderDies := range []bool{false, true} {
		inWorld(t, func(t *testing.T, w *world) {
			db := store.NewMemory()
			far := storetest.NewFaulty(db)
			nodes := w.startOn(far, far, far, far, db)
			majority, winner := nodes[:4], nodes[4:]
			far.Set(storetest.Hang)
			w.part(majority, winner)
			w.sees(time.Minute, winner, winner)
			time.Sleep(winner[0].DowningMargin(5) / 2)
			w.wantPaused(true, majority)
			time.Sleep(2 * time.Minute)
			if leaderDies {
				majority[0].Kill()
				majority = majority[1:]
			}
			far.Set(storetest.None)
			for range 600 {
				time.Sleep(50 * time.Millisecond)
				for _, n := range majority {
					if n.Err() == nil && !n.Paused() {
						t.Fatalf("%v resumed beside the winner", n.ID())
					}
				}
			}
			if got := w.lives(0, slices.Concat(majority, winner)); !slices.Equal(got, winner) {
				t.Errorf("%d nodes survive, want the winner", len(got))
			}
		})
	}
}

// The second outage finds a lease that an earlier leader has used.
func TestMajorityOutlivesRepeatedStoreOutages(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		db := storetest.NewFaulty(store.NewMemory())
		nodes := w.startOn(db, db, db, db)
		for range 2 {
			db.Set(storetest.LoseRequest)
			w.part(nodes[:1], nodes[1:])
			nodes = nodes[1:]
			time.Sleep(30 * time.Second)
			db.Set(storetest.None)
			time.Sleep(time.Minute)
			w.wantPaused(false, nodes)
			w.sees(time.Second, nodes, nodes)
		}
	})
}

// A node that can be evicted waits for the store instead, because the silent node may be evicting it.
func TestManualDownEndsThePause(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		db := storetest.NewFaulty(store.NewMemory())
		w.change = func(c *troupe.Config) { c.Store, c.NoFastFailover = db, true }
		nodes := w.startAll(3)
		db.Set(storetest.Hang)
		w.part(nodes[:2], nodes[2:])
		time.Sleep(30 * time.Second)
		w.wantPaused(true, nodes[:2])
		if err := nodes[1].ForceDown(t.Context(), nodes[2].ID().Address); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		w.wantPaused(false, nodes[:2])
	})
}
