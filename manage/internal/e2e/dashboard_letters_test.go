package e2e

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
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

func TestRecoveryFromABadDayInChromium(t *testing.T) {
	t.Parallel()
	p, keys, typ := openBrowser(t), make(chan string, 2), entity.Stored[string]("note")
	var mended atomic.Bool
	write := entity.Method(typ, "write", func(s *string, c entity.Ctx, text string) (bool, error) {
		*s += text
		if c.ID() == "stuck" {
			return false, entity.ErrTemporary
		} else if !mended.Load() {
			return false, entity.Error(markup)
		}
		return true, nil
	})
	pay := workflow.New("pay", func(w workflow.Ctx, _ int) (int, error) {
		if w.ID() == "caller" {
			_, err := workflow.Call(w, "write", write, "stuck", "")
			return 0, err
		}
		defer w.OnFailure("void", func(workflow.Ctx) error { return nil })
		return workflow.Step(w, "charge", func(ctx context.Context) (int, error) {
			keys <- entity.TaskKey(ctx)
			return 0, errors.New("no answer")
		}, entity.Attempts(1))
	})
	var ctx context.Context
	c := troupetest.New(t, 1, func(n *troupe.Node) (_ http.Handler, err error) {
		ctx, err = entity.Join(t.Context(), n, entity.Sharding{Shards: 2}, typ, pay)
		p.check(err)
		return manage.Handler(n, manage.Options{Token: pageToken})
	}, func(_ int, c *troupe.Config) { c.Store = store.NewMemory() })
	for _, text := range []string{"1", "2", "3"} {
		p.check(write.SendDurable(ctx, typ.From(ctx), "a&b", text))
	}
	succeed(t, pay.From(ctx).Start(ctx, "caller", 0), pay.From(ctx).Start(ctx, "order", 0))
	server := httptest.NewServer(c.App(0))
	defer server.Close()
	defer p.offline.Store(true)

	p.do(chromedp.Navigate(server.URL + "/ui/"))
	p.await(`all("#letters td button").length == 3`)
	mended.Store(true)
	checkManyLetters(p)
	checkSetAside(p, server.URL)
	checkKeyInDoubt(p)
	if first := <-keys; first == <-keys {
		t.Error("the charge has kept its key")
	}
}

func checkManyLetters(p *page) {
	choose := func(action, outcome string) {
		p.await(`all("#operation").map(e => { e.value = %q; e.onchange() })`, action)
		p.click("#dialog", action)
		p.await(`text("#outcome").includes(%q)`, outcome)
	}
	p.click("#letters", "many")
	p.fill("#token", pageToken)
	p.fill("#letter-id", "a&b")
	choose("Discard", "Make a dry run")
	choose("Dry run", "Matching: 3.")
	p.screenshot("many-letters")
	choose("Retry", "3 done")
	p.do(chromedp.KeyEvent(kb.Escape))
	p.await(`text("#letters").includes("No dead letters")`)
	p.fill("#type", "note")
	p.enter("#id", "a&b")
	p.enter("#entity-token", pageToken)
	p.await(`text("#state pre") == '"123"'`)
}

func checkSetAside(p *page, url string) {
	p.await(`fetch(%q).then(r => r.text()).then(t => window.why = t) && window.why?.includes("set-aside note")`, url+"/why?type=workflow.pay&id=caller")
	p.enter("#id", "stuck")
	p.click("#entity", "Set aside")
	p.click("#dialog", "Set aside")
	p.await(`text("#outcome").includes("is set aside")`)
	p.screenshot("set-aside")
	p.do(chromedp.KeyEvent(kb.Escape))
}

func checkKeyInDoubt(p *page) {
	p.await(`location.hash = "workflow=pay&id=order"`)
	p.click("#run", "Restart")
	p.fill("#change-token", pageToken)
	p.click("#change", "Dry run")
	p.await(`text("#change-keys").includes("step charge is unknown") && all("#change-confirm")[0].disabled`)
	p.fill("#change-keys select", "new")
	p.screenshot("key-in-doubt")
	p.click("#change", "Restart")
	p.await(`text("#change-outcome").includes("is restarted")`)
}
