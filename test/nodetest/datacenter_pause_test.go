//go:build full || acceptance

package nodetest

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

func inDataCenters(names ...string) troupetest.Option {
	return func(i int, cfg *troupe.Config) { cfg.DataCenter = names[i] }
}

// freeze stalls a node for slightly longer than Times.AcceptablePause.
func freeze(n *troupe.Node) {
	resume := stall(n)
	time.Sleep(3500 * time.Millisecond)
	resume()
}

func TestPausedNodeResumesWhileAnotherDataCenterIsSilent(t *testing.T) {
	for name, tt := range map[string]struct {
		ring  *shard.Ring
		hosts int
	}{"coordinator": {nil, 3}, "ring across both": {new(shard.Ring), 6}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startDataCenters(t, store.NewMemory())
				var clients []*entity.Client[int]
				for i := range tt.hosts {
					client, err := visitors.Join(c.Node(i), entity.Sharding{Shards: 30, Ring: tt.ring})
					if err != nil {
						t.Fatal(err)
					}
					clients = append(clients, client)
				}
				visitAll := func(want int) {
					t.Helper()
					for id := range 60 {
						if got, err := arrive(t.Context(), clients[0], fmt.Sprint(id), 1); got != want || err != nil {
							t.Fatalf("entity %d: got %d, %v; want %d", id, got, err, want)
						}
					}
				}
				time.Sleep(30 * time.Second)
				visitAll(1)

				c.Partition(3, 4, 5)
				for i := 3; i < 6; i++ {
					c.Kill(i)
				}
				freeze(c.Node(1))
				time.Sleep(2 * time.Second)
				if c.Node(1).Paused() {
					t.Error("the node is still paused")
				}
				time.Sleep(10 * time.Second)
				visitAll(2)
			})
		})
	}
}

// Its own data center may be about to remove the node, and the other one would learn that too late.
func TestAnotherDataCenterCannotEndAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := troupetest.New[any](t, 6, nil, inDataCenters("east", "east", "east", "west", "west", "west"))
		c.Partition(0, 1)
		freeze(c.Node(2))
		time.Sleep(2 * time.Second)
		if !c.Node(2).Paused() {
			t.Error("the node has resumed without a majority of its data center")
		}
	})
}

// Such a node is its own majority, but an operator may have downed it from another data center.
func TestOnlyNodeOfADataCenterLearnsOfItsRemovalBeforeItResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := troupetest.New[any](t, 3, nil, inDataCenters("east", "east", "west"))
		_, ticks := counter(t, c.Node(2))
		resume := stall(c.Node(2))
		c.Partition(2)
		if err := c.Node(0).ForceDown(t.Context(), c.Address(2)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		before := ticks.Load()
		resume()
		time.Sleep(100 * time.Millisecond) // the latency between the data centers
		c.Heal()
		wantRunning(t, c, "[0 1]")
		if got := ticks.Load() - before; got != 0 {
			t.Errorf("%d timers have fired on the removed node", got)
		}
	})
}
