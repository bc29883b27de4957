package otel

import (
	"context"
	"log/slog"
	"reflect"
	"slices"
	"sync/atomic"

	"go.opentelemetry.io/otel/trace"

	"github.com/troupe-go/troupe/internal/operations/exporters"
)

func init() { exporters.WithTraceIDs = withTraceIDs }

func withTraceIDs(log *slog.Logger) *slog.Logger {
	use := new(spanUse)
	switch log.Handler().(type) {
	case traceHandler:
		return log
	case *slog.TextHandler, *slog.JSONHandler:
		use.known.Store(true)
	}
	return slog.New(traceHandler{log.Handler(), log.Handler().WithAttrs, use})
}

// A spanUse says whether a program's handler reads the span itself, and so adds the IDs that it wants. Only handling a
// line can show that.
type spanUse struct{ known, reads atomic.Bool }

// A watchedContext notes that a handler has asked for the span.
type watchedContext struct {
	context.Context
	use *spanUse
}

func (c watchedContext) Value(key any) any {
	if key != nil && reflect.TypeOf(key).PkgPath() == reflect.TypeFor[trace.SpanContext]().PkgPath() {
		c.use.reads.Store(true)
	}
	return c.Context.Value(key)
}

// A traceHandler adds trace_id and span_id to the lines that are logged with a span's context, unless the program does.
type traceHandler struct {
	slog.Handler
	// withIDs returns Handler with attributes outside all its groups, which is where OpenTelemetry expects the IDs.
	withIDs func([]slog.Attr) slog.Handler
	use     *spanUse
}

func isTraceID(a slog.Attr) bool { return a.Key == "trace_id" }

func (h traceHandler) Handle(ctx context.Context, r slog.Record) error {
	span, next := trace.SpanContextFromContext(ctx), h.Handler
	lacksIDs := span.IsValid() && h.use.known.Load() && !h.use.reads.Load()
	for a := range r.Attrs {
		lacksIDs = lacksIDs && !isTraceID(a)
	}
	if lacksIDs {
		next = h.withIDs([]slog.Attr{slog.String("trace_id", span.TraceID().String()), slog.String("span_id", span.SpanID().String())})
	}
	defer h.use.known.Store(true)
	return next.Handle(watchedContext{ctx, h.use}, r)
}

func (h traceHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	if slices.ContainsFunc(attrs, isTraceID) {
		return h.Handler.WithAttrs(attrs)
	}
	return traceHandler{h.Handler.WithAttrs(attrs), func(ids []slog.Attr) slog.Handler { return h.withIDs(ids).WithAttrs(attrs) }, h.use}
}

func (h traceHandler) WithGroup(name string) slog.Handler {
	return traceHandler{h.Handler.WithGroup(name), func(ids []slog.Attr) slog.Handler { return h.withIDs(ids).WithGroup(name) }, h.use}
}
