//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

type account struct{ Name, Session string }

func (a account) CallerName() string { return a.Name }

type robot struct{ Name string }

func (r robot) CallerName() string { return "robot:" + r.Name }

func as(t *testing.T, name string) context.Context { return asCaller(t, account{Name: name}) }

func asCaller[U entity.Identity](t *testing.T, caller U) context.Context {
	t.Helper()
	ctx, err := entity.WithCaller(t.Context(), caller)
	if err != nil {
		t.Fatal(err)
	}
	return ctx
}

func who(ctx context.Context) string {
	a, _ := entity.Caller[account](ctx)
	return a.Name
}

// An office is an entity type whose method fan starts work in every way, and which notes whom that work sees.
type office struct {
	typ      *entity.Type[int]
	task     *entity.Task[string, string]
	fan      entity.Op[int, entity.None, entity.None]
	note     entity.Op[int, string, string]
	attempts func(ctx context.Context) error

	mu   sync.Mutex
	seen map[string]string // by ID and way
}

var ways = []string{
	"method", "after-commit", "call", "send", "send-at", "timer", "ticker", "reminder", "ensured", "request", "task",
	"task-call", "result of request", "result of task", "result of refused", "result of dead",
}

func (d *office) saw(ctx context.Context, what string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if earlier, ok := d.seen[what]; ok && earlier != who(ctx) {
		d.seen[what] = earlier + " and " + who(ctx)
		return
	}
	d.seen[what] = who(ctx)
}

func newOffice() *office {
	d := &office{
		typ: entity.Stored[int]("office", entity.Attempts(2)), task: entity.NewTask[string, string]("errand"), seen: map[string]string{},
		attempts: func(context.Context) error { return nil },
	}
	d.note = entity.Method(d.typ, "note", func(n *int, c entity.Ctx, what string) (string, error) {
		d.saw(c, what)
		*n++
		return what, nil
	})
	fail := entity.Method(d.typ, "fail", func(_ *int, _ entity.Ctx, temporary bool) (string, error) {
		if temporary {
			return "", entity.ErrTemporary
		}
		return "", entity.Error("refused")
	})
	done := func(way string) entity.Op[int, entity.Result[string], entity.None] {
		return entity.Method(d.typ, way+"-done", func(_ *int, c entity.Ctx, _ entity.Result[string]) (entity.None, error) {
			d.saw(c, c.ID()+" result of "+way)
			return entity.None{}, nil
		})
	}
	requested, finished, refused, dead := done("request"), done("task"), done("refused"), done("dead")
	d.fan = entity.Method(d.typ, "fan", func(_ *int, c entity.Ctx, _ entity.None) (entity.None, error) {
		id, offices := c.ID(), d.typ.On(c)
		d.saw(c, id+" method")
		c.AfterCommit(func(ctx context.Context) { d.saw(ctx, id+" after-commit") })
		d.note.After(c, "timer", 0, id+" timer")
		d.note.Every(c, "ticker", time.Second, id+" ticker")
		d.note.Remind(c, "reminder", deliver.After(time.Minute), id+" reminder")
		d.note.EnsureReminder(c, "ensured", deliver.Every(time.Minute), id+" ensured")
		entity.Request(c, d.note, "shared", id+" request", requested)
		entity.Request(c, fail, "shared", false, refused)
		entity.Request(c, fail, "failing", true, dead)
		entity.Start(c, d.task, id, finished)
		_, err := d.note(entity.Repeatable(c), offices, "shared", id+" call")
		return entity.None{}, errors.Join(err,
			d.note.Send(c, offices, "shared", id+" send"), d.note.SendAt(c, offices, "shared", time.Now().Add(time.Minute), id+" send-at"))
	})
	return d
}

func (d *office) work(offices *entity.Client[int]) func(context.Context, string) (string, error) {
	return func(ctx context.Context, id string) (string, error) {
		d.saw(ctx, id+" task")
		if err := d.attempts(ctx); err != nil {
			return "", err
		}
		return d.note(entity.Repeatable(ctx), offices, "shared", id+" task-call")
	}
}

func (d *office) cluster(t *testing.T) *troupetest.Cluster[*entity.Client[int]] {
	db, few := store.NewMemory(), entity.Sharding{Shards: 6}
	return troupetest.New(t, 3, func(n *troupe.Node) (*entity.Client[int], error) {
		offices, err := d.typ.Join(n, few)
		return offices, errors.Join(err, d.task.Join(n, d.work(offices), few))
	}, func(_ int, c *troupe.Config) { c.Store, c.Log = db, slog.New(slog.DiscardHandler) })
}

func (d *office) sandbox(t *testing.T) (*entity.Sandbox, *entity.Client[int]) {
	s := entity.NewStrictSandbox()
	t.Cleanup(s.Close)
	offices, err := d.typ.In(s)
	err = errors.Join(err, d.task.In(s, d.work(offices)))
	if err != nil {
		t.Fatal(err)
	}
	return s, offices
}

// callers has the caller of each office's fan.
var callers = map[string]string{"a": "ann", "b": "bob", "c": "", "d": "cy"}

func (d *office) fanOut(t *testing.T, offices *entity.Client[int]) {
	for id, name := range callers {
		var err error
		ctx := as(t, name)
		switch id {
		case "a":
			err = d.fan.SendDurable(ctx, offices, id, entity.None{})
		case "b":
			_, err = d.fan.CallDurable(ctx, offices, id, entity.None{})
		default:
			_, err = d.fan(ctx, offices, id, entity.None{})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(2 * time.Second)
}

func (d *office) expectCallers(t *testing.T) {
	time.Sleep(3 * time.Minute)
	d.mu.Lock()
	seen := maps.Clone(d.seen)
	d.mu.Unlock()
	for id, want := range callers {
		for _, way := range ways {
			if got, ran := seen[id+" "+way]; !ran || got != want {
				t.Errorf("%s of office %s: ran %v with the caller %q, want %q", way, id, ran, got, want)
			}
		}
	}
}

func TestCallerFollowsAllThatAMethodStarts(t *testing.T) {
	tier.Need(t, tier.Full)
	slowAtFirst := func(ctx context.Context) error {
		if entity.TaskAttempt(ctx) == 1 {
			return entity.RetryAfter(30*time.Second, errors.New("busy"))
		}
		return nil
	}
	t.Run("in a sandbox that restarts", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			d := newOffice()
			d.attempts = slowAtFirst
			s, offices := d.sandbox(t)
			d.fanOut(t, offices)
			s.Restart()
			d.expectCallers(t)
		})
	})
	t.Run("in a cluster", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			d := newOffice()
			d.fanOut(t, d.cluster(t).App(0))
			d.expectCallers(t)
		})
	})
	t.Run("while every node is replaced during the tasks", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			d := newOffice()
			d.attempts = func(ctx context.Context) error {
				select {
				case <-time.After(20 * time.Second):
					return nil
				case <-ctx.Done():
					return ctx.Err()
				}
			}
			c := d.cluster(t)
			d.fanOut(t, c.App(0))
			for i := range c.Size() {
				c.Kill(i)
				time.Sleep(5 * time.Second)
				if err := c.Restart(i); err != nil {
					t.Fatal(err)
				}
			}
			d.expectCallers(t)
		})
	})
}

func TestEachCallerHasItsOwnKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		typ := entity.Stored[int]("ticket")
		next := entity.Method(typ, "next", func(n *int, _ entity.Ctx, _ int) (int, error) { *n++; return *n, nil })
		relay := entity.Method(typ, "relay", func(_ *int, c entity.Ctx, _ int) (int, error) {
			return next(entity.WithKey(c, "k"), typ.On(c), "t", 0)
		})
		s := entity.NewStrictSandbox()
		defer s.Close()
		tickets, err := typ.In(s)
		if err != nil {
			t.Fatal(err)
		}
		for i, c := range []struct {
			ctx  context.Context
			key  string
			want int
		}{
			{as(t, "ann"), "k", 1},
			{as(t, "bob"), "k", 2},
			{t.Context(), "k", 3},
			{as(t, ""), "k", 3},
			{asCaller(t, account{"ann", "refreshed"}), "k", 1},
			{asCaller(t, robot{"ann"}), "k", 4},
			{as(t, "an"), "nk", 5},
			{t.Context(), `"k"`, 6}, // only a gateway ignores quotes
		} {
			ctx := entity.WithKey(c.ctx, c.key)
			direct, err1 := next(ctx, tickets, "t", 0)
			stored, err2 := next.CallDurable(ctx, tickets, "t", 0)
			if direct != c.want || stored != c.want {
				t.Errorf("call %d: got %d, %v and then %d, %v, want %d", i, direct, err1, stored, err2, c.want)
			}
		}
		if _, err := next(entity.WithKey(as(t, "ann"), "k"), tickets, "t", 1); !errors.Is(err, entity.ErrKeyReused) {
			t.Errorf("the same caller's key with another argument: got %v", err)
		}
		if got, err := relay(as(t, "cy"), tickets, "other", 0); got != 3 {
			t.Errorf("a method's own key, with an inherited caller: got %d, %v, want 3", got, err)
		}
	})
}

func TestCallerViewGivesEachWatcherItsOwnResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newOffice()
		mine := entity.CallerView(d.typ, "mine", func(n *int, a account, _ entity.None) (string, error) { return fmt.Sprint(a.Name, *n), nil })
		offices := d.cluster(t).App(0)
		for _, ctx := range []context.Context{t.Context(), asCaller(t, robot{"ann"})} {
			if got, err := mine(ctx, offices, "x", entity.None{}); !errors.Is(err, entity.ErrNoCaller) {
				t.Errorf("without an account: got %q, %v", got, err)
			}
		}
		var watchers sync.WaitGroup
		for _, name := range []string{"ann", "bob"} {
			watchers.Go(func() {
				next, stop := iter.Pull2(mine.Watch(as(t, name), offices, "x", entity.None{}, 0))
				defer stop()
				for n := range 2 {
					if u, err, _ := next(); u.Value != fmt.Sprint(name, n) {
						t.Errorf("update %d for %s: got %q, %v", n, name, u.Value, err)
					}
				}
			})
		}
		time.Sleep(time.Second)
		if _, err := d.note(as(t, "cy"), offices, "x", ""); err != nil {
			t.Error(err)
		}
		watchers.Wait()
	})
}

type secretive struct {
	Name string `cbor:"-"`
	Team string
}

func (s secretive) CallerName() string { return s.Name }

type unexported struct{ name string }

func (u unexported) CallerName() string { return u.name }

func TestWithCallerRefusesWhatCannotTravel(t *testing.T) {
	_, large := entity.WithCaller(t.Context(), account{"ann", strings.Repeat("x", entity.MaxCaller)})
	_, nameless := entity.WithCaller(t.Context(), secretive{Name: "ann"})
	_, hidden := entity.WithCaller(t.Context(), unexported{"ann"})
	if large == nil || nameless == nil || hidden == nil {
		t.Errorf("got %v; %v; %v, want three errors", large, nameless, hidden)
	}
	if a, ok := entity.Caller[*account](asCaller(t, &account{Name: "ann"})); !ok || a.Name != "ann" {
		t.Errorf("a pointer: got %v, %v", a, ok)
	}
	removed, err := entity.WithCaller(as(t, "ann"), (*account)(nil))
	if err != nil || who(removed) != "" {
		t.Errorf("a nil pointer: got %v", err)
	}
}
