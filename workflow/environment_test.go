//go:build full || acceptance

package workflow_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

func TestAnEntityLearnsHowItsRunEnded(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		ctx := t.Context()
		flow := workflow.New("job", func(w workflow.Ctx, n int) (int, error) {
			err := workflow.Sleep(w, "sleep", time.Minute)
			switch {
			case n < 0:
				return 0, errDeclined
			case n%2 == 1:
				return 0, workflow.Continue(w, n+1)
			}
			return n, err
		})
		type order struct {
			Run    string
			Input  int
			GiveUp bool
		}
		typ := entity.Stored[string]("owner")
		ended := entity.Method(typ, "ended", func(s *string, _ entity.Ctx, r entity.Result[int]) (int, error) {
			*s += fmt.Sprintf("%d %v;", r.Value, r.Err)
			return 0, nil
		})
		start := entity.Method(typ, "start", func(_ *string, c entity.Ctx, o order) (int, error) {
			task, err := workflow.Request(c, flow, o.Run, o.Input, ended)
			if o.GiveUp {
				c.CancelTask(task)
			}
			return 0, err
		})
		heard := entity.View(typ, "heard", func(s *string, _ int) (string, error) { return *s, nil })
		runs, owners := ok(flow.In(l.sandbox)), ok(typ.In(l.sandbox))
		for i, c := range []struct {
			order
			act  func(context.Context, string) error
			want string
		}{
			{order{"a", 1, false}, nil, "2 <nil>;"},
			{order{"a", 1, false}, nil, "2 <nil>;"},
			{order{"a", 4, false}, nil, "0 " + workflow.ErrOtherInput.Error() + ";"},
			{order{"b", -1, false}, nil, "0 declined;"},
			{order{"c", 2, false}, runs.Cancel, "0 workflow: cancelled;"},
			{order{"d", 2, false}, runs.Delete, "0 " + workflow.ErrTerminated.Error() + ": it was deleted;"},
			{order{"d", 6, true}, nil, ""},
		} {
			ok(start(ctx, owners, fmt.Sprint(i), c.order))
			if c.act != nil {
				check(c.act(ctx, c.Run))
			}
			time.Sleep(time.Second)
			l.sandbox.Restart()
			time.Sleep(5 * time.Minute)
			equal(t, ok(heard(ctx, owners, fmt.Sprint(i), 0)), c.want)
		}
		equal(t, ok(runs.Result(ctx, "d")), 6)
		ok(runs.Restart(ctx, "b", workflow.FromBeginning()))
		time.Sleep(5 * time.Minute)
		equal(t, ok(heard(ctx, owners, "3", 0)), "0 declined;")
		_, err := start(ctx, owners, "x", order{})
		is(t, err, store.ErrBadArgument)
	})
}

// runLines collects the messages that a run has logged.
type runLines struct {
	mu   sync.Mutex
	text string
}

func (r *runLines) Write(line []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, message, _ := strings.Cut(string(line), "msg="); strings.Contains(message, "workflow=test run=a") {
		r.text += strings.Fields(message)[0] + " "
	}
	return len(line), nil
}

func TestLogIsSilentInReplays(t *testing.T) {
	bubble(t, "one node", func(t *testing.T) {
		child := workflow.New("child", func(w workflow.Ctx, _ int) (int, error) { return 0, workflow.Sleep(w, "sleep", 5*time.Second) })
		flow := declare(func(w workflow.Ctx) (string, error) {
			log := w.Log()
			defer log.Info("deferred")
			log.Info("start")
			beside := workflow.Go(w, func(w workflow.Ctx) (int, error) {
				defer w.Log().Info("beside")
				return 0, workflow.Sleep(w, "long", 20*time.Second)
			})
			check(workflow.Sleep(w, "sleep", 5*time.Second))
			log.Info("slept")
			_ = writing(w, "step", func(context.Context) error {
				w.Log().Info("attempt")
				return entity.RetryAfter(3*time.Second, errDeclined)
			}, entity.Attempts(2))
			ok(workflow.Child(w, "child", child, "c", 0))
			log.Info("answered")
			ok(beside.Get(w))
			return "", nil
		})
		lines := new(runLines)
		runs := troupetest.New(t, 1, func(n *troupe.Node) (*workflow.Runs[entity.None, string], error) {
			ok(child.Join(n, few))
			return flow.Join(n, few)
		}, func(_ int, c *troupe.Config) {
			c.Store, c.Log = store.NewMemory(), slog.New(slog.NewTextHandler(lines, nil))
		}).App(0)
		check(runs.Start(t.Context(), "a", none))
		ok(runs.Result(t.Context(), "a"))
		equal(t, lines.text, "start slept attempt attempt answered beside deferred ")
	})
}

func TestNowIsStoredAndWorksAfterACancellation(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		began := time.Now()
		l.start(func(w workflow.Ctx) (string, error) {
			first := workflow.Now(w, "first")
			_ = workflow.Sleep(w, "sleep", time.Hour)
			return fmt.Sprint(first.Sub(began).Round(time.Second), workflow.Now(w, "second").Sub(first).Round(time.Second)), nil
		})
		l.sandbox.Restart()
		check(l.Cancel(t.Context(), "a"))
		equal(t, ok(l.Result(t.Context(), "a")), "0s 1m0s")
	})
}

func TestDependenciesAndTypesThatAreJoinedLater(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		typ := entity.Stored[int]("late")
		echo := entity.Method(typ, "echo", func(_ *int, _ entity.Ctx, text string) (string, error) { return text, nil })
		other := workflow.New("other", func(_ workflow.Ctx, text string) (string, error) { return text + "!", nil })
		l.start(func(w workflow.Ctx) (string, error) {
			greeting := workflow.Get[string](w)
			return workflow.Step(w, "call", func(ctx context.Context) (string, error) {
				check(other.From(ctx).Start(ctx, "b", ok(echo(entity.Repeatable(ctx), typ.From(ctx), "a", greeting))))
				return other.From(ctx).Result(ctx, "b")
			}, entity.Attempts(1))
		})
		contains(t, l.expect(workflow.Stalled, "").Error, "entity.Provide[string]")
		entity.Provide(l.sandbox, "hello")
		check(l.Retry(t.Context(), "a"))
		time.Sleep(time.Second)
		ok(typ.In(l.sandbox))
		time.Sleep(time.Second)
		ok(other.In(l.sandbox))
		equal(t, ok(l.Result(t.Context(), "a")), "hello!")
		_, err := echo(t.Context(), typ.From(t.Context()), "a", "")
		is(t, err, entity.ErrNotJoined)
		is(t, other.From(t.Context()).Start(t.Context(), "c", ""), entity.ErrNotJoined)
	})
}
