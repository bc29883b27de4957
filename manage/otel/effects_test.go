package otel_test

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/baggage"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/manage/otel"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// effects keeps the trace and the baggage of the latest effect of each name. As a slog.Handler, it adds log lines.
type effects struct{ byName sync.Map }

type effect struct {
	trace   trace.TraceID
	baggage string
}

func (e *effects) note(ctx context.Context, name string) error {
	e.byName.Store(name, effect{trace.SpanContextFromContext(ctx).TraceID(), baggage.FromContext(ctx).String()})
	return nil
}

func (e *effects) Handle(ctx context.Context, r slog.Record) error { return e.note(ctx, r.Message) }
func (e *effects) Enabled(context.Context, slog.Level) bool        { return true }
func (e *effects) WithAttrs([]slog.Attr) slog.Handler              { return e }
func (e *effects) WithGroup(string) slog.Handler                   { return e }

// originOf follows the links from a trace to one that has none.
func originOf(spans []sdk.ReadOnlySpan, id trace.TraceID) trace.TraceID {
	for _, s := range spans {
		if s.SpanContext().TraceID() == id && len(s.Links()) > 0 {
			return originOf(spans, s.Links()[0].SpanContext.TraceID())
		}
	}
	return id
}

var nudge = workflow.NewSignal[string]("nudge")

// errands is an application in which the input of a run or a call names the effect that it has after a minute.
type errands struct {
	effects
	desks       *entity.Type[int]
	file, begin entity.Op[int, string, string]
	done        entity.Op[int, entity.Result[string], string]
	task        *entity.Task[string, string]
	errand      *workflow.Workflow[string, string]
	listener    *workflow.Workflow[string, string]
}

func newErrands() *errands {
	e := &errands{desks: entity.Stored[int]("desk"), task: entity.NewTask[string, string]("fetch")}
	e.file = entity.Method(e.desks, "file", func(_ *int, c entity.Ctx, name string) (string, error) {
		if name == "actor failed" {
			panic("nil map")
		}
		return name, e.note(c, name)
	})
	e.done = entity.Method(e.desks, "done", func(_ *int, c entity.Ctx, r entity.Result[string]) (string, error) { return "", e.note(c, r.Value) })
	e.begin = entity.Method(e.desks, "begin", func(_ *int, c entity.Ctx, name string) (_ string, err error) {
		switch name {
		case "task's result":
			entity.Start(c, e.task, name, e.done)
		case "run's result":
			_, err = workflow.Request(c, e.errand, name, name, e.done)
		case "stored signal":
			err = nudge.SendOrStart(c, e.listener.From(c), name, "", name)
		default:
			e.file.Remind(c, name, deliver.After(time.Minute), name)
		}
		return "", err
	})
	e.errand = workflow.New("errand", e.run)
	e.listener = workflow.New("listener", func(w workflow.Ctx, _ string) (string, error) {
		name, err := nudge.Wait(w, "nudge", time.Hour)
		if err != nil {
			return "", err
		}
		return e.run(w, name)
	}, workflow.StartOnSignal())
	return e
}

func (e *errands) run(w workflow.Ctx, name string) (_ string, err error) {
	file := func(w workflow.Ctx) error {
		_, err := workflow.Call(w, "file", e.file, name, name)
		return err
	}
	w.OnFailure("undo", func(w workflow.Ctx) error { return errors.Join(workflow.Sleep(w, "grace", time.Minute), file(w)) })
	if name == "first parent" || name == "queued child" {
		return workflow.Child(w, "child", e.errand, "shared", "child")
	}
	if err := workflow.Sleep(w, "wait", time.Minute); err != nil {
		return "", err
	}
	switch name {
	case "compensation":
		err = errors.New("no stock")
	case "run stalled":
		panic("nil map")
	case "sweep":
		one := func(context.Context, int) iter.Seq2[int, error] {
			return func(yield func(int, error) bool) { yield(1, nil) }
		}
		_, err = workflow.Sweep(w, "all", one, 1, func(ctx context.Context, _ int) error { return e.note(ctx, name) })
	default:
		err = file(w)
	}
	return name, err
}

func TestEffectsAndLogLinesLeadToTheirRequestsAfterACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := func(errs ...error) {
			t.Helper()
			if err := errors.Join(errs...); err != nil {
				t.Fatal(err)
			}
		}
		e, spans, db := newErrands(), tracetest.NewSpanRecorder(), store.NewMemory()
		provider := sdk.NewTracerProvider(sdk.WithSpanProcessor(spans))
		fetch := e.task.Using(func(_ context.Context, name string) (string, error) { time.Sleep(40 * time.Second); return name, nil })
		c := troupetest.New(t, 1, func(n *troupe.Node) (context.Context, error) {
			return entity.Join(t.Context(), n, entity.Sharding{}, e.desks, fetch, e.errand, e.listener)
		}, func(_ int, c *troupe.Config) {
			c.Store, c.Log, c.Interceptors = db, slog.New(&e.effects), []intercept.Interceptor{otel.Interceptor(provider)}
		})
		want := map[string]effect{}
		requestFor := func(name string) context.Context {
			tenant, _ := baggage.Parse("tenant=acme")
			ctx, span := provider.Tracer("app").Start(baggage.ContextWithBaggage(t.Context(), tenant), "request")
			span.End()
			want[name] = effect{span.SpanContext().TraceID(), tenant.String()}
			return ctx
		}
		runs, listeners := e.errand.From(c.App(0)), e.listener.From(c.App(0))
		for _, name := range []string{"compensation", "cancellation", "restart", "sweep", "run stalled"} {
			check(runs.Start(requestFor(name), name, name))
		}
		for _, name := range []string{"task's result", "run's result", "stored signal", "reminder", "actor failed"} {
			_, err := e.begin(requestFor(name), e.desks.From(c.App(0)), name, name)
			check(err)
		}
		check(nudge.SendOrStart(requestFor("signal"), listeners, "a", "", "signal"), nudge.Send(t.Context(), listeners, "a", "signal that is left"))
		want["signal that is left"] = want["signal"]
		want["durable message failed; retrying"], want["durable message became a dead letter"] = want["actor failed"], want["actor failed"]
		check(runs.Start(requestFor("first parent"), "first parent", "first parent"))
		time.Sleep(5 * time.Second)
		check(runs.Cancel(t.Context(), "cancellation"), runs.Cancel(t.Context(), "first parent"), runs.Terminate(t.Context(), "restart", ""))
		time.Sleep(5 * time.Second)
		check(runs.Start(requestFor("child"), "queued child", "queued child")) // the child still compensates for its first parent
		time.Sleep(5 * time.Second)

		c.Kill(0)
		check(c.Restart(0))
		time.Sleep(4 * time.Minute)
		_, err := e.errand.From(c.App(0)).Restart(t.Context(), "restart")
		check(err, nudge.Send(requestFor("signal after the end"), e.listener.From(c.App(0)), "a", "signal after the end"))
		time.Sleep(2 * time.Minute)
		for name, request := range want {
			noted, _ := e.byName.Load(name)
			got, happened := noted.(effect)
			got.trace = originOf(spans.Ended(), got.trace)
			if got != request {
				t.Errorf("%s (happened: %t) leads to %s with %q, want %s", name, happened, got.trace, got.baggage, request.trace)
			}
		}
	})
}
