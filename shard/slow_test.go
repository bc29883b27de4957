//go:build full || acceptance

package shard

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/actor"
)

// sleepers work for as long as they are told. The one named "starts" takes a
// minute for that, and the one named "loops" is a Loop.
func sleepers(c *actor.Ctx[msg]) (actor.Behavior[msg], error) {
	work := func(m msg) {
		if m, ok := m.(say); ok {
			time.Sleep(m.Work)
		}
	}
	switch c.Name() {
	case "starts":
		time.Sleep(time.Minute)
	case "loops":
		return actor.Loop(func(in *actor.Inbox[msg]) error {
			for {
				m, err := in.Next(context.Background())
				if err != nil {
					return err
				}
				work(m)
			}
		})(c)
	}
	return func(_ *actor.Ctx[msg], m msg) error { work(m); return nil }, nil
}

func TestSHD17HandlersThatRunLongAreListed(t *testing.T) {
	both(t, func(t *testing.T, w *world) {
		n := w.start()
		typ := newLedger(t).declare(n)
		typ.Start, typ.Shards = sleepers, 1
		e := joinOn(t, n, typ)
		want := func(over time.Duration, listed ...string) {
			t.Helper()
			var got []string
			slowest, count := e.Region().Slow(over)
			for _, s := range slowest {
				got = append(got, s.ID+":"+s.Message)
			}
			if !slices.Equal(got, listed) || count != len(listed) {
				t.Errorf("slow for over %v: %q, %d in all; want %q", over, got, count, listed)
			}
		}
		tell(t, e, "rests", say{})
		time.Sleep(10 * time.Second)
		for _, id := range []string{"works", "loops", "starts"} {
			tell(t, e, id, say{Work: time.Millisecond})
			time.Sleep(time.Microsecond) // the next two are taken out of the mailbox together
			tell(t, e, id, list{})
			tell(t, e, id, say{Work: time.Minute})
			time.Sleep(10 * time.Second)
		}
		want(time.Second, "works:shard.say", "loops:shard.say", "starts:")
		want(25*time.Second, "works:shard.say")
		if why := e.Region().Why(context.Background(), "works").String(); !strings.Contains(why, `"works" has been at shard.say for 30s`) {
			t.Errorf("why does not tell of the handler:\n%s", why)
		}
		time.Sleep(2 * time.Minute)
		want(0)

		for _, id := range ids(2 * maxSlow) {
			tell(t, e, id, say{Work: 2 * time.Second})
		}
		time.Sleep(time.Second)
		if slowest, count := e.Region().Slow(0); len(slowest) != maxSlow || count != 2*maxSlow {
			t.Errorf("%d of %d are listed, want %d of %d", len(slowest), count, maxSlow, 2*maxSlow)
		}
		time.Sleep(2 * time.Second)
	})
}

// The wait for a restart is not put down to the Start that follows it.
func TestRestartedEntityIsNotSlowForItsWait(t *testing.T) {
	in(t, func(w *world) {
		n := w.start()
		typ := newLedger(t).declare(n)
		start := typ.Start
		typ.Options = []actor.Option{actor.Restart(1, actor.Backoff(5*time.Second, 5*time.Second))}
		typ.Start = func(c *actor.Ctx[msg]) (actor.Behavior[msg], error) {
			time.Sleep(listedAfter / 4)
			return start(c)
		}
		e := joinOn(t, n, typ)
		tell(t, e, "#1", say{From: "x", Fail: true})
		for range 200 {
			time.Sleep(100 * time.Millisecond)
			if slowest, count := e.Region().Slow(listedAfter); count > 0 {
				t.Errorf("listed for %v: %+v", time.Since(slowest[0].Since), slowest)
			}
		}
	})
}
