//go:build full || acceptance

package main

import (
	"context"
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/projection"
)

// The nodes count the unread events at different times, and each failing worker has its own error.
func TestLaggingProjectionIsOneProblem(t *testing.T) {
	withCluster(t, 3, func(c *cluster) {
		closed, err := sql.Open("sqlite3", ":memory:")
		c.check(err)
		c.check(closed.Close())
		tills := entity.Stored[int]("till", entity.Changes())
		sell := entity.Method(tills, "sell", func(n *int, _ entity.Ctx, items int) (int, error) { *n += items; return *n, nil })
		handler := projection.ExactlyOnce(closed, func(context.Context, *sql.Tx, []projection.Event) error { return nil }, nil)
		var client *entity.Client[int]
		for i := range 3 {
			client, err = tills.Join(c.Node(i), entity.Sharding{Shards: 6})
			c.check(err)
			_, err = projection.Join(c.Node(i), client, projection.Config{Name: "takings", Workers: 6, Handler: handler})
			c.check(err)
			time.Sleep(300 * time.Millisecond)
		}
		for range 200 {
			_, err := sell(c.t.Context(), client, "a", 1)
			c.check(err)
			time.Sleep(200 * time.Millisecond)
		}
		for i := range 3 {
			if waits := extension.Open((*projection.Projection)(nil)).Waits(c.Node(i)); len(waits) != 1 {
				c.t.Errorf("node %d has %v, want one entry", i, waits)
			}
		}
		if out := c.want("why", exitProblem, "is failing", "database is closed"); strings.Count(out, "takings, with") != 1 {
			c.t.Errorf("got %s, want one entry for the projection", out)
		}
	})
}
