//go:build full || acceptance

package shard

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard/internal/envelope"
)

// A link reset loses the start of a handoff backlog. The rest arrives after the new host has stopped
// waiting for it, and before the sender has redelivered anything.
func TestLateBacklogWithAGapIsRedelivered(t *testing.T) {
	both(t, func(t *testing.T, w *world) {
		var carried atomic.Int64
		var delayed atomic.Bool
		w.loses = func(frame []byte) bool {
			e, _, err := envelope.Parse(frame)
			switch {
			case err != nil || frame[0] == envelope.Control || frame[0] == envelope.Confirm:
			case e.Kind == envelope.Question:
				return delayed.Load()
			case e.Flags&envelope.FlagCarried == 0:
			case carried.Add(1) == 1:
				delayed.Store(true)
				return true
			default:
				time.Sleep(12 * time.Second)
				delayed.Store(false)
			}
			return false
		}
		l := newEars()
		old, edge := w.start("dad"), w.start("edge")
		typ := l.declare(old)
		typ.Start = func(*actor.Ctx[msg]) (actor.Behavior[msg], error) {
			return func(c *actor.Ctx[msg], _ msg) error { return c.Stash() }, nil
		}
		joinOn(t, old, typ)
		e := joinOn(t, edge, l.declare(edge))
		tell(t, e, "#1", say{From: "x", N: 1})
		tell(t, e, "#1", say{From: "x", N: 2})
		time.Sleep(5 * time.Second)
		next := w.start("dad")
		joinOn(t, next, l.declare(next))
		time.Sleep(5 * time.Second)
		old.leave()
		settled(t, e, time.Minute)
		l.complete(t, []string{"#1"}, []string{"x"}, 2)
		if n := carried.Load(); n != 2 {
			t.Errorf("the backlog had %d messages, want 2", n)
		}
	})
}

// Nobody knows whether the sender had redelivered the message before it crashed.
func TestLateBacklogIsMarkedAsRepeated(t *testing.T) {
	both(t, func(t *testing.T, w *world) {
		w.loses = func(frame []byte) bool {
			e, _, err := envelope.Parse(frame)
			if err == nil && frame[0] == envelope.Message && e.Flags&envelope.FlagCarried != 0 {
				time.Sleep(12 * time.Second)
			}
			return false
		}
		l := newEars()
		old, edge := w.start("dad"), w.start("edge")
		typ := l.declare(old)
		typ.Start = func(*actor.Ctx[msg]) (actor.Behavior[msg], error) {
			return func(c *actor.Ctx[msg], _ msg) error { return c.Stash() }, nil
		}
		joinOn(t, old, typ)
		tell(t, joinOn(t, edge, l.declare(edge)), "#1", say{From: "x", N: 1})
		time.Sleep(5 * time.Second)
		next := w.start("dad")
		edge.crash(time.Second)
		time.Sleep(time.Minute)

		var repeats atomic.Int64
		typ = l.declare(next)
		typ.Start = func(*actor.Ctx[msg]) (actor.Behavior[msg], error) {
			return func(c *actor.Ctx[msg], _ msg) error {
				if _, repeat, _ := InHand(c); repeat {
					repeats.Add(1)
				}
				return nil
			}, nil
		}
		joinOn(t, next, typ)
		time.Sleep(5 * time.Second)
		old.leave()
		time.Sleep(time.Minute)
		if n := repeats.Load(); n != 1 {
			t.Errorf("%d messages were marked as repeated, want 1", n)
		}
	})
}
