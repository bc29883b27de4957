//go:build full || acceptance

package e2e

import (
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
)

func TestAReadModelWithoutItsOffsetsStopsUntilItIsRebuilt(t *testing.T) {
	for name, c := range map[string]struct {
		loss     string
		restarts bool
	}{
		"dropped during a stop": {`DROP TABLE troupe_offsets`, true},
		"dropped while it runs": {`DROP TABLE troupe_offsets`, false},
		"emptied":               {`DELETE FROM troupe_offsets`, false},
		"one worker's row":      {`DELETE FROM troupe_offsets WHERE worker = 1`, true},
	} {
		t.Run(name, func(t *testing.T) {
			onEachStore(t, func(t *testing.T, s store.Store, db *sql.DB) {
				cluster := start(t, 1, s, projection.Config{Handler: projection.ExactlyOnce(db, addSales, clearSales)})
				cluster.App(0).sellIn(t, 50, 2)
				cluster.App(0).catchUp(t)
				if c.restarts {
					check(cluster.Leave(0))
				}
				must(db.ExecContext(t.Context(), c.loss))
				if c.restarts {
					check(cluster.Restart(0))
				}
				cluster.App(0).sellIn(t, 50, 1)
				wantStopped(t, cluster.App(0), db, 150)

				check(cluster.Leave(0)) // a further start must not take the stopped worker for a new one
				check(cluster.Restart(0))
				time.Sleep(time.Second)
				a := cluster.App(0)
				wantStopped(t, a, db, 150)
				check(a.Rebuild(t.Context()))
				a.catchUp(t)
				equal(t, total(t, db), 150)
				equal(t, must(a.Status(t.Context())).Failure, "")
			})
		})
	}
}

// wantStopped waits for a failure that names the remedy, and fails the test if the read model gets all the items, or more.
func wantStopped(t *testing.T, a app, db *sql.DB, items int) {
	t.Helper()
	eventually(t, func() bool {
		if got := total(t, db); got >= items {
			t.Fatalf("the read model has %d of %d items, want it to stop", got, items)
		}
		return strings.Contains(must(a.Status(t.Context())).Failure, `"troupe projections rebuild sales"`)
	})
}
