//go:build full || acceptance

package e2e

import (
	"context"
	"errors"
	"math"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/browsertest"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

func TestRepairsInChromium(t *testing.T) {
	t.Parallel()
	type wallet struct {
		Balance uint64
		Note    string
	}
	p, db, typ := browsertest.Open(t), store.NewMemory(), entity.Stored[wallet]("wallet", entity.Changes())
	fill := entity.Method(typ, "fill", func(s *wallet, _ entity.Ctx, note string) (bool, error) {
		*s = wallet{math.MaxUint64, note}
		return true, nil
	})
	pay := workflow.New("pay", func(workflow.Ctx, int) (int, error) { return 0, nil })
	c := troupetest.New(t, 1, func(n *troupe.Node) (http.Handler, error) {
		ctx, err := entity.Join(t.Context(), n, entity.Sharding{Shards: 2}, typ, pay)
		p.Check(err)
		failing := projection.AtLeastOnce(func(context.Context, []projection.Event) error { return errors.New(markup) }, nil)
		_, err = projection.Join(n, typ.From(ctx), projection.Config{Name: "report", Handler: failing})
		p.Check(errors.Join(err, fill.SendDurable(ctx, typ.From(ctx), "a&b", markup+"\u202e")))
		return manage.Handler(n, manage.Options{Token: pageToken, AllowRepairs: true, OpenReads: true})
	}, func(_ int, c *troupe.Config) { c.Store = db })
	server := httptest.NewServer(c.App(0))
	defer server.Close()
	defer p.Offline.Store(true)

	p.Do(chromedp.Navigate(server.URL + "/ui/#/work"))
	p.Unlock(pageToken)
	p.Click("#projections", "Skip")
	p.Await(`all("#fields input").map(e => e.value).join() == "a&b,1"`)
	p.Confirm("Skip", "Done")

	p.Find("wallet", "a&b")
	p.Click(".heading", "Repair")
	p.Await(`all("textarea").some(e => e.value.includes("\\u202e") && !e.value.includes("\u202e"))`)
	p.Await(`all("textarea").map(e => e.value = e.value.replace("551615", "551613"))`)
	p.Click("#dialog", "Preview")
	p.Await(`text("del") == "18446744073709551615" && text("ins") == "18446744073709551613"`)
	p.InBothLayouts("repair")
	p.Confirm("Repair", "is patched")
	p.Await(`text("#state pre").includes("18446744073709551613") && JSON.parse(text("#state pre")).Note.endsWith("\u202e")`)
	p.Click(".heading", "Erase")
	p.Confirm("Erase", "erased")
	p.Await(`text("#state").includes("was deleted")`)

	owner := driver.Ownership{Shard: driver.Shard{Cluster: c.Node(0).Name(), Type: "workflow.pay", ID: "damage"}, Epoch: driver.Epoch{Term: 1}}
	damage := driver.Write{Ownership: owner, Entity: "order", Events: []driver.Record{{Seq: 1, Name: "unknown"}}}
	succeed(t, db.Claim(t.Context(), owner), db.Commit(t.Context(), driver.Batch{Writer: "damage", Number: 1, Writes: []driver.Write{damage}}))
	p.Offline.Store(true) // the run's page gets an error
	p.Await(`location.hash = "workflow=pay&id=order"`)
	p.Click(".heading", "Delete")
	p.Confirm("Delete", "is deleted")
}
