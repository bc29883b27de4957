//go:build full || acceptance

package e2e

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/browsertest"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

func TestChangingALimitInChromium(t *testing.T) {
	t.Parallel()
	p, model := browsertest.Open(t), entity.NewLimit("model", entity.PerKey(2))
	ask := workflow.New("ask", func(w workflow.Ctx, _ int) (int, error) {
		return workflow.Step(w, "call", func(context.Context) (int, error) { return 0, nil }, model.For(markup))
	})
	var ctx context.Context
	c := troupetest.New(t, 1, func(n *troupe.Node) (_ http.Handler, err error) {
		ctx, err = entity.Join(t.Context(), n, entity.Sharding{Shards: 2}, model, ask)
		p.Check(err)
		return manage.Handler(n, manage.Options{Token: pageToken, OpenReads: true})
	}, func(_ int, c *troupe.Config) { c.Store = store.NewMemory() })
	server := httptest.NewServer(c.App(0))
	defer server.Close()
	defer p.Offline.Store(true)
	choose := func(action, field, value, outcome string) {
		p.Click("#limits", action)
		p.Fill(field, value)
		p.Screenshot("limit-" + action)
		p.Confirm(action, outcome)
	}

	p.Do(chromedp.Navigate(server.URL + "/ui/#/work"))
	p.Unlock(pageToken)
	choose("Set", "[name=total]", "50", "set Total(50) for the whole limit")
	choose("Pause", "[name=key]", markup, "paused key")
	p.Check(ask.From(ctx).Start(ctx, "a", 0))
	p.Click("#sections", "Overview")
	p.Await(`text(".heading .badge") == "1 problem" && text("#timeline").includes("Operator: pause limit model")`)
	p.Click("#problems", "has been paused")
	p.Await(`/PerKey\(2\) Total\(50\)\s+0\s+1\s+.*paused: 1/.test(text("#limits"))`)
	p.Click("#limits", "Reset")
	p.Await(`text("#fields").includes(%q)`, "Key "+markup)
	p.Confirm("Reset", "reset the numbers")
	choose("Resume", "[name=key]", markup, "resumed key")
	p.Await(`/PerKey\(2\)\s+0\s+0\s+none/.test(text("#limits"))`)
}
