//go:build full || acceptance

package e2e

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/browsertest"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/troupetest"
)

func TestATimeoutIsExplainedInChromium(t *testing.T) {
	t.Parallel()
	p := browsertest.Open(t)
	p.Offline.Store(true)
	c := troupetest.New(t, 1, func(n *troupe.Node) (http.Handler, error) {
		_, err := entity.InMemory[int]("note").Join(n, entity.Sharding{Shards: 2})
		p.Check(err)
		return manage.Handler(n, manage.Options{})
	})
	mux := http.NewServeMux()
	mux.Handle("/", c.App(0))
	mux.HandleFunc("/why", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	server := httptest.NewServer(mux)
	defer server.Close()

	p.Do(chromedp.Navigate(server.URL + "/ui/#type=note&id=a"))
	p.Await(`text("#why .bad") == "The node did not answer within 10 s."`)
	p.Screenshot("timeout")
}
