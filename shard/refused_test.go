//go:build full || acceptance

package shard_test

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

type shardCount struct{ Reply actor.Reply[int] }

func (shardCount) WithReply(r actor.Reply[int]) any { return shardCount{r} }

type declared struct {
	shards int
	ring   *shard.Ring
}

func (d declared) join(t *testing.T, n *troupe.Node) *shard.Entities[any] {
	t.Helper()
	e, err := shard.Join(n, shard.Type[any]{
		Name: "count", Shards: d.shards, Ring: d.ring,
		Protocol: wire.MustProtocol[any](wire.Request("count", shardCount{})),
		Start: func(*actor.Ctx[any]) (actor.Behavior[any], error) {
			return func(c *actor.Ctx[any], m any) error { return m.(shardCount).Reply.Send(c, d.shards) }, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(3 * time.Second)
	return e
}

func wantShardCount(t *testing.T, want int, wantErr error, via ...*shard.Entities[any]) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	for i, e := range via {
		for id := range 20 {
			if got, err := actor.Ask(ctx, e.Ref(fmt.Sprint(id)), shardCount{}); got != want || !errors.Is(err, wantErr) {
				t.Fatalf("sender %d: %d, %v; want %d, %v", i, got, err, want, wantErr)
			}
		}
	}
}

func TestRefusedNodeNeverGainsAuthority(t *testing.T) {
	for name, rings := range map[string][2]*shard.Ring{
		"coordinator": {}, "ring": {{}, {}}, "lazy ring": {{Lazy: true}, {Lazy: true}},
		"refused ring": {nil, {}}, "refused coordinator": {{}, nil},
	} {
		for _, crash := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/crash=%t", name, crash), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { outliveRefusal(t, declared{8, rings[0]}, declared{9, rings[1]}, crash) })
			})
		}
	}
}

func outliveRefusal(t *testing.T, right, wrong declared, crash bool) {
	db := store.NewMemory()
	c := troupetest.New[any](t, 6, nil, func(_ int, cfg *troupe.Config) {
		if right.ring != nil || wrong.ring != nil {
			cfg.Store = db
		}
	})
	var on []*shard.Entities[any]
	for i, d := range []declared{right, wrong, wrong, right, right} {
		on = append(on, d.join(t, c.Node(i)))
	}
	stop := func(i int) {
		if crash {
			margin := c.Node(i).DowningMargin(6)
			c.Kill(i)
			time.Sleep(20*time.Second + margin) // It is removed within 20 s.
		} else if err := c.Leave(i); err != nil {
			t.Fatal(i, err)
		}
		time.Sleep(5 * time.Second)
	}
	stop(0)
	on = append(on, right.join(t, c.Node(5)))
	if crash { // The late host may be the oldest. It has not seen the removal, so it waits as if that had just happened.
		time.Sleep(c.Node(5).DowningMargin(5))
	}
	wantShardCount(t, 8, nil, on[3:]...)
	wantShardCount(t, 0, shard.ErrDisagree, on[1:3]...)
	stop(3)
	stop(4)
	wantShardCount(t, 8, nil, on[5])
	stop(5) // only the other declaration remains, so it takes effect
	wantShardCount(t, 9, nil, on[1:3]...)
}
