//go:build full || acceptance

package nodetest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store/storetest"
)

// wantNoPause checks for a while that all the nodes can act.
func (w *world) wantNoPause(d time.Duration, nodes []*troupe.Node) {
	w.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		w.wantPaused(false, nodes)
	}
}

// wantSurvivesBrokenLink breaks a link of the first node for too short a time to have it removed. That makes the
// node request its liveness lease, so it stops if a request from an earlier fault has taken that lease.
func (w *world) wantSurvivesBrokenLink(nodes []*troupe.Node) {
	w.t.Helper()
	heal := w.part(nodes[:1], nodes[1:2])
	time.Sleep(2 * time.Second)
	heal()
	time.Sleep(10 * time.Second)
	w.wantOneCluster(time.Second, nodes)
}

// Node n2 loses its links, and then the store while it suspects n1. It is removed, and reaches the store again when
// n1 no longer needs its liveness lease.
func TestARemovedWitnessDoesNotStopAHealthyNode(t *testing.T) {
	for _, fault := range []storetest.Fault{storetest.Hang, storetest.LoseRequest, storetest.Delay} {
		for _, storeLostAfter := range []time.Duration{3 * time.Second, 5 * time.Second, 7 * time.Second} {
			name := fmt.Sprintf("fault %d after %v", fault, storeLostAfter)
			inWatchedCluster(t, name, layout{}, func(c *watchedCluster) {
				nodes := c.form(2)
				witness := c.host(nodes[1]).store
				c.part(nodes[:1], nodes[1:])
				time.Sleep(storeLostAfter)
				witness.Set(fault)
				time.Sleep(12 * time.Second)
				witness.Set(storetest.None)
				witness.Deliver(c.t.Context())
				time.Sleep(time.Minute)

				nodes[1] = c.add("n3")
				c.settle(nodes)
				c.wantSurvivesBrokenLink(nodes)
			})
		}
	}
}

// Node n1 keeps its liveness lease while its link to n2 is broken. Meanwhile the requests of n2 are delayed, and they
// reach the store only when n1 no longer needs that lease.
func TestADelayedRequestDoesNotStopAHealthyNode(t *testing.T) {
	for _, witnessCrashes := range []bool{false, true} {
		inWatchedCluster(t, fmt.Sprint("the witness crashes: ", witnessCrashes), layout{}, func(c *watchedCluster) {
			nodes := c.form(4)
			witness := c.host(nodes[1]).store
			heal := c.part(nodes[:1], nodes[1:2])
			time.Sleep(5 * time.Second)
			witness.Set(storetest.Delay)
			time.Sleep(time.Second)
			witness.Set(storetest.None)
			if witnessCrashes {
				nodes[1].Kill()
				nodes = slices.Delete(nodes, 1, 2)
			}
			heal()
			time.Sleep(30 * time.Second)
			c.wantOneCluster(time.Second, nodes)

			if witness.Deliver(c.t.Context()) == 0 {
				c.t.Fatal("no request was delayed")
			}
			time.Sleep(time.Minute)
			c.wantSurvivesBrokenLink(nodes)
		})
	}
}

func TestASilentHostIsReplacedAlthoughTheStoreIsSlow(t *testing.T) {
	for _, size := range []int{2, 3, 5} {
		for _, tt := range []struct{ roundTrip, within time.Duration }{
			{650 * time.Millisecond, 12 * time.Second},
			{900 * time.Millisecond, 12 * time.Second},
			{3 * time.Second, 30 * time.Second},
		} {
			inWatchedCluster(t, fmt.Sprintf("%d nodes, %v", size, tt.roundTrip), layout{}, func(c *watchedCluster) {
				nodes := c.form(size)
				for _, n := range nodes {
					c.host(n).store.roundTrip.Store(int64(tt.roundTrip))
				}
				rest := nodes[:size-1]
				c.vanish(nodes[size-1:], rest)
				c.callAll(rest[0], tt.within)
				time.Sleep(time.Minute)
				c.wantOneCluster(time.Second, rest)
			})
		}
	}
}

func TestASilentHostIsReplacedWithinFourSeconds(t *testing.T) {
	for _, size := range []int{2, 3, 7} {
		for _, lost := range []int{0, size - 1} { // The first node runs the coordinator.
			inWatchedCluster(t, fmt.Sprintf("node %d of %d", lost, size), layout{}, func(c *watchedCluster) {
				c.replaceSilentHost(c.form(size), lost, 4*time.Second)
			})
		}
	}
}

func TestASilentHostIsReplacedInEveryLayout(t *testing.T) {
	for _, tt := range []struct {
		layout layout
		within time.Duration
	}{
		{layout{ring: true}, 5 * time.Second},
		{layout{relay: true, ring: true}, 6 * time.Second},
		{layout{relay: true}, 6 * time.Second},
		{layout{unfenced: true}, 40 * time.Second},
		{layout{noStore: true}, 38 * time.Second},
	} {
		for _, lost := range []int{0, 2} {
			inWatchedCluster(t, fmt.Sprintf("%v, node %d", tt.layout, lost), tt.layout, func(c *watchedCluster) {
				c.replaceSilentHost(c.form(3), lost, tt.within)
			})
		}
	}
}

func (c *watchedCluster) replaceSilentHost(nodes []*troupe.Node, lost int, within time.Duration) {
	c.t.Helper()
	rest := slices.Delete(slices.Clone(nodes), lost, lost+1)
	c.vanish(nodes[lost:lost+1], rest)
	c.callAll(rest[0], within)
	c.wantOneCluster(time.Minute, rest)
}

func TestAStoreOutageAlonePausesNoNode(t *testing.T) {
	for _, l := range storeLayouts {
		for _, fault := range []storetest.Fault{storetest.Hang, storetest.LoseRequest, storetest.LoseAnswer} {
			inWatchedCluster(t, fmt.Sprintf("%v, fault %d", l, fault), l, func(c *watchedCluster) {
				nodes := c.form(3)
				c.setStoreFault(nodes, fault)
				c.wantNoPause(90*time.Second, nodes)
				if !l.ring { // A ring hosts nothing without the store.
					c.callAll(nodes[0], time.Second)
				}
				c.setStoreFault(nodes, storetest.None)
				c.wantNoPause(20*time.Second, nodes)
				c.wantOneCluster(time.Second, nodes)
				c.callAll(nodes[0], time.Second)
			})
		}
	}
}

// With links through the database, an outage makes all nodes silent for each other.
func TestAStoreOutageRemovesNoNodeThatLinksThroughTheDatabase(t *testing.T) {
	for _, l := range []layout{{relay: true}, {relay: true, ring: true}} {
		for _, outage := range []time.Duration{5 * time.Second, time.Minute} {
			inWatchedCluster(t, fmt.Sprintf("%v, %v", l, outage), l, func(c *watchedCluster) {
				nodes := c.form(3)
				for _, n := range nodes {
					c.host(n).store.disconnect()
				}
				time.Sleep(outage)
				for _, n := range nodes {
					c.host(n).store.reconnect()
				}
				time.Sleep(40 * time.Second)
				c.wantOneCluster(time.Second, nodes)
				c.callAll(nodes[0], time.Second)
			})
		}
	}
}

func TestAGracefulLeaveInAStoreOutagePausesNoNode(t *testing.T) {
	for leaver := range 4 {
		for seed := range uint64(4) {
			inWatchedCluster(t, fmt.Sprintf("node %d, seed %d", leaver, seed), layout{}, func(c *watchedCluster) {
				random := rand.New(rand.NewPCG(seed, uint64(leaver)))
				wait := func() { time.Sleep(time.Duration(random.IntN(1000)) * time.Millisecond) }
				nodes := c.form(4, func(*troupe.Config) { wait() }) // The nodes' timers are out of step, as on real hosts.
				rest := slices.Delete(slices.Clone(nodes), leaver, leaver+1)
				c.setStoreFault(nodes, storetest.LoseRequest)
				wait()
				c.work.Go(func() { _ = nodes[leaver].Leave(c.t.Context()) }) // It may report that it could not deregister.
				c.wantNoPause(40*time.Second, rest)
				c.wantOneCluster(time.Second, rest)
				c.callAll(rest[0], time.Second)
			})
		}
	}
}

// The leader vanishes soon after it has removed another host. Nothing that it holds in the store may keep the
// remaining majority from removing it too.
func TestTheMajorityOutlivesAHostAndThenTheLeader(t *testing.T) {
	for _, l := range append([]layout{{relay: true, ring: true}}, storeLayouts...) {
		for _, after := range []time.Duration{15 * time.Second, 20 * time.Second, 25 * time.Second} {
			inWatchedCluster(t, fmt.Sprintf("%v, after %v", l, after), l, func(c *watchedCluster) {
				nodes := c.form(5)
				slices.SortFunc(nodes, func(a, b *troupe.Node) int { return a.ID().Compare(b.ID()) }) // The leader is first.
				healthy := nodes[1:4]
				c.vanish(nodes[4:], nodes[:4])
				time.Sleep(after)
				c.vanish(nodes[:1], healthy)
				time.Sleep(time.Minute)
				c.wantOneCluster(time.Second, healthy)
				c.callAll(healthy[0], time.Second)
			})
		}
	}
}

// Two workers each start a node, wait until it is Up, and then stop an old one, as a Deployment with a surge of two
// does. The address of a pod falls silent soon after its process has ended.
func TestARollingUpdateWithASurgeOfTwoEvictsNoMember(t *testing.T) {
	for seed := range uint64(tier.Size(12, 100)) {
		inWatchedCluster(t, fmt.Sprint("seed ", seed), layout{}, func(c *watchedCluster) {
			random := rand.New(rand.NewPCG(seed, 0))
			var names []string
			for _, i := range random.Perm(16) {
				names = append(names, fmt.Sprintf("n%02d", i))
			}
			nodes := make([]*troupe.Node, len(names))
			for i := range 8 {
				nodes[i] = c.add(names[i])
			}
			c.wantOneCluster(time.Minute, nodes[:8])
			time.Sleep(5 * time.Second)

			var workers sync.WaitGroup
			for first := range 2 {
				startup := time.Duration(random.IntN(1000)) * time.Millisecond
				workers.Go(func() {
					for old := first; old < 8; old += 2 {
						time.Sleep(startup)
						nodes[8+old] = c.replace(nodes[old], names[8+old], names)
					}
				})
			}
			workers.Wait()
			c.wantOneCluster(time.Minute, nodes[8:])
			c.callAll(nodes[8], time.Minute)
			time.Sleep(5 * time.Second)

			for _, n := range nodes {
				if evicted := n.View().Evicted; len(evicted) > 0 {
					c.t.Errorf("%v were evicted", evicted)
					break
				}
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			if c.longestGap > 5*time.Second {
				c.t.Errorf("the singleton was away for %v, want at most 5s", c.longestGap)
			}
		})
	}
}

// replace starts a node, lets an old one leave, and makes the old address silent for all hosts a second later.
func (c *watchedCluster) replace(old *troupe.Node, name string, hosts []string) *troupe.Node {
	n := c.add(name)
	if err := n.WhenUp(c.t.Context()); err != nil {
		c.t.Errorf("%s has not joined: %v", name, err)
	}
	if err := old.Leave(c.t.Context()); err != nil {
		c.t.Errorf("%v has not left: %v", old.ID(), err)
	}
	time.AfterFunc(time.Second, func() { c.eachLink(c.net.Cut, []string{old.ID().Address.Host}, hosts) })
	return n
}

// Many witnesses notice the loss at once. Their requests must not multiply with the size of the cluster.
func TestAThirdOfALargeClusterVanishes(t *testing.T) {
	size := tier.Size(33, 99)
	inWatchedCluster(t, fmt.Sprint(size, " nodes"), layout{unfenced: true}, func(c *watchedCluster) {
		var nodes []*troupe.Node
		for i := range size {
			nodes = append(nodes, c.addIdle(fmt.Sprintf("n%02d", i)))
		}
		c.wantOneCluster(2*time.Minute, nodes)
		time.Sleep(5 * time.Second)
		lost, rest := nodes[:size/3], nodes[size/3:]
		c.vanish(lost, rest)
		c.wantOneCluster(time.Minute, rest)
		c.wantNoPause(10*time.Second, rest)
		if writes, limit := c.db.verdictWrites.Load(), int64(2*size); writes > limit {
			c.t.Errorf("%d requests have tried to write a verdict, want at most %d", writes, limit)
		}
	})
}

// The owner of a lease has at most 64 KiB, and the names of the lost members take more than that. An operator
// downs them all at once. The verdict log must take them in several entries, and must still work afterwards.
func TestMoreMembersAreDownedThanOneLeaseCanName(t *testing.T) {
	tier.Need(t, tier.Long)
	const survivors, lost = 3, 240
	inWatchedCluster(t, "hosts of 253 bytes", layout{unfenced: true}, func(c *watchedCluster) {
		var nodes []*troupe.Node
		for i := range survivors + lost {
			nodes = append(nodes, c.addIdle(fmt.Sprintf("n%03d", i)+strings.Repeat("."+strings.Repeat("x", 61), 4)+"x"))
		}
		c.wantOneCluster(3*time.Minute, nodes)
		time.Sleep(5 * time.Second)
		c.vanish(nodes[survivors:], nodes[:survivors])
		for _, n := range nodes[survivors:] {
			n.Kill()
		}
		for _, n := range nodes[survivors:] {
			if err := nodes[0].Down(c.t.Context(), n.ID().Address); err != nil {
				c.t.Fatal(err)
			}
		}
		// A Down member is removed once it is unreachable, and each node monitors only a few.
		c.wantOneCluster(5*time.Minute, nodes[:survivors])
		time.Sleep(time.Minute)
		c.vanish(nodes[2:survivors], nodes[:2])
		c.wantOneCluster(10*time.Second, nodes[:2])
	})
}
