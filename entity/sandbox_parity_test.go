//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

type lamp struct {
	Stored   int
	Unstored int `cbor:"-"`
}

type sharedText struct {
	mu   sync.Mutex
	text string
}

func (s *sharedText) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.text += string(p)
	return len(p), nil
}

func (s *sharedText) count(part string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Count(s.text, part)
}

// lamps is a type on a node or in a Sandbox.
type lamps struct {
	host     entity.Host
	sharding entity.Sharding
	typ      *entity.Type[lamp]
	touch    entity.Op[lamp, int, lamp]
	client   *entity.Client[lamp]
}

func (l *lamps) declare(typ *entity.Type[lamp]) {
	l.typ, l.touch = typ, entity.Method(typ, "touch", func(s *lamp, _ entity.Ctx, n int) (lamp, error) {
		s.Stored, s.Unstored = s.Stored+n, s.Unstored+n
		return lamp{Stored: 10*s.Stored + s.Unstored}, nil
	})
}

// run joins the type, and calls a new method.
func (l *lamps) run(id string, f func(entity.Ctx) error) error {
	op := entity.Method(l.typ, "run", func(_ *lamp, c entity.Ctx, _ int) (int, error) { return 0, f(c) })
	ctx, err := entity.Join(context.Background(), l.host, l.sharding, l.typ)
	if err == nil {
		l.client = l.typ.From(ctx)
		_, err = op(ctx, l.client, id, 0)
	}
	return err
}

// after returns the stored count and the unstored one, as two digits.
func (l *lamps) after(d time.Duration, f func(entity.Ctx)) any {
	ok(0, l.run("a", func(c entity.Ctx) error { f(c); return nil }))
	time.Sleep(d)
	return ok(l.touch(context.Background(), l.client, "a", 0)).Stored
}

func (l *lamps) touchNow(c entity.Ctx) { l.touch.After(c, "now", 0, 1) }

func TestASandboxBehavesAsANode(t *testing.T) {
	const minute, timerWarning = time.Minute, "use a reminder"
	nothing := func(entity.Ctx) error { return nil }
	for name, c := range map[string]struct {
		want         any
		warnsOfTimer bool
		try          func(*lamps) any
	}{
		"a long timer": {0, true, func(l *lamps) any {
			return l.after(6*minute, func(c entity.Ctx) { l.touch.After(c, "t", 4*minute, 1); l.touch.After(c, "t", 5*minute, 1) })
		}},
		"a slow ticker": {0, true, func(l *lamps) any {
			return l.after(11*minute, func(c entity.Ctx) { l.touch.Every(c, "t", 10*minute, 1) })
		}},
		"a quick ticker": {44, false, func(l *lamps) any {
			return l.after(7*minute, func(c entity.Ctx) { l.touch.Every(c, "t", 100*time.Second, 1) })
		}},
		"a short pause":     {11, false, func(l *lamps) any { return l.after(110*time.Second, l.touchNow) }},
		"an unstored field": {10, false, func(l *lamps) any { return l.after(3*minute+time.Second, l.touchNow) }},
		"a longer Idle":     {11, false, func(l *lamps) any { l.sharding.Idle = time.Hour; return l.after(5*minute, l.touchNow) }},
		"Remember":          {11, false, func(l *lamps) any { l.sharding.Remember = true; return l.after(5*minute, l.touchNow) }},
		"in memory":         {0, false, func(l *lamps) any { l.declare(entity.InMemory[lamp]("lamp")); return l.after(5*minute, l.touchNow) }},
		"a watched entity": {11, false, func(l *lamps) any {
			view := entity.View(l.typ, "view", func(s *lamp, _ int) (int, error) { return s.Stored, nil })
			ctx, cancel := context.WithCancel(context.Background())
			defer cancel()
			return l.after(5*minute, func(c entity.Ctx) {
				l.touchNow(c)
				go view.Watch(ctx, l.client, "a", 0, 0)(func(entity.Update[int], error) bool { return true })
			})
		}},
		"a subscription": {int64(1), false, func(l *lamps) any {
			var closed atomic.Int64
			entity.OnActivate(l.typ, func(*lamp, entity.Ctx) (func(), error) { return func() { closed.Add(1) }, nil })
			l.after(5*minute, l.touchNow)
			return closed.Load()
		}},
		"an empty ID":         {false, false, func(l *lamps) any { return l.run("", nothing) == nil }},
		"a name with a space": {false, false, func(l *lamps) any { l.declare(entity.Stored[lamp]("a b")); return l.run("a", nothing) == nil }},
		"a name with a slash": {false, false, func(l *lamps) any { l.declare(entity.InMemory[lamp]("a/b")); return l.run("a", nothing) == nil }},
		"a cycle in OnActivate": {true, false, func(l *lamps) any {
			var cycle atomic.Bool
			entity.OnActivate(l.typ, func(_ *lamp, c entity.Ctx) (func(), error) {
				if c.ID() == "b" {
					_, err := l.touch(c, l.typ.On(c), "a", 0)
					cycle.Store(errors.Is(err, entity.ErrCycle))
				}
				return nil, nil
			})
			l.after(0, func(c entity.Ctx) { ok(l.touch(entity.Repeatable(c), l.typ.On(c), "b", 0)) })
			return cycle.Load()
		}},
	} {
		for _, host := range []string{"node", "sandbox"} {
			bubble(t, name+", "+host, func(t *testing.T) {
				l, log := newLamps(t, host)
				equal(t, c.try(l), c.want)
				equal(t, log.count(timerWarning), map[bool]int{true: 1}[c.warnsOfTimer])
			})
		}
	}
}

func newLamps(t *testing.T, host string) (*lamps, *sharedText) {
	l, log, before := new(lamps), new(sharedText), slog.Default()
	l.declare(entity.Stored[lamp]("lamp"))
	slog.SetDefault(slog.New(slog.NewTextHandler(log, nil)))
	t.Cleanup(func() { slog.SetDefault(before) })
	if host == "node" {
		l.host = troupetest.New[int](t, 1, nil, func(_ int, c *troupe.Config) { c.Store, c.Log = store.NewMemory(), slog.Default() }).Node(0)
		return l, log
	}
	sandbox := entity.NewStrictSandbox()
	t.Cleanup(sandbox.Close)
	l.host = sandbox
	return l, log
}

func TestATimerThatAnEvictionEndsIsReported(t *testing.T) {
	bubble(t, "node", func(t *testing.T) {
		l, log := newLamps(t, "node")
		l.sharding.Limit = 2
		l.after(0, func(c entity.Ctx) { l.touch.After(c, "deadline", time.Minute, 1) })
		for i := range 50 {
			ok(l.touch(t.Context(), l.client, fmt.Sprint(i/5), 0))
			time.Sleep(100 * time.Millisecond)
		}
		equal(t, log.count("timer=deadline"), 1)
	})
}
