//go:build full || acceptance

package shard_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/troupetest"
)

// running records on which nodes each entity has started.
type running struct {
	mu sync.Mutex
	on map[string][]*troupe.Node
}

// live returns the number of instances of an entity on nodes that have not stopped.
func (r *running) live(id string) (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, node := range r.on[id] {
		select {
		case <-node.Done():
		default:
			n++
		}
	}
	return n
}

func (r *running) track(n *troupe.Node, typ *shard.Type[roomMsg]) {
	start := typ.Start
	typ.Start = func(c *actor.Ctx[roomMsg]) (actor.Behavior[roomMsg], error) {
		if _, err := shard.StateOf(c); !errors.Is(err, shard.ErrNoStore) {
			return nil, errors.New("entity state must not be available without a store")
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		id := c.Name()
		r.on[id] = append(r.on[id], n)
		c.Cleanup(func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.on[id] = slices.DeleteFunc(r.on[id], func(o *troupe.Node) bool { return o == n })
		})
		return start(c)
	}
}

func locate(rooms *shard.Entities[roomMsg], id string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	return actor.Ask(ctx, rooms.Ref(id), where{})
}

func TestReplicatedCoordinatorAllocatesWhileAMemberIsUnreachable(t *testing.T) {
	for name, without := range map[string]int32{"all nodes record": 0, "the first coordinator does not": 1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &running{on: map[string][]*troupe.Node{}}
				var started atomic.Int32
				c := troupetest.New(t, 5, func(n *troupe.Node) (*shard.Entities[roomMsg], error) {
					typ := roomType(n, nil)
					typ.Shards, typ.ShardOf = 26, func(id string, shards int) int { return int((id + " ")[0]) % shards }
					typ.Replicated, typ.Idle = started.Add(1) > without, -1
					r.track(n, &typ)
					return shard.Join(n, typ)
				}, func(_ int, c *troupe.Config) { c.Downing.DryRun = true })
				time.Sleep(time.Minute)
				var isolated string
				for _, id := range strings.Split("abcdefghij", "") {
					if host, _ := locate(c.App(2), id); host == c.Node(4).ID().String() {
						isolated = id
					}
				}
				c.Partition(4)
				time.Sleep(20 * time.Second)
				c.Kill(0)
				if err := c.Node(1).Down(t.Context(), c.Address(0)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(3 * time.Second)
				if _, err := locate(c.App(2), "z"); (err == nil) != (without == 0) {
					t.Errorf("ask of an unallocated shard: %v", err)
				}
				if _, err := locate(c.App(3), isolated); err == nil || r.live(isolated) != 1 {
					t.Errorf("entity %q of the unreachable member has %d instances; ask: %v", isolated, r.live(isolated), err)
				}
				c.Heal()
				time.Sleep(time.Minute)
				for _, id := range strings.Split("abcdefghijz", "") {
					if _, err := locate(c.App(4), id); err != nil || r.live(id) != 1 {
						t.Errorf("after healing, %q has %d instances; ask: %v", id, r.live(id), err)
					}
				}
			})
		})
	}
}

func TestReplicatedRememberWithoutAStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &running{on: map[string][]*troupe.Node{}}
		c := troupetest.New(t, 3, func(n *troupe.Node) (*shard.Entities[roomMsg], error) {
			typ := roomType(n, nil)
			typ.Shards, typ.ShardOf, typ.Replicated, typ.Remember = 10, placement.JavaHash, true, true
			r.track(n, &typ)
			return shard.Join(n, typ)
		})
		ids := []string{"polygenelubricants"} // in a negative shard
		for step, fault := range []func(){func() { c.Kill(0) }, func() { c.Partition(1) }, func() { _ = c.Leave(2) }} {
			for i := range 20 {
				ids = append(ids, fmt.Sprint(step, "/", i))
			}
			for _, id := range ids {
				if _, err := locate(c.App(0), id); err != nil {
					t.Fatal(err)
				}
			}
			fault()
			time.Sleep(time.Minute)
			for _, id := range ids {
				if n := r.live(id); n != 1 {
					t.Fatalf("after fault %d, %q has %d instances", step, id, n)
				}
			}
			c.Heal()
			if err := c.Restart(step); err != nil {
				t.Fatal(err)
			}
			time.Sleep(30 * time.Second)
		}
	})
}
