package e2e

import (
	"context"
	"errors"
	"math"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

func TestRepairsInChromium(t *testing.T) {
	t.Parallel()
	type wallet struct {
		Balance uint64
		Note    string
	}
	p, db, typ := openBrowser(t), store.NewMemory(), entity.Stored[wallet]("wallet", entity.Changes())
	fill := entity.Method(typ, "fill", func(s *wallet, _ entity.Ctx, note string) (bool, error) {
		*s = wallet{math.MaxUint64, note}
		return true, nil
	})
	pay := workflow.New("pay", func(workflow.Ctx, int) (int, error) { return 0, nil })
	c := troupetest.New(t, 1, func(n *troupe.Node) (http.Handler, error) {
		ctx, err := entity.Join(t.Context(), n, entity.Sharding{Shards: 2}, typ, pay)
		p.check(err)
		failing := projection.AtLeastOnce(func(context.Context, []projection.Event) error { return errors.New(markup) }, nil)
		_, err = projection.Join(n, typ.From(ctx), projection.Config{Name: "report", Handler: failing})
		p.check(errors.Join(err, fill.SendDurable(ctx, typ.From(ctx), "a&b", markup)))
		return manage.Handler(n, manage.Options{Token: pageToken, AllowRepairs: true})
	}, func(_ int, c *troupe.Config) { c.Store = db })
	server := httptest.NewServer(c.App(0))
	defer server.Close()
	defer p.offline.Store(true)
	choose := func(action, outcome string) {
		p.await(`all("#operation").map(e => { e.value = %q; e.onchange() })`, action)
		p.click("#dialog", action)
		p.await(`text("#outcome").includes(%q)`, outcome)
	}

	p.do(chromedp.Navigate(server.URL + "/ui/"))
	p.await(`text("#projections").includes("event 1 of")`)
	p.click("#projections", "Manage")
	p.fill("#token", pageToken)
	p.await(`all("#operation").map(e => { e.value = "Skip"; e.onchange() })`)
	p.fill("#skip-entity", "a&b")
	p.fill("#skip-seq", "1")
	choose("Skip", "past the event")
	p.do(chromedp.KeyEvent(kb.Escape))

	p.fill("#type", "wallet")
	p.enter("#id", "a&b")
	p.enter("#entity-token", pageToken)
	p.click("#entity", "Repair")
	choose("Get", "choose Set")
	p.await(`all("#state-text").map(e => e.value = e.value.replace("551615", "551613"))`)
	choose("Set", "is replaced")
	p.await(`text("#state pre").includes("18446744073709551613")`)
	p.screenshot("repair")
	p.do(chromedp.KeyEvent(kb.Escape))
	p.click("#entity", "Repair")
	choose("Erase", "erased")
	p.await(`text("#state").includes("was deleted")`)
	p.do(chromedp.KeyEvent(kb.Escape))

	owner := store.Tenure{Shard: store.Shard{Cluster: c.Node(0).Name(), Type: "workflow.pay", ID: "damage"}, Epoch: store.Epoch{Term: 1}}
	damage := store.Write{Tenure: owner, Entity: "order", Events: []store.Record{{Seq: 1, Name: "unknown"}}}
	succeed(t, db.Claim(t.Context(), owner), db.Commit(t.Context(), store.Batch{Writer: "damage", Number: 1, Writes: []store.Write{damage}}))
	p.offline.Store(true) // the run's page gets an error
	p.await(`location.hash = "workflow=pay&id=order"`)
	p.click("#run", "Delete")
	p.fill("#change-token", pageToken)
	p.click("#change", "Delete")
	p.await(`text("#change-outcome").includes("is deleted")`)
}
