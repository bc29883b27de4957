//go:build full || acceptance

package manage_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

func TestWhyOfAnEntityNamesItsTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shops := entity.Stored[int]("shop")
		sell := entity.Method(shops, "sell", func(_ *int, c entity.Ctx, _ int) (int, error) {
			if c.ID() == "slow" {
				time.Sleep(4 * time.Second)
			}
			return 0, nil
		})
		buy := entity.Transaction(shops, "buy", func(_ *int, c entity.Ctx, from string) (_ int, err error) {
			for id := range strings.FieldsSeq(from) {
				_, err = sell(c, shops.On(c), id, 0)
			}
			return 0, err
		})
		type app struct {
			shops   *entity.Client[int]
			handler http.Handler
		}
		db := store.NewMemory()
		c := troupetest.New(t, 3, func(n *troupe.Node) (app, error) {
			client, joinErr := shops.Join(n)
			handler, handlerErr := manage.Handler(n, manage.Options{})
			return app{client, handler}, errors.Join(joinErr, handlerErr)
		}, func(_ int, c *troupe.Config) { c.Store = db })
		time.Sleep(5 * time.Second)
		for _, order := range [][2]string{{"ann", "held slow"}, {"bob", "held"}, {"cy", "held"}} {
			if err := buy.SendDurable(t.Context(), c.App(0).shops, order[0], order[1]); err != nil {
				t.Fatal(err)
			}
			time.Sleep(300 * time.Millisecond)
		}
		time.Sleep(2500 * time.Millisecond)
		for id, want := range map[string]string{
			"ann":  "shop/ann is locked by buy of shop/ann, which waits for shop/slow",
			"held": "shop/held is locked by buy of shop/ann",
			"bob":  "buy of shop/bob waits for shop/held: it is locked by buy of shop/ann",
			"cy":   "buy of shop/cy waits for shop/held",
			"slow": "still handling sell",
			"idle": "",
		} {
			w := httptest.NewRecorder()
			c.App(0).handler.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/why?type=shop&id="+id, http.NoBody))
			got := w.Body.String()
			blamesHandler := id == "held" && strings.Contains(got, "still handling")
			namesOthers := id == "idle" && strings.Contains(got, "buy")
			if !strings.Contains(got, want) || blamesHandler || namesOthers {
				t.Errorf("about %s: %s", id, got)
			}
		}
		time.Sleep(5 * time.Second)
	})
}
