//go:build full || acceptance

package nodetest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/sbr"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
)

// The joiner n2 knows only n1, which has admitted it. Then n1 crashes, and at first its successor reaches only n2.
// Those two must not become a cluster beside the three members of which n2 has never heard.
func TestAMemberThatRestartsThroughAStaleJoinerFormsNoSecondCluster(t *testing.T) {
	eachDiscovery(t, func(_ *testing.T, s *staleJoin) {
		c := s.watch(layout{unfenced: true})
		members := s.grow()
		for _, n := range append([]*troupe.Node{s.n1, s.n2}, members...) {
			c.serve(n, nil)
		}
		s.n1.Kill()
		s.links(s.net.Reset, "n2", "n1") // This discards the gossip that the cut has held back.
		s.links(s.net.Heal, "n2", "n1")
		s.links(s.net.Cut, "n1", "n3", "n4", "n5")
		successor := s.launch("n1")
		c.serve(successor, nil)
		time.Sleep(3 * time.Second)
		s.links(s.net.Heal, "n1", "n3", "n4", "n5")
		s.links(s.net.Heal, "n2", "n3", "n4", "n5")
		s.wantOneCluster(90*time.Second, append(members, successor, s.n2))
	})
}

// A firewall refuses a live node's connections for about a second. The node reaches the others again for a moment,
// and then a partition begins. Whatever the others have concluded, the node must not go on beside them.
func TestANodeThatLookedCrashedDoesNotWinThePartitionThatFollows(t *testing.T) {
	for refused := 800 * time.Millisecond; refused <= time.Second; refused += 25 * time.Millisecond {
		for _, connected := range []time.Duration{50 * time.Millisecond, 100 * time.Millisecond, 200 * time.Millisecond} {
			inWatchedCluster(t, fmt.Sprintf("refused for %v, connected for %v", refused, connected), layout{unfenced: true}, func(c *watchedCluster) {
				nodes := c.form(3)
				majority, suspect := nodes[:2], nodes[2]
				for _, n := range majority {
					c.net.Delay(n.ID().Address, suspect.ID().Address, 20*time.Millisecond)
					c.net.Delay(suspect.ID().Address, n.ID().Address, 20*time.Millisecond)
					c.refuse(suspect, n)
				}
				time.Sleep(refused)
				for _, n := range majority {
					c.restore(suspect, n)
				}
				time.Sleep(connected)
				c.part(majority, nodes[2:])
				c.wantOneSurvivor(nodes)
				c.wantOneCluster(time.Second, majority)
			})
		}
	}
}

// lostRenewals can lose a node's requests for its own liveness lease, so that its witnesses' requests arrive first.
type lostRenewals struct {
	*hostStore
	losing *atomic.Bool
}

func (s lostRenewals) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (store.LeaseState, error) {
	isOwnLease := strings.HasPrefix(name, "troupe/alive/") && strings.HasSuffix(name, "/"+owner)
	if isOwnLease && s.losing.Load() {
		return store.LeaseState{}, store.ErrUnknown
	}
	return s.hostStore.Acquire(ctx, name, owner, ttl)
}

// Each half of a partitioned cluster admits a joiner that the other half does not know. A store outage then lets all
// liveness leases expire. If each half removed the other and promoted its joiner, the joiners would never meet.
func TestHalvesWithJoinersLeaveAtMostOneClusterAfterAStoreOutage(t *testing.T) {
	for _, size := range []int{2, 4} {
		for _, outageAfter := range []time.Duration{3 * time.Second, 4 * time.Second, 5 * time.Second, 6 * time.Second} {
			inWatchedCluster(t, fmt.Sprintf("%d nodes, outage after %v", size, outageAfter), layout{}, func(c *watchedCluster) {
				var losing atomic.Bool
				members := c.form(size, func(cfg *troupe.Config) { cfg.Store = lostRenewals{cfg.Store.(*hostStore), &losing} })
				halves := slices.Collect(slices.Chunk(members, size/2))
				var heal func()
				for i := range halves {
					halves[i] = append(halves[i], c.add(fmt.Sprint("joiner", i)))
					heal = c.part(halves[0], halves[1])
				}
				nodes := slices.Concat(halves...)
				time.Sleep(outageAfter)
				c.setStoreFault(nodes, storetest.LoseRequest)
				losing.Store(true)
				time.Sleep(4 * time.Second)
				c.setStoreFault(nodes, storetest.None)
				time.Sleep(600 * time.Millisecond)
				losing.Store(false)
				time.Sleep(time.Minute)
				heal()
				c.wantOneCluster(time.Second, c.lives(2*time.Minute, nodes))
			})
		}
	}
}

func (c *watchedCluster) setStoreFault(nodes []*troupe.Node, fault storetest.Fault) {
	for _, n := range nodes {
		c.host(n).store.Set(fault)
	}
}

// The peers see their connections to one node close, and new ones refused. The node itself only notices silence.
func TestAProxyThatResetsOnlyThePeersEndsLeavesOneCluster(t *testing.T) {
	for _, l := range storeLayouts {
		for _, hidden := range []int{0, 2} {
			inWatchedCluster(t, fmt.Sprintf("%v, node %d", l, hidden), l, func(c *watchedCluster) {
				var proxy proxyNetwork
				var nodes []*troupe.Node
				for i := range 3 {
					nodes = append(nodes, c.add(fmt.Sprint("192.0.2.", i+1), proxy.attach))
					c.wantOneCluster(time.Minute, nodes)
				}
				c.settle(nodes)
				proxy.hide(nodes[hidden].ID().Address.Host)
				c.wantOneSurvivor(nodes)
				majority := slices.Delete(nodes, hidden, hidden+1)
				c.wantOneCluster(time.Second, majority)
				c.callAll(majority[0], time.Second)
			})
		}
	}
}

// A firewall makes n5 look crashed to three members. Only n1 and n2 hear from all three, and are then cut off. If they
// no longer counted n5, they would be the half with the lowest address, while the other three are a majority.
func TestAFalseCrashThatOnlyAMinorityHearsOfLeavesOneCluster(t *testing.T) {
	keepMajority := func(cfg *troupe.Config) { cfg.Downing.Strategy = sbr.KeepMajority{} }
	for _, l := range []layout{{noStore: true}, {unfenced: true}, {}} {
		for _, connected := range []time.Duration{50 * time.Millisecond, 150 * time.Millisecond, 300 * time.Millisecond} {
			inWatchedCluster(t, fmt.Sprintf("%v, connected for %v", l, connected), l, func(c *watchedCluster) {
				nodes := c.form(5, keepMajority)
				minority, majority, suspect := nodes[:2], nodes[2:], nodes[4]
				for _, from := range minority {
					for _, to := range nodes[2:4] {
						c.net.Cut(from.ID().Address, to.ID().Address)
					}
					c.net.Delay(from.ID().Address, suspect.ID().Address, 20*time.Millisecond)
					c.net.Delay(suspect.ID().Address, from.ID().Address, 20*time.Millisecond)
				}
				for _, n := range nodes[:3] {
					c.refuse(suspect, n)
				}
				time.Sleep(800 * time.Millisecond)
				for _, n := range nodes[:3] {
					c.restore(suspect, n)
				}
				time.Sleep(connected)
				c.part(minority, majority)
				c.wantOneSurvivor(nodes)
				c.wantOneCluster(time.Second, majority)
			})
		}
	}
}

// Node b2 joins b1 while a1, in another data center, hears from neither. Then b1 crashes, and its successor reaches
// only a1, which takes b1 for the only member of its data center.
func TestASuccessorThatReachesOnlyAnotherDataCenterFormsNoSecondCluster(t *testing.T) {
	in := func(center string) option { return func(cfg *troupe.Config) { cfg.DataCenter = center } }
	for _, l := range []layout{{unfenced: true}, {}} {
		inWatchedCluster(t, l.String(), l, func(c *watchedCluster) {
			a1 := c.add("a1", in("a"))
			c.wantOneCluster(time.Minute, []*troupe.Node{a1})
			b1 := c.add("b1", in("b"))
			c.settle([]*troupe.Node{a1, b1})

			c.eachLink(c.net.Cut, []string{"a1"}, []string{"b1", "b2"})
			b2 := c.add("b2", in("b"))
			time.Sleep(10 * time.Second)
			for began := time.Now(); b2.Why().Status != troupe.Up && time.Since(began) < time.Minute; {
				time.Sleep(time.Second) // The cut links sometimes delay the join.
			}
			if status := b2.Why().Status; status != troupe.Up {
				c.t.Fatalf("b2 is %v, want Up", status)
			}
			c.eachLink(c.net.Cut, []string{"b1"}, []string{"b2"})
			b1.Kill()
			c.eachLink(c.net.Reset, []string{"a1"}, []string{"b1"}) // This discards the gossip that the cut has held back.
			c.eachLink(c.net.Heal, []string{"a1"}, []string{"b1"})
			successor := c.add("b1", in("b"))
			time.Sleep(time.Minute)

			center := []*troupe.Node{successor, b2}
			serving := slices.DeleteFunc(slices.Clone(center), func(n *troupe.Node) bool { return !mayAct(n) || n.Why().Status != troupe.Up })
			if len(serving) != 1 {
				c.t.Fatalf("%d sides of the data center serve, want 1:%s", len(serving), describeViews(center))
			}
			c.callAll(serving[0], time.Second)
			c.callAll(a1, time.Second)
		})
	}
}

// eachLink changes the links between two groups of hosts, in both directions. The hosts need not run.
func (w *world) eachLink(change func(from, to troupe.Address), hosts, others []string) {
	for _, host := range hosts {
		for _, other := range others {
			a, b := troupe.Address{Host: host, Port: 2552}, troupe.Address{Host: other, Port: 2552}
			change(a, b)
			change(b, a)
		}
	}
}

// The store loses the verdicts on two members. A node that joins afterwards finds their slots free, and must not write
// there while the older members write to a later slot.
func TestAPartitionAfterTheStoreHasLostVerdictsLeavesOneCluster(t *testing.T) {
	for _, l := range storeLayouts {
		for _, name := range []string{"n0", "n9"} { // The node with the lowest address is the leader.
			for _, companions := range []int{0, 1, 2} {
				inWatchedCluster(t, fmt.Sprintf("%v, %s with %d others", l, name, companions), l, func(c *watchedCluster) {
					nodes := c.form(5)
					for len(nodes) > 3 {
						last := len(nodes) - 1
						c.vanish(nodes[last:], nodes[:last])
						nodes[last].Kill()
						nodes = nodes[:last]
						c.wantOneCluster(time.Minute, nodes)
						time.Sleep(30 * time.Second)
					}
					c.db.loseLeases()
					nodes = append(nodes, c.add(name))
					c.settle(nodes)
					c.part(nodes[:3-companions], nodes[3-companions:])
					survivors := c.wantOneSurvivor(nodes)
					c.callAll(survivors[0], time.Second)
				})
			}
		}
	}
}

// A host loses its links and the store, and keeps running. Another process takes over its address, as after the
// migration of a virtual machine. The successor's join does not prove that the singleton's old instance has stopped.
func TestASuccessorAtTheAddressOfARunningNodeStartsNoSecondSingleton(t *testing.T) {
	for _, l := range append([]layout{{noStore: true}}, storeLayouts...) {
		for _, after := range []time.Duration{0, 2 * time.Second, 6 * time.Second} {
			inWatchedCluster(t, fmt.Sprintf("%v, after %v", l, after), l, func(c *watchedCluster) {
				var proxy proxyNetwork
				c.seeds = []string{"192.0.2.1:2552", "192.0.2.2:2552"}
				var nodes []*troupe.Node
				for i := range 3 {
					nodes = append(nodes, c.add(fmt.Sprint("192.0.2.", i+1), proxy.attach))
					c.wantOneCluster(time.Minute, nodes)
				}
				c.settle(nodes)
				predecessor := nodes[0]
				c.host(predecessor).store.disconnect()
				proxy.unplug("192.0.2.1")
				time.Sleep(after)
				nodes[0] = c.add("192.0.2.1", proxy.attach)
				c.wantOneCluster(time.Minute, nodes)
				c.callAll(nodes[0], time.Minute)
				time.Sleep(time.Minute)
				if mayAct(predecessor) {
					c.t.Error("the predecessor can still act")
				}
			})
		}
	}
}
