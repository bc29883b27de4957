package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/propagation"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
)

var (
	tracer = otel.Tracer("pricing") // obtained before any node has started, as programs do
	quotes = entity.InMemory[int]("quote")
	// quote returns the tenant of its baggage, and the header that an outgoing request would carry.
	quote = entity.Method(quotes, "quote", func(_ *int, c entity.Ctx, _ entity.None) (string, error) {
		ctx, span := tracer.Start(c, "own span")
		defer span.End()
		outgoing := propagation.MapCarrier{}
		otel.GetTextMapPropagator().Inject(ctx, outgoing)
		return fmt.Sprintf("tenant=%s %.35s", baggage.FromContext(c).Member("tenant").Value(), outgoing["traceparent"]), nil
	})
)

// A transcript collects text from several goroutines.
type transcript struct {
	collector.UnimplementedTraceServiceServer
	mu   sync.Mutex
	text strings.Builder
}

func (r *transcript) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.Write(p)
}

func (r *transcript) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.String()
}

func (r *transcript) Export(_ context.Context, request *collector.ExportTraceServiceRequest) (*collector.ExportTraceServiceResponse, error) {
	fmt.Fprint(r, "grpc ", request)
	return new(collector.ExportTraceServiceResponse), nil
}

func (r *transcript) ServeHTTP(_ http.ResponseWriter, request *http.Request) {
	body, _ := io.ReadAll(request.Body) // a part fails the test
	fmt.Fprintf(r, "%s %s", request.Header.Get("Content-Type"), body)
}

// quoteOnce runs a node for one request with the given headers, and returns the method's result.
func quoteOnce(t *testing.T, log io.Writer, header http.Header) (result string) {
	const brisk = 10 * time.Millisecond
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	var client sync.WaitGroup
	config := app.Config{Node: troupe.Config{
		Log:   slog.New(slog.NewTextHandler(log, nil)),
		Times: troupe.Times{InitialDelay: brisk, Gossip: brisk, LeaderActions: brisk},
	}}
	err := app.Run(ctx, config, func(ctx context.Context, n *app.Node) (http.Handler, error) {
		joined, err := quotes.Join(n.Node)
		client.Go(func() {
			defer stop()
			r, _ := http.NewRequestWithContext(ctx, http.MethodGet, n.URL, nil) // the URL is valid
			r.Header = header
			response, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Error(err)
				return
			}
			defer response.Body.Close()
			body, _ := io.ReadAll(response.Body) // a part fails the test
			result = string(body)
		})
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			text, err := quote(r.Context(), joined, "a", entity.None{})
			fmt.Fprint(w, text, " ", err)
		}), err
	})
	stop()
	client.Wait()
	if err != nil {
		t.Error(err)
	}
	return result
}

func TestTheStandardVariablesOfOpenTelemetry(t *testing.T) {
	const (
		trace    = "0af7651916cd43dd8448eb211c80319c"
		b3Trace  = "80f198ee56343ba864fe8b2a57d3eff7"
		passedOn = "tenant=acme 00-" + trace + " <nil>"
		protobuf = "application/x-protobuf"
	)
	header := http.Header{"Traceparent": {"00-" + trace + "-b7ad6b7169203331-01"}, "Baggage": {"tenant=acme"}, "B3": {b3Trace + "-e457b5a2e4d86bd1-1"}}
	for _, tt := range []struct{ variables, exported, result, warning string }{
		{"EXPORTER_OTLP_ENDPOINT=$http", protobuf, passedOn, ""},
		{"EXPORTER_OTLP_ENDPOINT=http://$grpc EXPORTER_OTLP_PROTOCOL=grpc", "grpc", passedOn, ""},
		{"EXPORTER_OTLP_ENDPOINT=$grpc EXPORTER_OTLP_INSECURE=true EXPORTER_OTLP_PROTOCOL=http/json EXPORTER_OTLP_TRACES_PROTOCOL=GRPC", "grpc", passedOn, ""},
		{"EXPORTER_OTLP_ENDPOINT=$http EXPORTER_OTLP_PROTOCOL=http/json TRACES_EXPORTER=zipkin,OTLP", "application/json", passedOn, "zipkin"},
		{"EXPORTER_OTLP_ENDPOINT=$http EXPORTER_OTLP_PROTOCOL=thrift RESOURCE_ATTRIBUTES=broken", protobuf, passedOn, "thrift"},
		{"EXPORTER_OTLP_ENDPOINT=$http PROPAGATORS=b3,xray", protobuf, "tenant= 00-" + b3Trace + " <nil>", "xray"},
		{"EXPORTER_OTLP_ENDPOINT=$http SDK_DISABLED=TRUE", "", passedOn, ""},
		{"EXPORTER_OTLP_ENDPOINT=$http TRACES_EXPORTER=none", "", passedOn, ""},
		{"EXPORTER_OTLP_ENDPOINT=$http TRACES_SAMPLER=always_off", "", passedOn, ""},
	} {
		t.Run(tt.variables, func(t *testing.T) {
			var exported, log transcript
			overHTTP, overGRPC := httptest.NewServer(&exported), grpc.NewServer()
			defer overHTTP.Close()
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			collector.RegisterTraceServiceServer(overGRPC, &exported)
			go func() { _ = overGRPC.Serve(listener) }() // until Stop
			defer overGRPC.Stop()
			for pair := range strings.FieldsSeq(strings.NewReplacer("$http", overHTTP.URL, "$grpc", listener.Addr().String()).Replace(tt.variables)) {
				name, value, _ := strings.Cut(pair, "=")
				t.Setenv("OTEL_"+name, value)
			}

			if got := quoteOnce(t, &log, header); got != tt.result {
				t.Errorf("the method has %q, want %q", got, tt.result)
			}
			if got := exported.String(); !strings.HasPrefix(got, tt.exported) || strings.Contains(got, "own span") != (tt.exported != "") {
				t.Errorf("exported %.200q; want the method's span as %q", got, tt.exported)
			}
			if got := log.String(); !strings.Contains(got, tt.warning) || strings.Contains(got, "is ignored") != (tt.warning != "") {
				t.Errorf("want a warning about %q in:\n%s", tt.warning, got)
			}
		})
	}
}
