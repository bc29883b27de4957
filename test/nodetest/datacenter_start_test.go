//go:build full || acceptance

package nodetest

import (
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
)

// A newDataCenter is a cluster with one Up member in the east, and two joining members in the west.
// All three have seen the same state, so the leader w1 promotes both joiners at its next tick.
type newDataCenter struct {
	*world
	db         store.Store // may be nil
	e1, w1, w2 *troupe.Node
}

func startNewDataCenter(w *world, db store.Store) *newDataCenter {
	d := &newDataCenter{world: w, db: db}
	d.e1 = w.startWith("e1", withAll(withStore(db), withSeeds("e1:2552"), func(cfg *troupe.Config) { cfg.DataCenter = "east" }))
	w.sees(time.Minute, []*troupe.Node{d.e1}, []*troupe.Node{d.e1})
	d.w1, d.w2 = d.startWest("w1", "e1:2552"), d.startWest("w2", "e1:2552")
	w.eventually(time.Minute, d.w1, "all have seen both joiners", func(v *troupe.View) bool { return len(v.SeenBy) == 3 })
	if status := d.w1.Why().Status; status != troupe.Joining {
		w.t.Fatalf("w1 is %v already", status)
	}
	return d
}

func (d *newDataCenter) startWest(name, seed string) *troupe.Node {
	return d.startWith(name, withAll(withStore(d.db), withSeeds(seed), func(cfg *troupe.Config) {
		cfg.DataCenter, cfg.MinMembers = "west", 3
		cfg.Times.LeaderActions = 3 * time.Second // Gossip converges well before the first tick.
	}))
}

func (d *newDataCenter) wantWaiting(n *troupe.Node) {
	d.t.Helper()
	time.Sleep(3 * time.Minute)
	if self, _ := n.View().SelfMember(); n.Err() != nil || !slices.Contains([]troupe.Status{troupe.Joining, troupe.WeaklyUp}, self.Status) {
		d.t.Fatalf("%v is %v with the error %v, want it to wait for a promotion", n.ID(), self.Status, n.Err())
	}
}

// This is a known limit, and its remedy. The next test shows why w2 must not remove w1 by itself.
func TestCrashInANewDataCenterNeedsAManualDown(t *testing.T) {
	for name, withDB := range map[string]bool{"store": true, "no store": false} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				var db store.Store
				if withDB {
					db = store.NewMemory()
				}
				d := startNewDataCenter(w, db)
				d.w1.Kill()
				d.wantWaiting(d.w2)

				if err := d.e1.ForceDown(t.Context(), d.w1.ID().Address); err != nil {
					t.Fatal(err)
				}
				members := []*troupe.Node{d.e1, d.w2, d.startWest("w3", "e1:2552")}
				w.sees(2*time.Minute, members, members)
			})
		})
	}
}

// To e1 and w2, this partition looks like the crash in the previous test. But w1 becomes Up behind
// it, and admits members that they do not know. If w2 became Up too, the west would have two clusters.
func TestJoinerWaitsWhileItsDataCenterBeginsBehindAPartition(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		d := startNewDataCenter(w, nil)
		for _, inside := range []string{"w1", "w3"} {
			for _, outside := range []*troupe.Node{d.e1, d.w2} {
				a, b := troupe.Address{Host: inside, Port: 2552}, outside.ID().Address
				w.net.Cut(a, b)
				w.net.Cut(b, a)
			}
		}
		w.eventually(time.Minute, d.w1, "w1 is Up", func(v *troupe.View) bool {
			self, _ := v.SelfMember()
			return self.Status == troupe.Up
		})
		w3 := d.startWest("w3", "w1:2552")
		d.wantWaiting(d.w2)
		w.sees(time.Second, []*troupe.Node{d.w1, w3}, []*troupe.Node{d.e1, d.w1, w3})
	})
}
