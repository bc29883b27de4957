//go:build full || acceptance

package nodetest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/replica"
	"github.com/troupe-go/troupe/sbr"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
)

func withThreeRequired(cfg *troupe.Config) { cfg.MinMembers = 3 }

// startWaiting starts nodes one after another, and gives each time to join a cluster that waits for more members.
func (w *world) startWaiting(o option, names ...string) (nodes []*troupe.Node) {
	w.t.Helper()
	for i, name := range names {
		n := w.startWith(name, o)
		time.Sleep(7300 * time.Millisecond) // The fraction keeps the timers of the nodes apart.
		w.eventually(time.Second, n, "all that have started", func(v *troupe.View) bool { return len(v.Members) == i+1 })
		nodes = append(nodes, n)
	}
	return nodes
}

// awaitPromotion returns when the leader has converged on so many members, and will promote them at its next tick.
func (w *world) awaitPromotion(leader *troupe.Node, members int) {
	w.t.Helper()
	w.eventually(20*time.Second, leader, "convergence", func(v *troupe.View) bool { return len(v.Members) == members && v.Converged })
}

// An unfenceableStore fails each request to acquire the liveness lease of n1.
type unfenceableStore struct{ store.Store }

func (s unfenceableStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (store.LeaseState, error) {
	if strings.Contains(name, "/alive/") && strings.Contains(name, "/n1:") {
		return store.LeaseState{}, store.ErrUnknown
	}
	return s.Store.Acquire(ctx, name, owner, ttl)
}

// The verdict comes after a few seconds of silence, long before the resolver of the silent node stops it.
// Without a fence, only time keeps the two instances apart.
func TestASingletonRunsOnceIfTheFenceFailsAfterAVerdict(t *testing.T) {
	inWatchedCluster(t, "three nodes", layout{}, func(c *watchedCluster) {
		nodes := c.form(3, func(cfg *troupe.Config) { cfg.Store = unfenceableStore{cfg.Store} })
		c.vanish(nodes[:1], nodes[1:])
		time.Sleep(6 * time.Second)
		if c.db.verdictWrites.Load() == 0 {
			c.t.Fatal("fast failover has written no verdict")
		}
		c.wantSingletonAfter(nodes[0])
		c.wantOneCluster(time.Second, nodes[1:])
	})
}

// wantSingletonAfter waits for the next instance of the singleton, which must not start before a node has stopped.
// A pause is not enough, because a paused node finishes the work that it has begun.
func (c *watchedCluster) wantSingletonAfter(old *troupe.Node) {
	c.t.Helper()
	hasMoved := func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return slices.ContainsFunc(c.instances, func(n *troupe.Node) bool { return n != old })
	}
	for deadline := time.Now().Add(time.Minute); !hasMoved(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			c.t.Fatal("the singleton has not moved")
		}
	}
	if old.Err() == nil {
		c.t.Errorf("the singleton has moved although %v still runs", old.ID())
	}
}

// The joiner n2 is cut off while the others form a new cluster. They must not prune its entry in the counter,
// because it follows them with the same ID and writes on.
func TestReplicatedUpdatesOfAJoinerSurviveItsLateMoveToANewCluster(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		o := withAll(withSeeds("n1:2552", "n2:2552", "n3:2552"), withThreeRequired)
		nodes := w.startWaiting(o, "n1", "n2")
		first, late := openCounter(t, nodes[0]), openCounter(t, nodes[1])
		countOne(t, late)
		time.Sleep(5 * time.Second)
		wantCount(t, first, 1)

		others := []string{"n1", "n3", "n4"}
		w.eachLink(w.net.Cut, []string{"n2"}, others)
		time.Sleep(10 * time.Second)
		nodes = append(nodes, w.startWith("n3", o), w.startWith("n4", o))
		w.wantOneCluster(time.Minute, slices.Delete(slices.Clone(nodes), 1, 2))
		keys := []*replica.Key[crdt.GCounter]{first, late, openCounter(t, nodes[2]), openCounter(t, nodes[3])}
		countOne(t, late)
		time.Sleep(160 * time.Second) // long enough to prune a node that is not a member

		w.eachLink(w.net.Heal, []string{"n2"}, others)
		w.wantOneCluster(time.Minute, nodes)
		countOne(t, late)
		time.Sleep(30 * time.Second)
		for _, key := range keys {
			wantCount(t, key, 3)
		}
	})
}

func openCounter(t *testing.T, n *troupe.Node) *replica.Key[crdt.GCounter] {
	t.Helper()
	key, err := replica.Open[crdt.GCounter](n, "hits")
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func countOne(t *testing.T, key *replica.Key[crdt.GCounter]) {
	t.Helper()
	err := key.Update(t.Context(), replica.Local, func(w *crdt.Writer, c crdt.GCounter) crdt.GCounter { return c.Add(w, 1) })
	if err != nil {
		t.Fatal(err)
	}
}

func wantCount(t *testing.T, key *replica.Key[crdt.GCounter], want uint64) {
	t.Helper()
	if c, err := key.Get(t.Context(), replica.Local); err != nil || c.Value() != want {
		t.Errorf("the count is %d with error %v, want %d", c.Value(), err, want)
	}
}

// The first seed n3 has agreed to the version that n1 promotes, but never learns that the others are Up.
func TestAFirstSeedThatIsCutOffDuringTheFirstPromotionBootstrapsNoSecondCluster(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		o := withAll(withSeeds("n3:2552", "n2:2552", "n1:2552"), withThreeRequired)
		nodes := w.startWaiting(o, "n3", "n1")
		seed, others := nodes[0], []*troupe.Node{nodes[1], w.startWith("n2", o)}
		w.awaitPromotion(others[0], 3)
		w.part(nodes[:1], others)
		w.wantOneCluster(time.Minute, others)
		time.Sleep(time.Minute)
		if got, want := seed.View().Cluster, others[0].View().Cluster; got != want {
			t.Errorf("the first seed is in cluster %v, beside %v", got, want)
		}
	})
}

// The dead joiner was unreachable before the cluster had enough members, so it cannot have become Up.
func TestAFirstSeedBootstrapsAgainIfAJoinerDiesWhileTheClusterWaitsForMembers(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		o := withAll(withSeeds("n1:2552", "n2:2552", "n3:2552"), withThreeRequired)
		nodes := w.startWaiting(o, "n1", "n2")
		nodes[1].Kill()
		time.Sleep(10 * time.Second)
		w.wantOneCluster(time.Minute, []*troupe.Node{nodes[0], w.startWith("n3", o), w.startWith("n4", o)})
	})
}

// The node n3 has bootstrapped the cluster and knows only n1, so it keeps waiting for a third member. The other two
// know three members, and give the cluster up when they lose n3.
func TestJoinersComeUpAfterAPartitionInWhichOnlySomeHaveStartedOver(t *testing.T) {
	for name, discovery := range map[string]option{
		"seeds": withSeeds("n3:2552", "n2:2552", "n1:2552"),
		"store": withStore(store.NewMemory()),
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				o := withAll(discovery, withThreeRequired)
				nodes := w.startWaiting(o, "n3", "n1")
				w.eachLink(w.net.Cut, []string{"n3"}, []string{"n1", "n2"})
				nodes = append(nodes, w.startWith("n2", o))
				time.Sleep(25 * time.Second)
				w.eachLink(w.net.Reset, []string{"n3"}, []string{"n1", "n2"}) // This discards the gossip that the cut has held back.
				w.eachLink(w.net.Heal, []string{"n3"}, []string{"n1", "n2"})
				w.wantOneCluster(time.Minute, nodes)
			})
		})
	}
}

// The dead member never sees the others Up, which must not keep them from removing it.
func TestTheFirstMembersSurviveIfTheYoungestDiesDuringTheirPromotion(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		o := withAll(withStore(store.NewMemory()), withThreeRequired)
		survivors := w.startWaiting(o, "n1", "n2")
		youngest := w.startWith("n3", o)
		w.awaitPromotion(survivors[0], 3)
		youngest.Kill()
		w.wantOneCluster(time.Minute, survivors)
	})
}

// Only the last node of a data center can tell the other one that it has gone.
func TestADataCenterThatHasLeftCanReturn(t *testing.T) {
	for size := 1; size <= 3; size++ {
		t.Run(fmt.Sprint("size ", size), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				db := withStore(store.NewMemory())
				staying := w.startPair(db)
				startRemote := func() (nodes []*troupe.Node) {
					for i := range size {
						nodes = append(nodes, w.startWith(fmt.Sprint("r", i+1), withAll(db, func(cfg *troupe.Config) { cfg.DataCenter = "remote" })))
					}
					w.wantOneCluster(time.Minute, slices.Concat(staying, nodes))
					return nodes
				}
				for _, n := range startRemote() {
					if err := n.Leave(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
				w.wantOneCluster(time.Minute, staying)
				startRemote()
			})
		})
	}
}

// The members of the smaller side must wait for their leader's turn, however long AcquireDelay is.
func TestTheSmallerSideOutlivesADeadMajorityWithALongAcquireDelay(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		o := withAll(withStore(store.NewMemory()), func(cfg *troupe.Config) {
			cfg.Downing = sbr.Settings{Strategy: sbr.LeaseMajority{AcquireDelay: 6 * time.Second}, DownAllWhenUnstable: 30 * time.Second}
		})
		nodes := w.startPair(o)
		nodes = append(nodes, w.startWith("n3", o), w.startWith("n4", o), w.startWith("n5", o))
		w.wantOneCluster(time.Minute, nodes)
		time.Sleep(3 * time.Second)
		for _, n := range nodes[:3] {
			n.Kill()
		}
		w.wantOneCluster(time.Minute, nodes[3:])
	})
}

func TestAnotherMemberWritesTheVerdictIfOnlyTheLeaderLacksTheStore(t *testing.T) {
	inWatchedCluster(t, "three nodes", layout{unfenced: true}, func(c *watchedCluster) {
		nodes := c.form(3)
		c.setStoreFault(nodes[:1], storetest.Hang)
		nodes[2].Kill()
		c.wantOneCluster(time.Minute, nodes[:2])
	})
}

// The joiners are a majority of the contacts, but their only member may outlive the partition.
func TestJoinersThatLoseTheirOnlyMemberElectNoSecondCluster(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.seeds, w.change = nil, withContacts(fiveContacts)
		first := []*troupe.Node{w.start("n1"), w.start("n2"), w.start("n3")}
		w.sees(time.Minute, first, first)
		for _, n := range first[1:] {
			if err := n.Leave(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		w.sees(time.Minute, first[:1], first[:1])
		time.Sleep(50 * time.Millisecond) // The leader has just acted, and will not do so during the next joins.
		joiners := []*troupe.Node{w.start("n2"), w.start("n3"), w.start("n4")}
		for _, n := range joiners {
			w.eventually(time.Second, n, "a member", func(v *troupe.View) bool { return len(v.Members) > 0 })
		}
		w.part(first[:1], joiners)
		time.Sleep(2 * time.Minute)
		for _, n := range joiners {
			if v := n.View(); v.Cluster != first[0].View().Cluster {
				t.Errorf("%v has formed a second cluster: %v", n.ID(), v.Members)
			}
		}
	})
}
