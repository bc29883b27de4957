//go:build full || acceptance

package otlp_test

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/trace"

	"github.com/troupe-go/troupe/internal/operations/exporters"
)

// An idHandler is a program's own handler that adds the trace's ID.
type idHandler struct{ slog.Handler }

func (h idHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return idHandler{h.Handler.WithAttrs(attrs)}
}

func (h idHandler) Handle(ctx context.Context, r slog.Record) error {
	if span := trace.SpanContextFromContext(ctx); span.IsValid() {
		r.AddAttrs(slog.String("trace_id", span.TraceID().String()))
	}
	return h.Handler.Handle(ctx, r)
}

func TestALineHasItsTraceIDOnce(t *testing.T) {
	ctx := trace.ContextWithSpanContext(t.Context(), trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{1}}))
	var out bytes.Buffer
	json := slog.NewJSONHandler(&out, nil)
	ofNode := func(h slog.Handler) *slog.Logger { return exporters.WithTraceIDs(slog.New(h)) }
	for name, write := range map[string]func(){
		"standard handler":          func() { ofNode(json).InfoContext(ctx, "paid") },
		"own handler":               func() { ofNode(idHandler{json}).InfoContext(ctx, "paid") },
		"own handler around app's":  func() { ofNode(idHandler{ofNode(json).Handler()}).InfoContext(ctx, "paid") },
		"attribute of the line":     func() { ofNode(json).InfoContext(ctx, "paid", "trace_id", "1") },
		"attribute of the logger":   func() { ofNode(json).With("trace_id", "1").InfoContext(ctx, "paid") },
		"own handler, a later line": func() { log := ofNode(idHandler{json}); log.Info("up"); log.With("a", 1).InfoContext(ctx, "paid") },
		"own handler without IDs":   func() { log := ofNode(struct{ slog.Handler }{json}); log.Info("up"); log.InfoContext(ctx, "paid") },
	} {
		out.Reset()
		write()
		if strings.Count(out.String(), "trace_id") != 1 {
			t.Errorf("%s: %s", name, &out)
		}
	}
}
