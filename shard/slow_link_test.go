//go:build full || acceptance

package shard_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/wire"
)

// A slowToRead takes 5 ms to decode, so a link carries 200 of them a second.
type slowToRead struct{}

func (slowToRead) MarshalText() ([]byte, error) { return nil, nil }

func (*slowToRead) UnmarshalText([]byte) error {
	time.Sleep(5 * time.Millisecond)
	return nil
}

// The backlog takes longer to reach the next host than the cluster takes to remove a node.
func TestLeaveWaitsUntilItsBacklogIsRead(t *testing.T) {
	type numbered struct {
		N    int64
		Slow slowToRead
	}
	const backlog = 1500
	for _, delivery := range []shard.Delivery{shard.AtLeastOnce, shard.AtMostOnce} {
		t.Run(delivery.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := startNodesOn(t, transport.NewMemory(), 3, func(*troupe.Config) {})
				t.Cleanup(func() { time.Sleep(time.Minute) }) // killed nodes decode their dead letters
				var handled, wrong atomic.Int64
				join := func(n *troupe.Node, work time.Duration) actor.Ref[any] {
					t.Cleanup(n.Kill)
					e, err := shard.Join(n, shard.Type[any]{
						Name: "meter", Shards: 1, Delivery: delivery,
						Protocol: wire.MustProtocol[any](wire.Message("numbered", numbered{})),
						Start: func(*actor.Ctx[any]) (actor.Behavior[any], error) {
							return func(c *actor.Ctx[any], received any) error {
								m := received.(numbered)
								time.Sleep(work)
								if _, repeat, _ := shard.InHand(c); handled.Add(1) != m.N || repeat {
									wrong.Add(1)
								}
								return nil
							}, nil
						},
					})
					if err != nil {
						t.Fatal(err)
					}
					return e.Ref("m")
				}
				send := func(to actor.Ref[any], from, upto int64) {
					for n := from; n <= upto; n++ {
						if err := to.Tell(t.Context(), numbered{N: n}); err != nil {
							t.Fatal(err)
						}
					}
					time.Sleep(10 * time.Second)
				}
				meter := join(nodes[0], 200*time.Millisecond) // so the backlog exists only on the node that leaves
				send(meter, 1, 1)
				join(nodes[1], 0)
				join(nodes[2], 0)
				send(meter, 2, backlog)
				if n := handled.Load(); n > backlog/10 {
					t.Fatalf("%d messages are handled before the leave", n)
				}
				if err := nodes[0].Leave(t.Context()); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Second)
				if n := handled.Load(); n != backlog || wrong.Load() > 0 {
					t.Errorf("%d of %d handled a second after the leave, %d out of order or as repeats", n, backlog, wrong.Load())
				}
			})
		})
	}
}
