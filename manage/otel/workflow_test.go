package otel_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/manage/otel"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

func TestEachStepHasASpanInTheTraceOfTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		step := func(w workflow.Ctx, name string, failures int) error {
			_, err := workflow.Step(w, name, func(ctx context.Context) (int, error) {
				if !trace.SpanFromContext(ctx).IsRecording() {
					t.Errorf("the context of %s has no span", name)
				}
				if entity.TaskAttempt(ctx) <= failures {
					return 0, errors.New("busy")
				}
				return 0, nil
			})
			return err
		}
		order := workflow.New("order", func(w workflow.Ctx, _ int) (int, error) {
			return 0, errors.Join(step(w, "charge", 1), workflow.Sleep(w, "wait", 5*time.Minute), step(w, "ship", 0))
		})
		spans, db := tracetest.NewSpanRecorder(), store.NewMemory()
		provider := sdk.NewTracerProvider(sdk.WithSpanProcessor(spans))
		c := troupetest.New(t, 1, func(n *troupe.Node) (*workflow.Runs[int, int], error) { return order.Join(n) }, func(_ int, c *troupe.Config) {
			c.Store, c.Interceptors = db, []intercept.Interceptor{otel.Interceptor(provider)}
		})
		ctx, request := provider.Tracer("app").Start(t.Context(), "request")
		err := c.App(0).Start(ctx, "a", 0)
		time.Sleep(time.Minute)
		c.Kill(0) // the last step runs in another process
		if err = errors.Join(err, c.Restart(0)); err == nil {
			_, err = c.App(0).Result(t.Context(), "a")
		}
		if err != nil {
			t.Fatal(err)
		}
		parents, got := map[trace.SpanID]trace.SpanID{}, map[string]int{}
		for _, span := range spans.Ended() {
			parents[span.SpanContext().SpanID()] = span.Parent().SpanID()
		}
		for _, span := range spans.Ended() {
			if name := span.Name(); name == "process workflow.order/charge" || name == "process workflow.order/ship" {
				root := span.Parent().SpanID()
				for parents[root].IsValid() {
					root = parents[root]
				}
				if root != request.SpanContext().SpanID() || span.SpanContext().TraceID() != request.SpanContext().TraceID() {
					t.Errorf("%s is not below the request", name)
				}
				got[name+map[codes.Code]string{codes.Error: " failed"}[span.Status().Code]]++
			}
		}
		if want := map[string]int{"process workflow.order/charge failed": 1, "process workflow.order/charge": 1, "process workflow.order/ship": 1}; !maps.Equal(got, want) {
			t.Errorf("spans: %v", got)
		}
	})
}

func TestCallsAndDetachedRunsLeadToTheRequestAfterACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seats := entity.Stored[int]("seat")
		book := entity.Method(seats, "book", func(_ *int, c entity.Ctx, _ int) (string, error) {
			return trace.SpanContextFromContext(c).TraceID().String() + " " + baggage.FromContext(c).String(), nil
		})
		survey := workflow.New("survey", func(workflow.Ctx, int) (int, error) { return 0, nil })
		order := workflow.New("order", func(w workflow.Ctx, _ int) (string, error) {
			if err := errors.Join(workflow.Sleep(w, "wait", 5*time.Minute), workflow.Detach(w, "survey", survey, "a", 0)); err != nil {
				return "", err
			}
			return workflow.Call(w, "book", book, "a", 0)
		})
		spans, db := tracetest.NewSpanRecorder(), store.NewMemory()
		provider := sdk.NewTracerProvider(sdk.WithSpanProcessor(spans))
		c := troupetest.New(t, 1, func(n *troupe.Node) (context.Context, error) {
			return entity.Join(t.Context(), n, entity.Sharding{}, seats, survey, order)
		}, func(_ int, c *troupe.Config) {
			c.Store, c.Interceptors = db, []intercept.Interceptor{otel.Interceptor(provider)}
		})
		tenant, _ := baggage.Parse("tenant=acme")
		ctx, request := provider.Tracer("app").Start(baggage.ContextWithBaggage(t.Context(), tenant), "request")
		err := order.From(c.App(0)).Start(ctx, "a", 0)
		time.Sleep(time.Minute)
		c.Kill(0)
		if err := errors.Join(err, c.Restart(0)); err != nil {
			t.Fatal(err)
		}
		origin := request.SpanContext().TraceID()
		if got, err := order.From(c.App(0)).Result(t.Context(), "a"); got != origin.String()+" tenant=acme" {
			t.Errorf("the callee has had %q, %v; want the trace %s and its baggage", got, err, origin)
		}
		synctest.Wait() // the order does not wait for the detached run
		if !slices.ContainsFunc(spans.Ended(), func(s sdk.ReadOnlySpan) bool {
			return s.Name() == "process workflow.survey/start" && !s.Parent().IsValid() && s.Links()[0].SpanContext.TraceID() == origin
		}) {
			t.Error("the detached run has no trace that links to the request")
		}
	})
}
