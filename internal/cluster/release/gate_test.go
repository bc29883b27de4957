package release_test

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/cluster/release"
	"github.com/troupe-go/troupe/internal/cluster/release/releasetest"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/troupetest"
)

type cluster = troupetest.Cluster[*release.Gate]

func gateOf(n *troupe.Node) (*release.Gate, error) { return release.GateOf(n), nil }

func wantGates(t *testing.T, c *cluster, when string, want bool) {
	t.Helper()
	time.Sleep(10 * time.Second)
	for i := range c.Size() {
		if got := c.App(i).AllHave(release.Next); c.Running(i) && got != want {
			t.Errorf("%s: the gate of node %d is open: %v, want %v; members: %+v", when, i, got, want, c.Node(i).View().Members)
		}
	}
}

func restart(t *testing.T, c *cluster, i int) {
	t.Helper()
	if err := c.Restart(i); err != nil {
		t.Fatal(err)
	}
}

func TestGateFollowsUpgradeAndRollback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := []bool{true, true, true}
		c := troupetest.New(t, 3, gateOf, func(i int, cfg *troupe.Config) {
			if !old[i] {
				releasetest.Publish(cfg, releasetest.Next)
			}
		})
		for i := range old {
			wantGates(t, c, "during the upgrade", false)
			old[i] = false
			restart(t, c, i)
		}
		wantGates(t, c, "after the upgrade", true)
		old[1] = true
		restart(t, c, 1)
		wantGates(t, c, "during the rollback", false)
	})
}

func TestGateIsClosedBeforeJoining(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, err := troupe.Start(t.Context(), troupe.Config{
			Transport: transport.NewMemory(), Listen: "127.0.0.1:2", Seeds: []string{"127.0.0.1:1"}, Log: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Kill()
		time.Sleep(time.Minute)
		if release.GateOf(n).AllHave(release.FirstOfProtocol) {
			t.Error("the gate of a node that has not joined is open")
		}
	})
}

func TestGateDoesNotAllocate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := troupetest.New(t, 2, gateOf, releasetest.NextOn(1)).App(0)
		if n := testing.AllocsPerRun(100, func() { gate.AllHave(release.Next) }); n != 0 {
			t.Errorf("AllHave allocates %v times, want 0", n)
		}
	})
}
