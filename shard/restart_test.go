//go:build full || acceptance

package shard

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/actor"
)

// An entity whose every start fails is tried less and less often, however much is
// told to it, and the others of its shard do not notice.
func TestFailingEntityBacksOff(t *testing.T) {
	in(t, func(w *world) {
		const ErrNoDisk = actor.Error("no disk")
		l := newLedger(t)
		n := w.start()
		typ := l.declare(n)
		typ.Shards = 1
		var starts atomic.Int64
		typ.Start = func(c *actor.Ctx[msg]) (actor.Behavior[msg], error) {
			if c.Name() == "sick" {
				starts.Add(1)
				return nil, ErrNoDisk
			}
			return l.start(n.id)(c)
		}
		e := joinOn(t, n, typ)
		tell(t, e, "well", say{From: "x", N: 1})
		const minute = 600
		for i := range minute {
			tell(t, e, "sick", say{From: "x", N: i})
			tell(t, e, "well", say{From: "x", N: i + 2})
			time.Sleep(100 * time.Millisecond)
		}
		if got := starts.Load(); got < 8 || got > 12 {
			t.Errorf("%d starts in a minute, want about 10: 100 ms, 200 ms, … 25 s", got)
		}
		l.complete([]string{"well"}, []string{"x"}, minute+1)
		time.Sleep(defaultDeliverWithin + 3*time.Minute)
		if got := e.Region().Drops()[DropStart]; got != minute {
			t.Errorf("%d messages were given up, want all %d", got, minute)
		}
		before := starts.Load()
		if _, err := ask(e, "sick", time.Minute); !errors.Is(err, ErrNoDisk) || starts.Load() != before+1 {
			t.Errorf("ask after a good rest: %v after %d starts, want the start's error after one", err, starts.Load()-before)
		}
	})
}

// What waits for a resting entity goes with its shard.
func TestRestingEntityMoves(t *testing.T) {
	in(t, func(w *world) {
		l := newLedger(t)
		a := w.start()
		typ := l.declare(a)
		typ.Backoff = Backoff{Min: time.Hour}
		onA := joinOn(t, a, typ)
		tell(t, onA, "#1", say{Fail: true, From: "x"})
		time.Sleep(time.Second)
		tell(t, onA, "#1", say{From: "x", N: 1})
		time.Sleep(time.Second)
		if got := l.of("#1"); len(got) > 0 {
			t.Errorf("a resting entity heard %v", got)
		}
		b := w.start()
		typ.Start = l.start(b.id)
		joinOn(t, b, typ)
		a.leave()
		l.complete([]string{"#1"}, []string{"x"}, 1)
	})
}

// With Wakes a message does not wait.
func TestMessageWakesFromRest(t *testing.T) {
	in(t, func(w *world) {
		l := newLedger(t)
		n := w.start()
		typ := l.declare(n)
		typ.Backoff = Backoff{Min: time.Hour, Wakes: true}
		e := joinOn(t, n, typ)
		for i := 1; i <= 3; i++ {
			tell(t, e, "#1", say{From: "x", N: i})
			tell(t, e, "#1", say{Fail: true, From: "x"})
		}
		time.Sleep(time.Second)
		l.complete([]string{"#1"}, []string{"x"}, 3)
		time.Sleep(24 * time.Hour)
		if got := l.starts1("#1"); got != 3 {
			t.Errorf("%d incarnations, want 3", got)
		}
	})
}

// What is told to an entity that fails with each message does not take all the room
// that its type has, neither where it lives nor where it is told.
func TestFailingEntityDoesNotStarveItsType(t *testing.T) {
	both(t, func(t *testing.T, w *world) {
		l := newLedger(t)
		var on []*Entities[msg]
		for _, role := range []string{"dad", "edge"} {
			n := w.start(role)
			typ := l.declare(n)
			typ.Role, typ.Shards, typ.Buffer = "dad", 1, 100
			on = append(on, joinOn(t, n, typ))
		}
		time.Sleep(5 * time.Second)
		refused := 0
		for i := range 300 {
			if on[1].Ref("fails").Tell(t.Context(), say{From: "x", Fail: true}) != nil {
				refused++
			}
			if _, err := ask(on[1], "sound", time.Second); err != nil {
				w.t.Fatalf("ask of its neighbour after %d messages: %v", i, err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		if got := on[0].Region().Drops()[DropFull]; got != 0 || refused < 185 { // 100 wait, and it has failed at about 10
			t.Errorf("%d messages were dropped and %d refused; want all that do not wait refused", got, refused)
		}
		if why := on[0].Region().Why(t.Context(), "fails").String(); !strings.Contains(why, `1 in restart backoff, such as "fails"`) {
			t.Errorf("why does not tell of the rest: %s", why)
		}
	})
}

// What waits for an entity that keeps failing is kept.
func TestBacklogOfAFailingEntity(t *testing.T) {
	for _, tt := range []struct{ told, heard int }{{45, 45}, {90, 90}} {
		in(t, func(w *world) {
			l := newLedger(t)
			n := w.start()
			typ := l.declare(n)
			typ.Buffer = 100
			e := joinOn(t, n, typ)
			time.Sleep(5 * time.Second)
			for range 3 {
				tell(t, e, "a", say{Fail: true})
			}
			for i := range tt.told {
				tell(t, e, "a", say{N: i})
			}
			time.Sleep(5 * time.Second)
			heard, err := ask(e, "a", time.Second)
			dropped := e.Region().Drops()[DropFull]
			if len(heard) != tt.heard || heard[tt.heard-1] != tt.heard-1 || int(dropped) != tt.told-tt.heard || e.Region().Waiting() != 0 {
				t.Errorf("of %d it has heard %v (%v), and %d were dropped; want the first %d", tt.told, heard, err, dropped, tt.heard)
			}
		})
	}
}
