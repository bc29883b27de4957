//go:build full || acceptance

package manage_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

type storeWithALock struct{ *store.Memory }

func (s storeWithALock) Commit(ctx context.Context, b driver.Batch) error {
	if slices.ContainsFunc(b.Writes, func(w driver.Write) bool { return w.Entity == "locked" }) {
		return fmt.Errorf("%w: lock timeout", store.ErrUnknown)
	}
	return s.Memory.Commit(ctx, b)
}

func TestWhyOfAnEntityNamesItsCommitAndItsTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		orders, charge := entity.Stored[int]("order"), entity.NewTask[int, int]("charge")
		paid := entity.Method(orders, "paid", func(*int, entity.Ctx, entity.Result[int]) (int, error) { return 0, nil })
		pay := entity.Method(orders, "pay", func(_ *int, c entity.Ctx, n int) (entity.TaskID, error) { return entity.Start(c, charge, n, paid), nil })
		type app struct {
			orders  *entity.Client[int]
			handler http.Handler
		}
		db := storeWithALock{store.NewMemory()}
		c := troupetest.New(t, 3, func(n *troupe.Node) (app, error) {
			err := charge.Join(n, func(context.Context, int) (int, error) { return 0, errors.New("the bank is closed") })
			client, joinErr := orders.Join(n)
			handler, handlerErr := manage.Handler(n, manage.Options{})
			return app{client, handler}, errors.Join(err, joinErr, handlerErr)
		}, func(_ int, c *troupe.Config) { c.Store = db })
		for _, id := range []string{"locked", "unpaid"} {
			if err := pay.Tell(t.Context(), c.App(0).orders, id, 1); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Second)
		for node := range 3 {
			for id, want := range map[string]string{"locked": "lock timeout", "unpaid": "the bank is closed", "idle": ""} {
				w := httptest.NewRecorder()
				c.App(node).handler.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/why?type=order&id="+id, http.NoBody))
				for _, text := range []string{"lock timeout", "the bank is closed"} {
					if strings.Contains(w.Body.String(), text) != (text == want) {
						t.Errorf("node %d about %s: %s", node, id, w.Body)
					}
				}
			}
		}
	})
}
