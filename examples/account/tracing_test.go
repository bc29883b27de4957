package main

import (
	"encoding/hex"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

// collect starts an OTLP receiver and points the standard variables at it.
func collect(t *testing.T) <-chan *otlp.Span {
	spans := make(chan *otlp.Span, 100)
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var export otlp.TracesData // has the layout of ExportTraceServiceRequest
		if body, _ := io.ReadAll(r.Body); proto.Unmarshal(body, &export) != nil || r.URL.Path != "/v1/traces" {
			t.Errorf("bad export to %s", r.URL)
		}
		for _, resource := range export.GetResourceSpans() {
			if !strings.Contains(resource.GetResource().String(), `"bank"`) {
				t.Errorf("OTEL_SERVICE_NAME is missing from %v", resource.GetResource())
			}
			for _, scope := range resource.GetScopeSpans() {
				for _, span := range scope.GetSpans() {
					spans <- span
				}
			}
		}
	}))
	t.Cleanup(collector.Close)
	for _, name := range []string{"SDK_DISABLED", "TRACES_EXPORTER", "EXPORTER_OTLP_TRACES_ENDPOINT", "EXPORTER_OTLP_PROTOCOL"} {
		t.Setenv("OTEL_"+name, "")
	}
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", collector.URL)
	t.Setenv("OTEL_SERVICE_NAME", "bank")
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "10")
	return spans
}

func TestTraceOfATransfer(t *testing.T) {
	const traceID, clientSpan = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"
	exported, db := collect(t), store.NewMemory()
	var edge tracing
	join := func(n *troupe.Node) (*entity.Client[Account], error) {
		return accounts.Join(n, entity.Sharding{Role: "host"})
	}
	c := troupetest.New(t, 2, join, func(i int, c *troupe.Config) {
		var err error
		if edge, err = startTracing(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(edge.stop)
		c.Store, c.Roles = db, []string{"host", "edge"}[i:]
	})
	if _, err := deposit(t.Context(), c.App(1), "a", 5); err != nil { // outside a trace: no spans
		t.Fatal(err)
	}
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/accounts/a/transfer", strings.NewReader(`{"to":"b","amount":2}`))
	r.Header.Set("Traceparent", "00-"+traceID+"-"+clientSpan+"-01")
	edge.wrap(routes(c.App(1))).ServeHTTP(httptest.NewRecorder(), r)

	spans, names := map[string]*otlp.Span{}, map[string]string{clientSpan: "client"}
	for len(spans) < 7 {
		select {
		case s := <-exported:
			if s.GetKind() == otlp.Span_SPAN_KIND_SERVER {
				s.Name = "HTTP"
			}
			spans[s.GetName()], names[hex.EncodeToString(s.GetSpanId())] = s, s.GetName()
		case <-time.After(time.Minute):
			t.Fatalf("only these spans were exported: %v", names)
		}
	}
	for name, want := range map[string]string{
		"HTTP": "client", "send account/transfer": "HTTP", "process account/transfer": "send account/transfer",
		"commit account/transfer": "process account/transfer", "send account/credit": "process account/transfer",
		"process account/credit": "new trace, link to send account/credit", "commit account/credit": "new trace, process account/credit",
	} {
		got := names[hex.EncodeToString(spans[name].GetParentSpanId())]
		if hex.EncodeToString(spans[name].GetTraceId()) != traceID {
			got = "new trace, " + got
		}
		for _, link := range spans[name].GetLinks() {
			got += "link to " + names[hex.EncodeToString(link.GetSpanId())]
		}
		if got != want {
			t.Errorf("%s follows %q, want %q", name, got, want)
		}
	}
}
