//go:build full || acceptance

package e2e

import (
	"fmt"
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
)

func TestAnIndexIsSearchedInChromium(t *testing.T) {
	t.Parallel()
	const secret = "0123456789abcdef"
	p := browsertest.Open(t)
	typ := entity.Stored[int]("office")
	open := entity.Method(typ, "open", func(floor *int, _ entity.Ctx, at int) (int, error) { *floor = at; return at, nil })
	byCity := entity.NewIndex(typ, "city", func(floor *int) ([]entity.IndexKey, string) {
		return []entity.IndexKey{{"New York", *floor}}, "<b>open</b>"
	})
	var offices *entity.Client[int]
	c := troupetest.New(t, 1, func(n *troupe.Node) (_ http.Handler, err error) {
		offices, err = typ.Join(n, entity.Sharding{Shards: 4})
		p.Check(err)
		return manage.Handler(n, manage.Options{Token: secret, OpenReads: true})
	}, func(_ int, c *troupe.Config) { c.Store = store.NewMemory() })
	for floor := 1; floor <= 23; floor++ {
		_, err := open(t.Context(), offices, fmt.Sprint("a&b ", floor), floor)
		p.Check(err)
	}
	for _, err := range byCity.Find(t.Context(), offices, entity.IndexQuery{}) {
		p.Check(err)
	}
	server := httptest.NewServer(c.App(0))
	defer server.Close()
	defer p.Offline.Store(true)

	p.Do(chromedp.Navigate(server.URL + "/ui/#/entities"))
	p.Await(`text("#indexes .badge") == "ready" && text(".notice").includes("need the management token")`)
	p.Unlock(secret)
	p.Await(`all(".ids a").length == 23`)
	p.Enter("[name=prefix]", "a&b 2")
	p.Await(`text(".ids a") == "a&b 2,a&b 20,a&b 21,a&b 22,a&b 23"`)
	p.Click("#indexes", "city")
	p.Await(`all("#entities tbody tr").length == 20`)
	p.Enter("[name=prefix]", `"New York"`)
	p.Await(`text("#entities tr:first-child td:last-child") == '"<b>open</b>"'`)
	p.Click("#entities", "Next page")
	p.Await(`text("#entities tr:first-child td:first-child") == '["New York",21]'`)
	p.InBothLayouts("indexes")
	p.Click("#entities", "a&b")
	p.Await(`text("h1") == "a&b 21" && text("#state pre") == "21"`)
}
