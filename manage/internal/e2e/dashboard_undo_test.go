//go:build full || acceptance

package e2e

import (
	"context"
	"errors"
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
	paid := workflow.NewSignal[int]("charge-paid")
	pay := workflow.New("pay", func(w workflow.Ctx, settling time.Duration) (int, error) {
		for _, name := range []string{"reserve", "charge"} {
			takes := map[string]time.Duration{"reserve": settling}[name]
			w.Undo(name, func(w workflow.Ctx) error {
				if _, err := workflow.Step(w, "undo "+name, func(context.Context) (int, error) { return 0, nil }); err != nil {
					return err
				}
				return workflow.Sleep(w, "settle "+name, takes)
			})
			if _, err := workflow.Step(w, name, func(context.Context) (int, error) { return 0, nil }); err != nil {
				return 0, err
			}
		}
		w.OnFailure("apologize", func(w workflow.Ctx) error { return workflow.Sleep(w, "apology", 0) })
		_, err := paid.Wait(w, "webhook", time.Hour)
		return 0, errors.Join(err, entity.Error("no carrier"))
	})
	var ctx context.Context
	c := troupetest.New(t, 1, func(n *troupe.Node) (_ http.Handler, err error) {
		ctx, err = entity.Join(t.Context(), n, entity.Sharding{Shards: 2}, pay)
		p.Check(err)
		return manage.Handler(n, manage.Options{Token: pageToken, OpenReads: true})
	}, func(_ int, c *troupe.Config) { c.Store = store.NewMemory() })
	p.Check(paid.SendOrStart(ctx, pay.From(ctx), "order", time.Hour, 1))
	p.Check(paid.SendOrStart(ctx, pay.From(ctx), "ended", time.Duration(0), 1))
	server := httptest.NewServer(c.App(0))
	defer server.Close()
	defer p.Offline.Store(true)

	p.Do(chromedp.Navigate(server.URL + "/ui/"))
	p.Goto("workflow=pay&id=order")
	p.Await(`text(".steps .undo") == "Undo: owed, and the run is compensating,Undo: done"`)
	p.Await(`text(".steps .name button") == "reserve,undo reserve,settle reserve,charge,undo charge,settle charge,webhook,apology,apologize"`)
	p.Await(`text(".steps .undoing .target") == "Undoes reserve,Undoes reserve,Undoes charge,Undoes charge"`)
	p.InBothLayouts("undos")

	p.Check(pay.From(ctx).Terminate(ctx, "order", ""))
	p.Await(`/Undo,reserve,[0-9a-f]{32}/.test(text("#owed td"))`)
	p.InBothLayouts("owed")

	p.Unlock(pageToken)
	p.Goto("workflow=pay&id=ended")
	p.Await(`text(".heading .badge") == "failed"`)
	p.Click(".heading", "^Restart")
	p.Await(`text("#outcome").includes("get the same values again: webhook")`)
	p.Screenshot("signals-put-back")
}
