package workflow_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

func TestADurableMethodReadsTheStatusOfARunWithoutAKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shipping := workflow.New("shipping", func(workflow.Ctx, int) (int, error) { return 0, nil })
		orders := entity.Stored[int]("order")
		track := entity.Method(orders, "track", func(_ *int, c entity.Ctx, _ entity.None) (entity.None, error) {
			_, err := shipping.On(c).Status(c, "a")
			return entity.None{}, err
		})
		db := store.NewMemory()
		ctx := troupetest.New(t, 1, func(n *troupe.Node) (context.Context, error) {
			return entity.Join(t.Context(), n, entity.Sharding{}, orders, shipping)
		}, func(_ int, c *troupe.Config) { c.Store = db }).App(0)
		if err := shipping.From(ctx).Start(ctx, "a", 0); err != nil {
			t.Fatal(err)
		}
		if _, err := track(ctx, orders.From(ctx), "a", entity.None{}); err != nil {
			t.Error(err)
		}
	})
}
