//go:build full || acceptance

package entity_test

import (
	"context"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

// The permits of a downed node are granted again at once, and its shutdown can take seconds.
func TestADownedNodeInterruptsItsTasksBeforeItHasStopped(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		interrupted := make(chan time.Time, 1)
		task := entity.NewTask[int, int]("wait")
		wait := func(ctx context.Context, _ int) (int, error) {
			<-ctx.Done()
			interrupted <- time.Now()
			return 0, ctx.Err()
		}
		typ, db := entity.Stored[int]("job"), store.NewMemory()
		start := entity.Method(typ, "start", func(_ *int, c entity.Ctx, n int) (int, error) {
			task.Start(c, n)
			return n, nil
		})
		shutdownBegan := make(chan time.Time, 1)
		cluster := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[int], error) {
			equal(t, task.Join(n, wait), nil)
			client := ok(typ.Join(n))
			return client, n.OnEnd("slow", func() {
				shutdownBegan <- time.Now()
				time.Sleep(500 * time.Millisecond)
			})
		}, func(_ int, c *troupe.Config) { c.Store = db })
		ok(start(t.Context(), cluster.App(0), "a", 1))
		time.Sleep(time.Second)

		equal(t, cluster.Node(0).Down(t.Context(), cluster.Address(0)), nil)
		equal(t, (<-interrupted).Sub(<-shutdownBegan), 0)
	})
}
