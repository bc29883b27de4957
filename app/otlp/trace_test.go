//go:build full || acceptance

package otlp_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel/baggage"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/app"
	_ "github.com/troupe-go/troupe/app/otlp"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/workflow"
)

const (
	traceID = "0af7651916cd43dd8448eb211c80319c"
	turns   = 120
)

var (
	rooms   = entity.Stored[int]("room")
	reserve = entity.Method(rooms, "reserve", func(n *int, c entity.Ctx, takes time.Duration) (int, error) {
		c.Log().WithGroup("room").InfoContext(c, "reserving", "tenant", baggage.FromContext(c).Member("tenant").Value())
		time.Sleep(takes)
		*n++
		return *n, nil
	})
	night = workflow.New("night", func(w workflow.Ctx, _ int) (int, error) { return workflow.Call(w, "reserve", reserve, w.ID(), 0) })
	trip  = workflow.New("trip", func(w workflow.Ctx, guests int) (int, error) {
		w.Log().Info("planning")
		_, called := workflow.Call(w, "first", reserve, "a", 0)
		_, child := workflow.Child(w, "second", night, "b", 0)
		_, mailed := workflow.Each(w, "guests", make([]int, guests), 5, func(w workflow.Ctx, _ int) (int, error) {
			return workflow.Step(w, "mail", func(context.Context) (int, error) { return 0, nil })
		})
		_, _ = workflow.Step(w, "insure", func(context.Context) (int, error) { return 0, errors.New("no cover") }, entity.Attempts(1))
		return 0, errors.Join(called, child, mailed)
	})
	stay = workflow.New("stay", func(w workflow.Ctx, left int) (int, error) {
		if _, err := workflow.Call(w, "reserve", reserve, "a", 0); err != nil || left == 0 {
			return 0, err
		}
		return 0, workflow.Continue(w, left-1)
	})
)

// A receiver has the spans that it has decoded from OTLP, and the node's log.
type receiver struct {
	status int

	mu    sync.Mutex
	spans map[string][]*otlp.Span // by name
	log   bytes.Buffer
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	var export otlp.TracesData // has the layout of ExportTraceServiceRequest
	body, _ := io.ReadAll(request.Body)
	_ = proto.Unmarshal(body, &export) // the test misses its spans
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, resource := range export.GetResourceSpans() {
		for _, scope := range resource.GetScopeSpans() {
			for _, span := range scope.GetSpans() {
				r.spans[span.GetName()] = append(r.spans[span.GetName()], span)
			}
		}
	}
	w.WriteHeader(r.status)
}

func (r *receiver) Write(line []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.log.Write(line)
}

func (r *receiver) wantLog(t *testing.T, pattern string, times int) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if got := len(regexp.MustCompile(pattern).FindAll(r.log.Bytes(), -1)); got != times {
		t.Errorf("the log has %s %d times, want %d:\n%.4000s", pattern, got, times, &r.log)
	}
}

func (r *receiver) named(t *testing.T, name string, want int) []*otlp.Span {
	t.Helper()
	if got := len(r.spans[name]); got != want {
		t.Fatalf("%d spans are named %q, want %d", got, name, want)
	}
	return r.spans[name]
}

func attributeOf(s *otlp.Span, key string) (text string, number int64) {
	for _, a := range s.GetAttributes() {
		if a.GetKey() == key {
			return a.GetValue().GetStringValue(), a.GetValue().GetIntValue()
		}
	}
	return "", 0
}

func traceOf(s interface{ GetTraceId() []byte }) string { return fmt.Sprintf("%x", s.GetTraceId()) }

func routes(ctx context.Context) http.Handler {
	api, mux := gateway.New(gateway.AllowAll), http.NewServeMux()
	api.Timeout = time.Minute
	gateway.Post(api, "/rooms/{id}", rooms.From(ctx), reserve)
	gateway.Post(api, "/hurried/{id}", rooms.From(ctx).WithTimeout(100*time.Millisecond), reserve)
	for path, runs := range map[string]*workflow.Runs[int, int]{"/trips/{id}": trip.From(ctx), "/stays/{id}": stay.From(ctx)} {
		gateway.Status(api, path, runs, func(workflow.Run, int) int { return 0 })
		gateway.Run(api, path, runs)
	}
	mux.Handle("/", api)
	mux.Handle("/v1/", http.StripPrefix("/v1", api))
	mux.Handle("POST /of/{tenant}/", http.StripPrefix("/of/acme", api))
	mux.HandleFunc("POST /own/{id}", func(http.ResponseWriter, *http.Request) {})
	inner := http.NewServeMux()
	inner.Handle("/rooms/", api)
	mux.Handle("/nested/", http.StripPrefix("/nested", inner))
	mux.Handle("/rest/{path...}", http.StripPrefix("/rest/v2", api))
	mux.HandleFunc("/other/", func(w http.ResponseWriter, r *http.Request) { // a router that sets no pattern
		r = r.Clone(r.Context())
		r.Pattern = ""
		http.StripPrefix("/other", api).ServeHTTP(w, r)
	})
	return mux
}

// serve runs a node for some traced requests, each of which is a path and a body. The collector answers with status.
func serve(t *testing.T, status int, requests ...string) *receiver {
	r := &receiver{status: status, spans: map[string][]*otlp.Span{}}
	collector := httptest.NewServer(r)
	defer collector.Close()
	t.Setenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", collector.URL)
	t.Setenv("OTEL_BSP_MAX_QUEUE_SIZE", "10000")
	const brisk = 10 * time.Millisecond
	config := app.Config{Node: troupe.Config{
		Store: store.NewMemory(), Log: slog.New(slog.NewTextHandler(r, nil)), Times: troupe.Times{InitialDelay: brisk, Gossip: brisk, LeaderActions: brisk},
	}}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	err := app.Run(ctx, config, func(ctx context.Context, n *app.Node) (http.Handler, error) {
		ctx, err := entity.Join(ctx, n.Node, n.Sharding, rooms, night, trip, stay)
		if err != nil {
			return nil, err
		}
		go func() {
			defer stop()
			for _, request := range requests {
				post(t, n.URL+request)
			}
		}()
		return routes(ctx), nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func post(t *testing.T, request string) {
	url, body, _ := strings.Cut(request, " ")
	r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body)) // the URL is valid
	r.Header = http.Header{"Traceparent": {"00-" + traceID + "-b7ad6b7169203331-01"}, "Tracestate": {"vendor=first"}, "Baggage": {"tenant=acme"}}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Error(err)
		return
	}
	response.Body.Close()
}

func TestARunIsOneTraceWithFewNames(t *testing.T) {
	r := serve(t, http.StatusOK, "/trips/a 50")
	for name, spans := range r.spans {
		for _, s := range spans {
			if traceOf(s) != traceID {
				t.Errorf("%s is in another trace", name)
			}
		}
	}
	for _, s := range r.named(t, "process room/reserve", 2) {
		r.wantLog(t, fmt.Sprintf(`reserving trace_id=%s span_id=%x .*room.tenant=acme`, traceID, s.GetSpanId()), 1)
	}
	r.wantLog(t, "planning trace_id="+traceID, 1)
	items := map[int64]bool{}
	for _, s := range r.named(t, "process workflow.trip/guests/*/mail", 50) {
		_, item := attributeOf(s, "troupe.step.item")
		items[item] = true
	}
	if len(items) != 50 || len(r.spans) > 25 {
		t.Errorf("%d items, %d names", len(items), len(r.spans))
	}
	failed := r.named(t, "process workflow.trip/insure", 1)[0]
	r.wantLog(t, fmt.Sprintf(`"step failed" trace_id=%s span_id=%x`, traceID, failed.GetSpanId()), 1)
}

func TestEachTurnBeginsALinkedTrace(t *testing.T) {
	r := serve(t, http.StatusOK, fmt.Sprint("/stays/a ", turns))
	next, calls := map[string]string{}, map[string]int{}
	for _, s := range r.named(t, "process workflow.stay/continue", turns) {
		next[traceOf(s.GetLinks()[0])] = traceOf(s)
	}
	for _, s := range r.spans["process room/reserve"] {
		calls[traceOf(s)]++
		if hasState := s.GetTraceState() != ""; hasState != (traceOf(s) == traceID) {
			t.Fatalf("the trace %s has the state %q", traceOf(s), s.GetTraceState())
		}
	}
	for turn, trace := 0, traceID; turn <= turns; turn, trace = turn+1, next[trace] {
		if calls[trace] != 1 {
			t.Fatalf("the trace %q of turn %d has %d calls", trace, turn, calls[trace])
		}
	}
	r.wantLog(t, "room.tenant=acme", turns+1)
}

func TestAClientSpanCoversTheWaitOfACall(t *testing.T) {
	r := serve(t, http.StatusOK, "/rooms/a 0", "/hurried/a 2000000000", "/hurried/a 0")
	for _, s := range r.named(t, "send room/reserve", 3)[1:] {
		took := time.Duration(s.GetEndTimeUnixNano() - s.GetStartTimeUnixNano())
		errorType, _ := attributeOf(s, "error.type")
		if s.GetKind() != otlp.Span_SPAN_KIND_CLIENT || s.GetStatus().GetCode() != otlp.Status_STATUS_CODE_ERROR || errorType != "timeout" || took < 50*time.Millisecond {
			t.Errorf("after %v: %v", took, s)
		}
	}
}

func TestTheRouteIsSetHoweverTheGatewayIsMounted(t *testing.T) {
	r := serve(t, http.StatusOK, "/rooms/a 0", "/v1/rooms/a%2Fb 0", "/of/acme/rooms/a 0", "/own/a 0")
	for _, want := range []string{"/rooms/{id}", "/v1/rooms/{id}", "/of/{tenant}/rooms/{id}", "/own/{id}"} {
		if got, _ := attributeOf(r.named(t, "POST "+want, 1)[0], "http.route"); got != want {
			t.Errorf("http.route is %q, want %q", got, want)
		}
	}
}

func TestTheRouteOmitsAPrefixThatNoPatternDescribes(t *testing.T) {
	r := serve(t, http.StatusOK, "/nested/rooms/a 0", "/rest/v2/rooms/a 0", "/other/rooms/a 0")
	for _, s := range r.named(t, "POST /rooms/{id}", 3) {
		if got, _ := attributeOf(s, "http.route"); got != "/rooms/{id}" {
			t.Errorf("http.route is %q", got)
		}
	}
}

func TestARefusedExportIsAWarning(t *testing.T) {
	serve(t, http.StatusUnauthorized, "/own/a 0").wantLog(t, `level=WARN msg="spans were not exported.*401`, 1)
}

func TestAnUnknownSamplerIsAWarning(t *testing.T) {
	t.Setenv("OTEL_TRACES_SAMPLER", "sometimes")
	t.Setenv("OTEL_TRACES_SAMPLER_ARG", "10%")
	r := serve(t, http.StatusOK, "/rooms/a 0")
	r.wantLog(t, `level=WARN .*OTEL_TRACES_SAMPLER has`, 1)
	r.wantLog(t, `level=WARN .*OTEL_TRACES_SAMPLER_ARG has`, 1)
}
