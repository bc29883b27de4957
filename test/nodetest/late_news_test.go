//go:build full || acceptance

package nodetest

import (
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/sbr"
)

// The leader n1 downs itself, n4 and n5, and only n2 hears of that. If n2 counted one against one, it would
// survive beside the other three, which count three of five.
func TestTheNextLeaderCountsTheMembersThatItsPredecessorHasDowned(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		patient := func(cfg *troupe.Config) { cfg.Downing = sbr.Settings{DownAllWhenUnstable: 15 * time.Second} }
		var nodes []*troupe.Node
		for i := range 5 {
			nodes = append(nodes, w.startWith(fmt.Sprint("n", i+1), withAll(withSeeds("n1:2552", "n2:2552"), patient)))
			time.Sleep(1300 * time.Millisecond)
		}
		w.wantOneCluster(time.Minute, nodes)
		time.Sleep(10 * time.Second)

		w.part(nodes[:1], nodes[3:])
		w.eventually(20*time.Second, nodes[0], "two unreachable members", func(v *troupe.View) bool { return len(v.Unreachable) >= 2 })
		time.Sleep(6500 * time.Millisecond)
		w.part(nodes[:2], nodes[2:])
		time.Sleep(2 * time.Minute)
		if nodes[1].Err() == nil && nodes[2].Err() == nil {
			t.Error("both sides of the partition still run")
		}
	})
}

// The first seed n1 leads its own data center, but r1 can promote itself without n1 hearing of it.
func TestAFirstSeedDoesNotBootstrapBesideAnotherDataCenter(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		o := withAll(withSeeds("n1:2552", "n2:2552"), withThreeRequired)
		nodes := w.startWaiting(o, "n1", "n2")
		first := nodes[0]
		remote := w.startWith("r1", withAll(o, withSeeds("n1:2552"), func(cfg *troupe.Config) { cfg.DataCenter = "remote" }))
		for deadline := time.Now().Add(time.Minute); len(remote.View().Members) < 3; time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("r1 has not joined")
			}
		}
		w.net.Cut(remote.ID().Address, first.ID().Address)
		w.net.Cut(nodes[1].ID().Address, first.ID().Address)
		time.Sleep(2 * time.Second)
		w.eachLink(w.net.Cut, []string{"n1", "n3", "n4"}, []string{"n2", "r1"})
		time.Sleep(time.Minute)

		w.startWith("n3", o)
		w.startWith("n4", o)
		time.Sleep(time.Minute)
		if got, want := first.View().Cluster, remote.View().Cluster; got != want {
			t.Errorf("n1 is in the cluster %v, and r1 in %v", got, want)
		}
	})
}
