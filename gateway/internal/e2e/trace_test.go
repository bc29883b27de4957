package e2e

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/manage/otel"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

func TestACallContinuesTheClientsTrace(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	provider := sdk.NewTracerProvider(sdk.WithSpanProcessor(spans))
	synctest.Test(t, func(t *testing.T) {
		api := troupetest.New(t, 1, func(n *troupe.Node) (*gateway.API, error) {
			wallets, err := Wallets.Join(n)
			api := gateway.New(gateway.AllowAll)
			gateway.Post(api, "/wallets/{id}/add", wallets, Add)
			return api, err
		}, func(_ int, c *troupe.Config) {
			c.Store, c.Interceptors = store.NewMemory(), append(c.Interceptors, otel.Interceptor(provider))
		}).App(0)
		const trace = "0af7651916cd43dd8448eb211c80319c"
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/wallets/a/add", strings.NewReader(`{"cents":1}`))
		r.Header.Set("Traceparent", "00-"+trace+"-b7ad6b7169203331-01")
		api.ServeHTTP(w, r)
		if w.Code != http.StatusOK {
			t.Fatalf("status %d: %s", w.Code, w.Body)
		}
		synctest.Wait()
		if !slices.ContainsFunc(spans.Ended(), func(span sdk.ReadOnlySpan) bool {
			return span.Name() == "process wallet/add" && span.SpanContext().TraceID().String() == trace
		}) {
			t.Errorf("none of %d spans is the method's, in the client's trace", len(spans.Ended()))
		}
	})
}
