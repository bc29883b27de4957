//go:build full || acceptance

package e2e

import (
	"database/sql"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
)

// withoutWitness has the features of a store that cannot notice a restore.
type withoutWitness interface {
	store.Store
	store.Journal
	store.Projections
}

// The store goes back to a time before ten orders that the read model has, and fifteen new ones follow.
func TestProjectionIsStuckUntilRebuiltAfterOnlyTheStoreIsRestored(t *testing.T) {
	for name, c := range map[string]struct{ ordersFirst, withoutTimes, noWitness bool }{
		"the worker starts first":  {},
		"the orders come first":    {ordersFirst: true},
		"offsets of release 0.7.0": {withoutTimes: true},
		"the store is no Witness":  {ordersFirst: true, noWitness: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := must(sql.Open("sqlite3", filepath.Join(t.TempDir(), "db")))
				t.Cleanup(func() { db.Close() })
				must(db.ExecContext(t.Context(), salesTable))
				config := projection.Config{Workers: 1, Handler: projection.ExactlyOnce(db, addSales, clearSales)}
				var lost, restored store.Store = store.NewMemory(), store.NewMemory()
				if c.noWitness {
					restored = struct{ withoutWitness }{store.NewMemory()}
				}
				cluster := start(t, 1, lost, config)
				cluster.App(0).sellIn(t, 1, 10)
				cluster.App(0).catchUp(t)
				cluster.Kill(0)
				must(db.ExecContext(t.Context(), `UPDATE troupe_offsets SET term = 0, n = 0`))
				if c.withoutTimes {
					must(db.ExecContext(t.Context(), `UPDATE troupe_offsets SET offsets = (SELECT json_group_object(key, value) FROM json_each(offsets) WHERE value > 0)`))
				}

				cluster = start(t, 1, restored, config)
				if !c.ordersFirst {
					time.Sleep(10 * time.Second)
				}
				cluster.App(0).sellIn(t, 1, 15)
				for range 2 {
					time.Sleep(time.Minute)
					equal(t, total(t, db), 10)
					equal(t, strings.Contains(must(cluster.App(0).Status(t.Context())).Failure, "rebuild it"), true)
					check(cluster.Restart(0))
				}
				check(cluster.App(0).Rebuild(t.Context()))
				cluster.App(0).catchUp(t)
				check(cluster.Restart(0))
				cluster.App(0).sellIn(t, 1, 1)
				cluster.App(0).catchUp(t)
				equal(t, total(t, db), 16)
			})
		})
	}
}
