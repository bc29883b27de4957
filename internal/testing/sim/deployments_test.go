package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/downing"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
)

// wantPaths fails if a run of the usual size has never taken one of the paths.
func wantPaths(t *testing.T, sum Stats, paths ...string) {
	t.Helper()
	for _, path := range paths {
		if sum.rare[path] == 0 && *seedFlag == 0 && slowdown == 1 && *seedsFlag >= usual {
			t.Errorf("no storm has taken this path: %s", path)
		}
	}
}

// stormAndHeal starts a cluster, lets anything fail for a minute, and ends the faults.
func stormAndHeal(w *World, size int) {
	w.Start(w.fewer(size))
	w.Eventually(time.Minute, Converged)
	w.Storm(time.Minute)
	w.Heal()
}

// useStore selects the defaults of a cluster with a database.
func useStore(w *World) {
	w.Downing = settings(downing.Settings{Strategy: downing.LeaseMajority{AcquireDelay: 2 * time.Second}})
	w.storeDiscovery, w.fastFailover = true, func(int) bool { return true }
	w.badRates = w.chance(0.2) && !w.without("clocks")
}

func TestStormWithFastFailover(t *testing.T) {
	sum := storms(t, seeds(usual/4), func(w *World) {
		useStore(w)
		stormAndHeal(w, 2+w.rand.IntN(6))
		w.Eventually(2*time.Minute, Converged)
		w.Eventually(time.Minute, allServe)
	})
	wantPaths(t, sum, "a member is evicted", "the store chooses the bootstrap node")
}

func allServe(w *World) error {
	for _, n := range w.processes() {
		if n.running() && !w.serves(n) {
			return fmt.Errorf("%s does not serve", n.id)
		}
	}
	return nil
}

func TestStormWithTwoDataCenters(t *testing.T) {
	storms(t, seeds(usual/4), func(w *World) {
		if w.chance(0.3) {
			useStore(w)
		} else {
			choose(w)
		}
		w.configure = func(place int, cfg *gossip.Config) { cfg.DataCenter = []string{"east", "west"}[place%2] }
		stormAndHeal(w, 4+w.rand.IntN(5))
		downLostDataCenters(w)
		w.Eventually(3*time.Minute, Converged)
		w.Eventually(time.Minute, allServe)
	})
}

// downLostDataCenters plays the operator, who must down the members of a data center in which no
// member that has been Up is left. Other data centers do not monitor them.
func downLostDataCenters(w *World) {
	for _, via := range w.nodes {
		isMember := func(n *node) bool { return n != nil && n.isMember() && n.view.Cluster == via.view.Cluster }
		for _, m := range via.view.Members {
			monitors := func(n *node) bool {
				self, _ := n.view.SelfMember()
				return isMember(n) && self.DataCenter == m.DataCenter && self.UpNumber != member.NeverUp
			}
			isGone := !isMember(w.process(m.ID)) && !slices.ContainsFunc(w.processes(), monitors)
			if m.DataCenter != via.view.DataCenter && isGone {
				w.downByHand(m.ID, via)
			}
		}
	}
	w.after(20*time.Second, func() {
		stopEstrangedDataCenter(w)
		downLostDataCenters(w)
	})
}

// stopEstrangedDataCenter plays the operator of two data centers that have both replaced, during a
// partition, all members that the other knows. Gossip cannot join them again, so one must be stopped.
func stopEstrangedDataCenter(w *World) {
	members := slices.DeleteFunc(slices.Clone(w.processes()), func(n *node) bool { return !n.isMember() })
	centers := map[string]bool{}
	for _, n := range members {
		self, _ := n.view.SelfMember()
		if self.UpNumber == member.NeverUp || n.view.Cluster != members[0].view.Cluster {
			return
		}
		centers[self.DataCenter] = true
		for _, other := range members {
			if other.view.DataCenter != self.DataCenter && !member.Absent(n.view, other.id) {
				return
			}
		}
	}
	for _, n := range members {
		if len(centers) > 1 && n.view.DataCenter == "west" {
			w.sometimes("two data centers have lost each other")
			w.dies(n)
		}
	}
}

// Nodes have roles and releases, an operator removes some, and finally shuts the cluster down.
func TestStormWithAnOperator(t *testing.T) {
	storms(t, seeds(usual/4), func(w *World) {
		choose(w)
		w.configure = mixedNodes
		w.faults = slices.Concat(faults, []fault{{"down", (*World).killAndDown}, {"remove", leaveByProxy}, {"refusal", refuseJoiner}})
		stormAndHeal(w, 3+w.rand.IntN(3))
		w.Run(30 * time.Second) // until the last restart
		w.Eventually(2*time.Minute, Converged)
		if n, ok := w.some(); ok {
			w.order(n, gossip.PrepareShutdown{})
			w.Eventually(time.Minute, readyForShutdown)
		}
	})
}

// mixedNodes gives nodes different roles. Those that are added to the first five run a release that
// is older or newer, and these two refuse each other.
func mixedNodes(place int, cfg *gossip.Config) {
	cfg.Roles = [][]string{{"api"}, {"api", "worker"}, nil}[place%3]
	if place >= 5 {
		cfg.Release = []string{"older", "newer"}[place%2]
	}
	cfg.CheckRelease = func(joiner, member string) error {
		if joiner != "" && member != "" && joiner != member {
			return fmt.Errorf("the %s release cannot join the %s one", joiner, member)
		}
		return nil
	}
}

func leaveByProxy(w *World) (string, bool) {
	n, ok := w.some()
	via, _ := w.some()
	if !ok {
		return "", false
	}
	w.order(via, gossip.Leave{Address: n.id.Address})
	return fmt.Sprintf("%s through %s", n.id, via.id), true
}

// refuseJoiner starts a node whose handshakes with its seeds fail for a while.
func refuseJoiner(w *World) (string, bool) {
	w.add()
	n := w.nodes[len(w.nodes)-1]
	for _, seed := range w.others(n) {
		w.order(n, gossip.SeedLocked{Address: seed.id.Address})
		w.order(n, gossip.SeedRefused{Address: seed.id.Address, Text: "another cluster"})
	}
	return w.isolate(n), true
}

func readyForShutdown(w *World) error {
	for _, n := range w.nodes {
		if self, _ := n.view.SelfMember(); n.isMember() && self.Status != member.ReadyForShutdown {
			return fmt.Errorf("%s is %s", n.id, self.Status)
		}
	}
	return nil
}

// A proxy cuts off a live node. A node that joins through it then gives it half of the nodes that it pings.
func TestNodeThatIsCutOffEvictsNobody(t *testing.T) {
	storms(t, Seeds(5), func(w *World) {
		useStore(w)
		w.Start(3)
		w.Run(10 * time.Second)
		w.reject(w.nodes[2], w.nodes[:2], time.Hour, true)
		w.Partition(time.Hour, []int{0, 1}, []int{3})
		w.add()
		w.Run(time.Minute)
		if got := w.members(); !slices.Equal(got, []int{0, 1}) {
			w.failf("%v are left, want the larger side", got)
		}
	})
}
