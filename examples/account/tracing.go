package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/manage/otel"
)

// tracing exports a node's spans. The zero value exports nothing.
type tracing struct{ provider *sdk.TracerProvider }

// tracingWanted reports whether the standard variables name an exporter or an endpoint.
func tracingWanted() (bool, error) {
	otlp := func(name string) string {
		return cmp.Or(os.Getenv("OTEL_EXPORTER_OTLP_TRACES_"+name), os.Getenv("OTEL_EXPORTER_OTLP_"+name))
	}
	switch exporter := strings.ToLower(os.Getenv("OTEL_TRACES_EXPORTER")); {
	case strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true"), exporter == "none", exporter+otlp("ENDPOINT") == "":
		return false, nil
	case exporter != "" && exporter != "otlp":
		return false, fmt.Errorf("OTEL_TRACES_EXPORTER is %q: use otlp or none", exporter)
	case cmp.Or(otlp("PROTOCOL"), "http/protobuf") != "http/protobuf":
		return false, fmt.Errorf("OTEL_EXPORTER_OTLP_PROTOCOL is %q: use http/protobuf, usually on port 4318", otlp("PROTOCOL"))
	}
	return true, nil
}

// startTracing adds the interceptor to a node's configuration. The SDK reads the other OTEL_*
// variables itself.
func startTracing(ctx context.Context, node *troupe.Config) (t tracing, err error) {
	if wanted, err := tracingWanted(); !wanted {
		return t, err
	}
	service, err := resource.New(ctx, resource.WithTelemetrySDK(),
		resource.WithAttributes(attribute.String("service.name", "account"), attribute.String("service.instance.id", node.Listen)),
		resource.WithFromEnv())
	if err != nil {
		return t, fmt.Errorf("OTEL_RESOURCE_ATTRIBUTES: %w", err)
	}
	exporter, err := otlptracehttp.New(ctx)
	if err != nil {
		return t, err
	}
	t.provider = sdk.NewTracerProvider(sdk.WithBatcher(exporter), sdk.WithResource(service))
	node.Interceptors = append(node.Interceptors, otel.Interceptor(t.provider))
	return t, nil
}

func (t tracing) wrap(h http.Handler) http.Handler {
	if t.provider == nil {
		return h
	}
	return otelhttp.NewHandler(h, "account", otelhttp.WithTracerProvider(t.provider), otelhttp.WithPropagators(propagation.TraceContext{}))
}

// stop exports the remaining spans. A collector that is down does not fail the shutdown.
func (t tracing) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if t.provider != nil && t.provider.Shutdown(ctx) != nil {
		fmt.Fprintln(os.Stderr, "account: the last spans were not exported")
	}
}
