package e2e

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

func TestChangingALimitInChromium(t *testing.T) {
	t.Parallel()
	p, model := openBrowser(t), entity.NewLimit("model", entity.PerKey(2))
	ask := workflow.New("ask", func(w workflow.Ctx, _ int) (int, error) {
		return workflow.Step(w, "call", func(context.Context) (int, error) { return 0, nil }, model.For(markup))
	})
	var ctx context.Context
	c := troupetest.New(t, 1, func(n *troupe.Node) (_ http.Handler, err error) {
		ctx, err = entity.Join(t.Context(), n, entity.Sharding{Shards: 2}, model, ask)
		p.check(err)
		return manage.Handler(n, manage.Options{Token: pageToken})
	}, func(_ int, c *troupe.Config) { c.Store = store.NewMemory() })
	server := httptest.NewServer(c.App(0))
	defer server.Close()
	defer p.offline.Store(true)
	choose := func(action, field, value, outcome string) {
		p.await(`all("#operation").map(e => { e.value = %q; e.onchange() })`, action)
		p.fill(field, value)
		p.click("#dialog", action)
		p.await(`text("#outcome").includes(%q)`, outcome)
	}

	p.do(chromedp.Navigate(server.URL + "/ui/"))
	p.click("#limits", "Manage")
	p.fill("#token", pageToken)
	choose("Set", "[name=total]", "50", "set Total(50) for the whole limit")
	p.screenshot("limit-set")
	choose("Pause", "#limit-key", markup, "paused key")
	choose("Show", "#token", pageToken, "Key "+markup+": PerKey(2), paused for")
	p.do(chromedp.KeyEvent(kb.Escape))
	p.check(ask.From(ctx).Start(ctx, "a", 0))
	p.await(`/PerKey\(2\) Total\(50\)\s+0\s+1\s+.*paused: 1/.test(text("#limits"))`)
	p.screenshot("limit-paused")
	p.click("#limits", "Manage")
	choose("Reset", "#limit-key", "", "reset the numbers")
	choose("Resume", "#limit-key", markup, "resumed key")
	p.await(`/PerKey\(2\)\s+0\s+0\s+none/.test(text("#limits"))`)
}
