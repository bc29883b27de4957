package shard_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/singleton"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

type (
	timedAsk struct {
		Takes time.Duration
		Reply actor.Reply[int] `cbor:"-"`
	}
	memo struct{}
)

func (m timedAsk) WithReply(r actor.Reply[int]) any {
	m.Reply = r
	return m
}

var timedProtocol = wire.MustProtocol[any](wire.Request("timed", timedAsk{}), wire.Message("memo", memo{}))

func behaving(b actor.Behavior[any]) actor.Start[any] {
	return func(*actor.Ctx[any]) (actor.Behavior[any], error) { return b, nil }
}

// firstHosts makes node 0 the only one with the role "host".
func firstHosts(i int, c *troupe.Config) {
	c.Log = slog.New(slog.DiscardHandler)
	if i == 0 {
		c.Roles = []string{"host"}
	}
}

// withCaller starts a member and a call-only node. Both serve an actor, and count the memos that it gets.
func withCaller(t *testing.T, memos *atomic.Int32) *troupetest.Cluster[*shard.Entities[any]] {
	start := behaving(func(c *actor.Ctx[any], m any) error {
		e, ok := m.(timedAsk)
		if !ok {
			memos.Add(1)
			return nil
		}
		select {
		case <-time.After(e.Takes):
		case <-c.Done():
		}
		return e.Reply.Send(c, 1)
	})
	return troupetest.New(t, 2, func(n *troupe.Node) (*shard.Entities[any], error) {
		ref, err := actor.Spawn(n, "served", start)
		if err == nil {
			err = troupe.Serve(n, "served", ref, timedProtocol)
		}
		if err != nil {
			return nil, err
		}
		return shard.Join(n, shard.Type[any]{Name: "timed", Start: start, Protocol: timedProtocol})
	}, firstHosts, func(i int, c *troupe.Config) { c.CallOnly = i == 1 })
}

func TestAnAskEndsWhenItsCallOnlyNodeLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, done := withCaller(t, new(atomic.Int32)), make(chan error, 1)
		go func() {
			_, err := actor.Ask(t.Context(), c.App(1).Ref("a"), timedAsk{Takes: time.Minute})
			done <- err
		}()
		time.Sleep(5 * time.Second)
		if err := c.Leave(1); err != nil {
			t.Fatal(err)
		}
		select {
		case err := <-done:
			if !errors.Is(err, shard.ErrEnded) || actor.FateOf(err) == actor.NotHandled {
				t.Errorf("got %v, want ErrEnded with an unknown outcome", err)
			}
		case <-time.After(time.Second):
			t.Error("the ask still waits after its node has ended")
		}
	})
}

func TestALateReplyReachesACallOnlyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withCaller(t, new(atomic.Int32))
		to := troupe.Remote(c.Node(1), c.Node(0).ID(), "served", timedProtocol)
		if _, err := actor.AskWithin(t.Context(), to, timedAsk{Takes: 12 * time.Minute}, 30*time.Minute); err != nil {
			t.Error(err)
		}
	})
}

func TestRareTellsReachACallOnlyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var memos atomic.Int32
		c := withCaller(t, &memos)
		time.Sleep(3 * time.Second)
		to := troupe.Remote(c.Node(0), c.Node(1).ID(), "served", timedProtocol)
		for _, pause := range []time.Duration{3, 12, 1} {
			if err := to.Tell(t.Context(), memo{}); err != nil {
				t.Error(err)
			}
			time.Sleep(pause * time.Minute)
		}
		if n := memos.Load(); n != 3 {
			t.Errorf("%d of 3 tells arrived", n)
		}
	})
}

// The last entity never replies, and the asks have no deadline.
func TestAForwarderForgetsTheAsksThatNobodyAwaits(t *testing.T) {
	type app struct {
		last      *shard.Entities[any]
		forwarder actor.Ref[any]
	}
	for _, name := range []string{"a singleton, and the caller cancels", "an entity, and the caller crashes"} {
		isSingleton := name[1] == ' '
		join := func(n *troupe.Node) (a app, err error) {
			mute := behaving(func(*actor.Ctx[any], any) error { return nil })
			if a.last, err = shard.Join(n, shard.Type[any]{Name: "last", Start: mute, Protocol: timedProtocol, Role: "last"}); err != nil {
				return a, err
			}
			forward := behaving(func(c *actor.Ctx[any], m any) error { return a.last.Ref("a").Tell(c, m) })
			if isSingleton {
				s, err := singleton.Join(n, singleton.Type[any]{Name: "first", Start: forward, Protocol: timedProtocol})
				if err == nil {
					a.forwarder = s.Ref()
				}
				return a, err
			}
			first, err := shard.Join(n, shard.Type[any]{Name: "first", Start: forward, Protocol: timedProtocol, Role: "first"})
			if err == nil {
				a.forwarder = first.Ref("a")
			}
			return a, err
		}
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := troupetest.New(t, 3, join, func(i int, c *troupe.Config) { c.Roles = [][]string{{"first"}, {"last"}, nil}[i] })
				time.Sleep(10 * time.Second)
				ctx, cancel := context.WithCancel(t.Context())
				for range 20 {
					go func() { _, _ = actor.Ask(ctx, c.App(2).forwarder, timedAsk{}) }()
				}
				time.Sleep(2 * time.Second)
				before := c.App(0).last.Region().Waiting()
				if !isSingleton {
					c.Kill(2)
				}
				cancel()
				time.Sleep(time.Minute)
				if after := c.App(0).last.Region().Waiting(); before != 20 || after != 0 {
					t.Errorf("%d asks are charged at first and %d in the end, want 20 and 0", before, after)
				}
			})
		})
	}
}

func TestAFailingStartDelaysNoNeighbour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var heard atomic.Int32
		start := func(c *actor.Ctx[any]) (actor.Behavior[any], error) {
			if c.Name() == "bad" {
				return nil, fmt.Errorf("ask another actor: %w", actor.ErrStopped)
			}
			return func(*actor.Ctx[any], any) error { heard.Add(1); return nil }, nil
		}
		c := troupetest.New(t, 2, func(n *troupe.Node) (*shard.Entities[any], error) {
			return shard.Join(n, shard.Type[any]{Name: "timed", Shards: 1, Protocol: timedProtocol, Role: "host", Start: start})
		}, firstHosts)
		time.Sleep(10 * time.Second)
		go func() { _, _ = actor.AskWithin(t.Context(), c.App(1).Ref("bad"), timedAsk{}, 4*time.Minute) }()
		synctest.Wait()
		_ = c.App(1).Ref("bad").Tell(t.Context(), memo{})
		time.Sleep(2 * time.Second)
		_ = c.App(1).Ref("good").Tell(t.Context(), memo{})
		time.Sleep(100 * time.Millisecond)
		if heard.Load() != 1 {
			t.Error("the neighbour has not got its message")
		}
	})
}

// The handler begins the ask and stashes it while its shard drains. No host remains.
func TestAStashedAskIsNotReportedAsUnhandled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var begun atomic.Int32
		start := behaving(func(c *actor.Ctx[any], m any) error {
			if _, ok := m.(memo); ok {
				time.Sleep(1300 * time.Millisecond)
				return nil
			}
			begun.Add(1)
			return c.Stash()
		})
		c := troupetest.New(t, 3, func(n *troupe.Node) (*shard.Entities[any], error) {
			return shard.Join(n, shard.Type[any]{Name: "timed", Protocol: timedProtocol, Role: "host", DeliverWithin: time.Minute, Start: start})
		}, firstHosts)
		time.Sleep(10 * time.Second)
		_ = c.App(1).Ref("a").Tell(t.Context(), memo{})
		time.AfterFunc(time.Second, func() { _ = c.Leave(0) })
		_, err := actor.AskWithin(t.Context(), c.App(1).Ref("a"), timedAsk{}, 4*time.Minute)
		if begun.Load() != 1 || err == nil || actor.FateOf(err) == actor.NotHandled {
			t.Errorf("begun %d times; fate %v: %v", begun.Load(), actor.FateOf(err), err)
		}
	})
}
