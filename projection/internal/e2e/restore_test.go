//go:build full || acceptance

package e2e

import (
	"database/sql"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
)

// withoutWitness is a store that cannot notice a restore.
type withoutWitness struct{ store.Store }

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
					restored = withoutWitness{store.NewMemory()}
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

// The read model keeps only the newest times. New events fill the lost positions before a worker starts.
func TestARestoreIsNoticedInAnyOfManyShards(t *testing.T) {
	const lost = `UPDATE troupe.journal_events SET written = %s WHERE entity = '%d'`
	for name, restore := range map[string]string{
		"nothing is lost":             "",
		"the last commit":             fmt.Sprintf(lost, "now()", 99),
		"a commit that began early":   fmt.Sprintf(lost, "now()", 3),
		"the standby's clock is slow": fmt.Sprintf(lost, "now() - interval '1 hour'", 99),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, s, db := openPostgres(t)
			c := start(t, 1, s, projection.Config{Workers: 1, Handler: projection.ExactlyOnce(db, addSales, clearSales)})
			c.App(0).sellIn(t, 100, 1)
			c.App(0).catchUp(t)
			check(c.Leave(0))
			equal(t, storedTimes(t, db), 9)
			must(db.ExecContext(t.Context(), restore))
			check(c.Restart(0))
			a := c.App(0)
			a.sellIn(t, 10, 1)
			if restore != "" {
				eventually(t, func() bool { return strings.Contains(must(a.Status(t.Context())).Failure, "rebuild it") })
				equal(t, total(t, db), 100)
				check(a.Rebuild(t.Context()))
			}
			a.catchUp(t)
			equal(t, total(t, db), 110)
		})
	}
}

func storedTimes(t *testing.T, db *sql.DB) int {
	var row string
	check(db.QueryRowContext(t.Context(), `SELECT offsets FROM troupe_offsets ORDER BY length(offsets) DESC LIMIT 1`).Scan(&row))
	return strings.Count(row, "@")
}

func TestAllTimesAreKeptIfCommitsMayHaveNoCommonOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, s := openSales(t), store.NewMemory()
		a := start(t, 1, withoutWitness{s}, projection.Config{Workers: 1, Handler: projection.ExactlyOnce(db, addSales, nil)}).App(0)
		a.sellIn(t, 100, 1)
		a.catchUp(t)
		equal(t, storedTimes(t, db), len(must(s.Offsets(t.Context(), must(a.Status(t.Context())).ProjectionID))))
	})
}
