package otlp

import (
	"context"
	"reflect"
	"slices"
	"sync"

	api "go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/embedded"
	"go.opentelemetry.io/otel/trace/noop"
)

// global becomes OpenTelemetry's global provider. A node's own provider cannot: a tracer in a
// package variable is bound to the first global provider for good, and a process may run several
// nodes, together or in turn.
var global = new(providers)

// providers passes each span to the provider of a running node.
type providers struct {
	embedded.TracerProvider
	mu      sync.RWMutex
	running []trace.TracerProvider
}

// isPlaceholder reports whether a global value of OpenTelemetry is still the one it starts with.
func isPlaceholder(value any) bool {
	t := reflect.TypeOf(value)
	return t != nil && t.Kind() == reflect.Pointer && t.Elem().PkgPath() == "go.opentelemetry.io/otel/internal/global"
}

func offerPropagator(p propagation.TextMapPropagator) {
	if isPlaceholder(api.GetTextMapPropagator()) {
		api.SetTextMapPropagator(p)
	}
}

// offer adds a node's provider, until withdraw is called.
func (g *providers) offer(p trace.TracerProvider) (withdraw func()) {
	if isPlaceholder(api.GetTracerProvider()) {
		api.SetTracerProvider(g)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running = append(g.running, p)
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.running = slices.DeleteFunc(g.running, func(other trace.TracerProvider) bool { return other == p })
	}
}

// of returns the provider of the context's span, or else that of the first node.
func (g *providers) of(ctx context.Context) trace.TracerProvider {
	parent := trace.SpanFromContext(ctx).TracerProvider()
	g.mu.RLock()
	defer g.mu.RUnlock()
	switch {
	case slices.Contains(g.running, parent):
		return parent
	case len(g.running) > 0:
		return g.running[0]
	}
	return noop.NewTracerProvider()
}

func (g *providers) Tracer(name string, options ...trace.TracerOption) trace.Tracer {
	return &tracer{providers: g, name: name, options: options}
}

type tracer struct {
	embedded.Tracer
	providers *providers
	name      string
	options   []trace.TracerOption
}

func (t *tracer) Start(ctx context.Context, name string, options ...trace.SpanStartOption) (context.Context, trace.Span) {
	return t.providers.of(ctx).Tracer(t.name, t.options...).Start(ctx, name, options...)
}
