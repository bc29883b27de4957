// Package otel traces messages to entities with OpenTelemetry.
//
// A send, its handler and the commit become spans of the sender's trace. A durable message or
// reminder may run much later, so its handler starts a new trace with a link to the send. Work that
// begins outside any trace creates no spans.
//
// The send of a call is a client span, which lasts until the reply. The steps, calls and children of a
// run are part of the trace of its start, and each further turn begins a linked trace.
package otel

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	api "go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/internal/basics/errtree"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
)

// Interceptor returns the hooks to put in troupe.Config.Interceptors. A nil provider means the
// global one. Trace context and baggage travel in the W3C formats.
func Interceptor(provider trace.TracerProvider) intercept.Interceptor {
	if provider == nil {
		provider = api.GetTracerProvider()
	}
	t := tracing{provider.Tracer("github.com/troupe-go/troupe/manage/otel")}
	return intercept.Interceptor{Send: t.send, Handle: t.handle, Commit: t.commit}
}

var propagator = propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, propagation.Baggage{})

// maxBaggage keeps a client's baggage from making a send fail. URL encoding may triple it.
const maxBaggage = intercept.MaxMetadata / 4

// resumedKey marks a run's restored context. Its messages carry the trace of the run's start, without spans of their own.
type resumedKey struct{}

type tracing struct{ tracer trace.Tracer }

func (t tracing) send(ctx context.Context, m intercept.Message) func(error) {
	call, kind := observe.CallOf(ctx), trace.SpanKindProducer
	if call != nil {
		kind = trace.SpanKindClient
	}
	ctx, done := t.start(ctx, "send", m, trace.WithSpanKind(kind))
	propagator.Inject(ctx, propagation.MapCarrier(m.Metadata))
	if len(m.Metadata["baggage"]) > maxBaggage {
		delete(m.Metadata, "baggage")
		trace.SpanFromContext(ctx).AddEvent("baggage over 4 KiB dropped")
	}
	if call == nil || done == nil {
		return done
	}
	return func(refusal error) {
		if refusal != nil {
			done(refusal)
		} else {
			call.Defer(done)
		}
	}
}

func (t tracing) handle(ctx context.Context, m intercept.Message) (context.Context, func(error)) {
	ctx = propagator.Extract(ctx, propagation.MapCarrier(m.Metadata))
	if m.Name == observe.Resume {
		return context.WithValue(ctx, resumedKey{}, true), nil
	}
	options := []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindConsumer)}
	if m.Durable && m.Metadata[observe.SameTrace] == "" {
		options = append(options, trace.WithNewRoot(), trace.WithLinks(trace.LinkFromContext(ctx)))
	}
	return t.start(ctx, "process", m, options...)
}

func (t tracing) commit(ctx context.Context, m intercept.Message) func(error) {
	_, done := t.start(ctx, "commit", m)
	return done
}

func (t tracing) start(ctx context.Context, operation string, m intercept.Message, options ...trace.SpanStartOption) (context.Context, func(error)) {
	if !trace.SpanContextFromContext(ctx).IsValid() || ctx.Value(resumedKey{}) != nil {
		return ctx, nil
	}
	if operation != "commit" { // which is not a messaging operation type
		options = append(options, trace.WithAttributes(attribute.String("messaging.operation.type", operation)))
	}
	if strings.HasPrefix(m.Type, "workflow.") && outcomes.StepName(m.Name) != m.Name {
		options = append(options, trace.WithAttributes(stepAttributes(m.Name)...))
		m.Name = outcomes.StepName(m.Name)
	}
	ctx, span := t.tracer.Start(ctx, operation+" "+m.Type+"/"+text(m.Name), append(options, trace.WithAttributes(
		attribute.String("messaging.system", "troupe"),
		attribute.String("messaging.operation.name", operation),
		attribute.String("messaging.destination.name", m.Type),
		attribute.String("troupe.entity.id", text(m.ID)),
		attribute.Bool("troupe.durable", m.Durable),
	))...)
	return ctx, func(err error) {
		if err != nil {
			span.SetStatus(codes.Error, text(err.Error()))
			span.SetAttributes(attribute.String("error.type", text(errorType(err))))
		}
		span.End()
	}
}

// stepAttributes returns what the name of a step's span leaves out. The item is that of the innermost workflow.Each.
func stepAttributes(name string) []attribute.KeyValue {
	all := []attribute.KeyValue{attribute.String("troupe.step.name", text(name))}
	for _, part := range slices.Backward(strings.Split(name, "/")) {
		if item, err := strconv.Atoi(part); err == nil {
			return append(all, attribute.Int("troupe.step.item", item))
		}
	}
	return all
}

// errorType names the class of err. It never uses the text, which may contain IDs.
func errorType(err error) string {
	var named interface{ ErrorType() string }
	switch {
	case errors.As(err, &named) && named.ErrorType() != "":
		return named.ErrorType()
	case errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	case errors.Is(err, context.Canceled):
		return "canceled"
	}
	return fmt.Sprintf("%T", errtree.FirstLeaf(err))
}

// text shortens s and makes it valid UTF-8. One invalid string would fail a whole OTLP export.
func text(s string) string { return strings.ToValidUTF8(fmt.Sprintf("%.256s", s), "\uFFFD") }
