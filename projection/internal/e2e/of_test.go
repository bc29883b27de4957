package e2e

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

func TestADeclaredProjectionFollowsItsTypeAndItsHandlerHasTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tills := entity.EventSourced("till", func(sum *int, e any) { *sum += e.(int) }, entity.Event[int]("rung"))
		ring := entity.Method(tills, "ring", func(sum *int, c entity.Ctx, n int) (int, error) {
			c.Emit(n)
			return *sum, nil
		})
		total := entity.View(tills, "total", func(sum *int, _ entity.None) (int, error) { return *sum, nil })
		report := projection.Of(tills, projection.Config{Name: "report", Handler: projection.AtLeastOnce(func(ctx context.Context, events []projection.Event) error {
			sum, err := total(ctx, tills, events[0].Entity, entity.None{})
			if err == nil {
				entity.Get[chan int](ctx) <- sum
			}
			return err
		}, nil)})
		db, sums := store.NewMemory(), make(chan int, 1)
		c := troupetest.New(t, 1, func(n *troupe.Node) (context.Context, error) {
			if _, err := entity.Join(t.Context(), n, entity.Sharding{}, report); !errors.Is(err, entity.ErrNotJoined) {
				t.Errorf("a projection without its type: %v; want ErrNotJoined", err)
			}
			entity.Provide(n, sums)
			return entity.Join(t.Context(), n, entity.Sharding{Shards: 1}, report, tills)
		}, func(_ int, c *troupe.Config) { c.Store, c.Log = db, slog.New(slog.DiscardHandler) })

		if _, err := ring(c.App(0), tills, "a", 7); err != nil {
			t.Fatal(err)
		}
		select {
		case sum := <-sums:
			if sum != 7 {
				t.Errorf("the handler read %d; want 7", sum)
			}
		case <-time.After(time.Minute):
			t.Error("the handler has not succeeded")
		}
	})
}
