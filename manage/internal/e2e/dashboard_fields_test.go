//go:build full || acceptance

package e2e

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/browsertest"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

// storeCart deploys a release of a type with one state, and stores that. It returns the error of the save.
func storeCart[S any](t *testing.T, db store.Store, state S) (*troupetest.Cluster[*entity.Client[S]], error) {
	typ := entity.Stored[S]("cart")
	set := entity.Method(typ, "set", func(s *S, _ entity.Ctx, _ entity.None) (bool, error) {
		*s = state
		return true, nil
	})
	c := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[S], error) {
		return typ.Join(n, entity.Sharding{Shards: 2})
	}, func(_ int, c *troupe.Config) { c.Store = db })
	_, err := set(t.Context(), c.App(0), "ann", entity.None{})
	return c, err
}

func TestALackedFieldInChromium(t *testing.T) {
	t.Parallel()
	type before struct{ Total int }
	type after struct {
		Total  int
		Coupon string
	}
	p, db := browsertest.Open(t), store.NewMemory()
	first, err := storeCart(t, db, before{1})
	succeed(t, err, first.Leave(0))
	second, err := storeCart(t, db, after{1, markup})
	succeed(t, err, second.Leave(0))
	rolledBack, refusal := storeCart(t, db, before{2})
	if refusal == nil {
		t.Fatal("the older release has saved the cart")
	}
	finding := regexp.MustCompile(`troupe accept (\w+)`).FindStringSubmatch(refusal.Error())[1]
	handler, err := manage.Handler(rolledBack.Node(0), manage.Options{Token: pageToken, OpenReads: true})
	p.Check(err)
	server := httptest.NewServer(handler)
	defer server.Close()
	defer p.Offline.Store(true)

	p.Do(chromedp.Navigate(server.URL + "/ui/"))
	p.Await(`all("#problems .problem").length == 1 && text("#problems").includes("Type cart lacks a field")`)
	p.Screenshot("lacked-field")
	p.Unlock(pageToken)
	p.Find("cart", "ann")
	p.Await(`/Coupon[^]*state "state"[^]*%s/.test(text("#unread"))`, finding)
	p.InBothLayouts("lacked-data")

	accept := httptest.NewRequest(http.MethodPut, "http://localhost/findings/accepted?id="+finding, nil)
	accept.Header.Set("Authorization", "Bearer "+pageToken)
	handler.ServeHTTP(httptest.NewRecorder(), accept)
	p.Goto("/")
	p.Await(`text(".heading .badge") == "Healthy"`)
	p.Find("cart", "ann")
	p.Await(`text("#state").includes("Total") && all("#unread").length == 0`)
}
