//go:build full || acceptance

package nodetest

import (
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
)

// The members have lost the store, as by a password that was changed, and go on. A
// newcomer reaches it, and finds that all rows have run out.
func TestMembersWithoutTheStoreAreJoinedNotReplaced(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		db := store.NewMemory()
		theirs := &outage{Store: db}
		nodes := []*troupe.Node{w.startWith("n1", withStore(theirs)), w.startWith("n2", withStore(theirs))}
		w.sees(30*time.Second, nodes, nodes)
		time.Sleep(10 * time.Second)
		theirs.down.Store(true)
		time.Sleep(time.Minute)
		nodes = append(nodes, w.startWith("n3", withStore(db)))
		time.Sleep(30 * time.Second)
		if got, want := nodes[2].View().Cluster, nodes[0].View().Cluster; got != want {
			t.Fatalf("the newcomer is in cluster %v, beside %v, which has ended with %v", got, want, nodes[0].Err())
		}
		theirs.down.Store(false)
		time.Sleep(10 * time.Second)
		w.sees(time.Second, nodes, nodes)
		if rows, err := db.Live(t.Context(), "troupe"); err != nil || len(rows) != 3 {
			t.Errorf("the store has %+v, %v, want three rows", rows, err)
		}
	})
}

// Those who answer at the addresses of rows that ran out are not who was there.
func TestAllRestartAtTheirAddressesAfterATotalCrash(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		db := store.NewMemory()
		for range 2 {
			nodes := []*troupe.Node{w.startWith("n1", withStore(db)), w.startWith("n2", withStore(db)), w.startWith("n3", withStore(db))}
			w.sees(30*time.Second, nodes, nodes)
			time.Sleep(5 * time.Second)
			for _, n := range nodes {
				if others := n.OtherClusters(); len(others) > 0 {
					t.Errorf("%v tells of other clusters: %+v", n.ID(), others)
				}
				n.Kill()
			}
		}
	})
}

func TestStrangerAtTheAddressOfALapsedRowHoldsNobodyUp(t *testing.T) {
	for _, name := range []string{"troupe", "other"} {
		inWorld(t, func(t *testing.T, w *world) {
			db := store.NewMemory()
			old := []*troupe.Node{w.startWith("n1", withStore(db))}
			w.sees(10*time.Second, old, old)
			old[0].Kill()
			time.Sleep(time.Minute)
			w.startWith("n1", func(cfg *troupe.Config) { cfg.Name = name })
			next := []*troupe.Node{w.startWith("n2", withStore(db))}
			w.sees(10*time.Second, next, next)
		})
	}
}
