package entity_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

func eraseCounter(_ *counter, c entity.Ctx, _ int) (int, error) {
	c.Delete()
	return 0, nil
}

func errorOf[T any](_ T, err error) error { return err }

func TestOnlyACreatingMethodRunsOnAMissingEntity(t *testing.T) {
	bothKinds(t, func(t *testing.T, a *app) {
		ctx := t.Context()
		register := entity.Method(a.typ, "register", a.change).Creates()
		erase := entity.Method(a.typ, "erase", eraseCounter)
		show := entity.View(a.typ, "show", func(c *counter, _ int) (int, error) { return c.Sum, nil })
		wantMissing := func() {
			t.Helper()
			a.expect("", 1, entity.ErrNotFound)
			_, err := show(ctx, a.App(1), "a", 0)
			equal[error](t, err, entity.ErrNotFound)
			equal(t, entity.OutcomeOf(err), entity.Rejected)
			for id, err := range a.App(0).IDs(ctx, "") {
				t.Errorf("listed %q, %v; want nothing", id, err)
			}
		}
		a.start(2, nil)
		a.expect("early", 1, entity.ErrNotFound)
		equal(t, ok(register(ctx, a.App(0), "a", 0)), 0)
		equal[error](t, errorOf(register(ctx, a.App(0), "a", -1)), ErrFunds)
		wantMissing()
		ok(register(ctx, a.App(0), "a", 5))
		a.expect("early", 1, entity.ErrNotFound)
		a.expect("", -5, 0)
		a.start(2, nil)
		a.expect("", 2, 2) // a state that has returned to zero still exists
		for range 2 {
			ok(erase(entity.WithKey(ctx, "erase"), a.App(0), "a", 0))
			wantMissing()
			a.start(2, nil)
		}
		equal(t, ok(register(ctx, a.App(0), "a", 1)), 1)
		a.expect("", 1, 2)
	})
}

func TestCreatesWithMessagesWatchesAndExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, sandbox, a := t.Context(), entity.NewStrictSandbox(), newApp(t, false, entity.Expire(time.Minute))
		defer sandbox.Close()
		register := entity.Method(a.typ, "register", a.change).Creates()
		show := entity.View(a.typ, "show", func(c *counter, _ int) (int, error) { return c.Sum, nil })
		nested := entity.Method(a.typ, "nested", func(_ *counter, c entity.Ctx, id string) (int, error) {
			return 0, fmt.Errorf("%w: %w", ErrFunds, errorOf(a.add(entity.Repeatable(c), a.typ.On(c), id, 1)))
		}).Creates()
		counters := ok(a.typ.In(sandbox))
		var seen []string
		for u, err := range show.Watch(ctx, counters, "a", 0, 0) {
			seen = append(seen, fmt.Sprintf("%v %v %v", u.Value, u.Deleted, err))
			if u.Deleted {
				break
			} else if err != nil {
				equal(t, register.SendDurable(ctx, counters, "a", 5), nil)
			}
		}
		equal(t, strings.Join(seen, ","), "0 false entity: not found,5 false <nil>,0 true <nil>")
		equal(t, a.add.SendDurable(ctx, counters, "a", 1), nil)
		time.Sleep(2 * time.Hour) // beyond the purge
		equal(t, fmt.Sprint(sandbox.DeadLetters()), "[{counter/a add 1 entity: not found}]")
		sandbox.Restart()
		equal[error](t, errorOf(a.add.CallDurable(ctx, counters, "a", 1)), entity.ErrNotFound)
		_, err := nested(ctx, counters, "b", "a")
		equal(t, fmt.Sprint(errors.Is(err, entity.ErrNotFound), errors.Is(err, ErrFunds), entity.OutcomeOf(err)), "false true rejected")
	})
}

func TestLifecycleFunctionsWaitForCreation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newChat(t, storedRooms())
		a.say.Creates()
		a.start(entity.Sharding{})
		ann := a.join(0, "ann")
		equal[error](t, errorOf(a.show(t.Context(), a.App(0), "a", entity.None{})), entity.ErrNotFound)
		equal(t, a.activations.Load(), 0)
		equal(t, a.history(), "")
		a.mustSay(1, saying{})
		ann.expect(0, 1)
		equal(t, a.ticks.Load(), 1)
		equal(t, a.history(), "ann")
	})
}

func TestJoinOfSeveralDeclarations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, sandbox, db := newApp(t, false), entity.NewStrictSandbox(), store.NewMemory()
		defer sandbox.Close()
		limit, chunks := entity.NewLimit("limit"), entity.NewStream[int]("chunks")
		flow := workflow.New("flow", func(w workflow.Ctx, n int) (int, error) {
			return workflow.Step(w, "add", func(ctx context.Context) (int, error) {
				sum, err := a.add(entity.WithKey(ctx, entity.TaskKey(ctx)), a.typ.From(ctx), "a", n)
				return sum, errors.Join(err, chunks.Write(ctx, sum))
			}, limit.For(""))
		})
		join := func(to entity.Host) (context.Context, error) {
			return entity.Join(t.Context(), to, entity.Sharding{Shards: 4}, a.typ, limit, chunks, flow)
		}
		cluster := troupetest.New(t, 1, func(n *troupe.Node) (context.Context, error) { return join(n) },
			func(_ int, c *troupe.Config) { c.Store = db })
		for _, ctx := range []context.Context{cluster.App(0), ok(join(sandbox))} {
			ok(a.add(ctx, a.typ.From(ctx), "a", 1))
			equal(t, flow.From(ctx).Start(ctx, "run", 2), nil)
			equal(t, ok(flow.From(ctx).Result(ctx, "run")), 3)
		}

		volatile := entity.InMemory[counter]("volatile")
		entity.Method(volatile, "add", a.change).Creates()
		_, err := entity.Join(t.Context(), sandbox, entity.Sharding{}, volatile, a.typ, workflow.New[int, int]("empty", nil), nil, (*entity.Limit)(nil))
		for _, want := range []string{`"volatile": method "add" has Creates`, `workflow "empty"`, "declaration 4", "declaration 5"} {
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v, want it to contain %s", err, want)
			}
		}
		equal(t, errorOf(join(nil)) != nil, true)
	})
}
