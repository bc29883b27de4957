//go:build full || acceptance

package e2e

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/browsertest"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

func TestARunsPageShowsItsUndosInChromium(t *testing.T) {
	t.Parallel()
	p := browsertest.Open(t)
	pay := workflow.New("pay", func(w workflow.Ctx, _ int) (int, error) {
		for _, name := range []string{"reserve", "charge"} {
			takes := map[string]time.Duration{"reserve": time.Hour}[name]
			w.Undo(name, func(w workflow.Ctx) error { return workflow.Sleep(w, "undo "+name, takes) })
			if _, err := workflow.Step(w, name, func(context.Context) (int, error) { return 0, nil }); err != nil {
				return 0, err
			}
		}
		return 0, entity.Error("no carrier")
	}, workflow.StrictReplay())
	var ctx context.Context
	c := troupetest.New(t, 1, func(n *troupe.Node) (_ http.Handler, err error) {
		ctx, err = entity.Join(t.Context(), n, entity.Sharding{Shards: 2}, pay)
		p.Check(err)
		return manage.Handler(n, manage.Options{Token: pageToken})
	}, func(_ int, c *troupe.Config) { c.Store = store.NewMemory() })
	p.Check(pay.From(ctx).Start(ctx, "order", 0))
	server := httptest.NewServer(c.App(0))
	defer server.Close()
	defer p.Offline.Store(true)

	p.Do(chromedp.Navigate(server.URL + "/ui/"))
	p.Goto("workflow=pay&id=order")
	p.Await(`text(".steps .undo") == "Undo: runs if the function fails,Undo: done"`)
	p.Screenshot("undos")
}
