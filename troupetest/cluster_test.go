package troupetest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

// Where asks an entity which node hosts it.
type Where struct{ Reply actor.Reply[troupe.ID] }

func (m Where) WithReply(r actor.Reply[troupe.ID]) Where { m.Reply = r; return m }

func joinDevices(node *troupe.Node) (*shard.Entities[Where], error) {
	return shard.Join(node, shard.Type[Where]{
		Name:     "device",
		Protocol: wire.MustProtocol[Where](wire.Request("device.where", Where{})),
		Start: func(*actor.Ctx[Where]) (actor.Behavior[Where], error) {
			return func(c *actor.Ctx[Where], m Where) error { return m.Reply.Send(c, node.ID()) }, nil
		},
	})
}

func Example() {
	cluster, err := troupetest.Start(3, joinDevices)
	if err != nil {
		panic(err)
	}
	defer cluster.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	before, err := actor.Ask(ctx, cluster.App(0).Ref("lamp"), Where{})
	fmt.Println(err)
	host := cluster.Index(before)
	cluster.Kill(host)
	after, err := actor.Ask(ctx, cluster.App((host+1)%3).Ref("lamp"), Where{})
	fmt.Println("moved:", after != before, err)
	// Output:
	// <nil>
	// moved: true <nil>
}

func TestFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := troupetest.New(t, 3, joinDevices)
		members := func(after time.Duration, want int) {
			t.Helper()
			time.Sleep(after)
			if got := len(c.Node(1).View().Members); got != want {
				t.Fatalf("%d members, want %d", got, want)
			}
		}
		restart := func(i int) {
			t.Helper()
			old := c.Node(i).ID()
			if err := c.Restart(i); err != nil || c.Node(i).ID() == old {
				t.Fatalf("Restart(%d) = %v; node %v, was %v", i, err, c.Node(i).ID(), old)
			}
			members(0, 3)
		}
		c.Kill(0)
		members(15*time.Second, 2)
		restart(0)
		restart(2)
		c.Partition(0)
		time.Sleep(time.Second)
		c.Heal()
		members(time.Minute, 3)
		c.Partition(0)
		members(time.Minute, 2)
		if c.Running(0) {
			t.Fatal("the minority is still running")
		}
		c.Heal()
		restart(0)
	})
}

func TestSetupErrorStopsTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		want := errors.New("broken")
		if _, err := troupetest.Start(2, func(*troupe.Node) (int, error) { return 0, want }); !errors.Is(err, want) {
			t.Fatalf("Start = %v, want %v", err, want)
		}
	})
}

func TestAnyNodeMayBeCallOnly(t *testing.T) {
	for caller := range 3 {
		for _, db := range []store.Store{nil, store.NewMemory()} {
			synctest.Test(t, func(t *testing.T) {
				c := troupetest.New(t, 3, joinDevices, func(i int, cfg *troupe.Config) { cfg.CallOnly, cfg.Store = i == caller, db })
				for i := range 3 {
					restartErr := c.Restart(i)
					host, err := actor.AskWithin(t.Context(), c.App(caller).Ref("a"), Where{}, time.Minute)
					if err := errors.Join(restartErr, err); err != nil || c.Index(host) == caller {
						t.Errorf("node %d calls after a restart of node %d: got the host %v and %v, want a member", caller, i, host, err)
					}
				}
			})
		}
	}
}
