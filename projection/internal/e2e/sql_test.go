//go:build full || acceptance

package e2e

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
	"github.com/troupe-go/troupe/store/sqlite"
)

var eventCount = flag.Int("events", 5000, "events that TestPER09 writes, a multiple of 1000")

func openPostgres(t *testing.T) (*postgrestest.Server, store.Store, *sql.DB) {
	server := pgtest.New(t)
	s, db := must(postgres.Open(t.Context(), postgres.Config{URL: server.URL()})), must(sql.Open("pgx", server.URL()))
	t.Cleanup(func() { s.Close(); db.Close() })
	must(db.ExecContext(t.Context(), salesTable))
	return server, s, db
}

func total(t *testing.T, db *sql.DB) (n int) {
	eventually(t, func() bool {
		return db.QueryRowContext(t.Context(), `SELECT coalesce(sum(items), 0) FROM sales`).Scan(&n) == nil
	})
	return n
}

func eventually(t *testing.T, ok func() bool) {
	t.Helper()
	for began := time.Now(); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatal("timed out")
		}
	}
}

// exactlyOnce runs a handler that is not idempotent through rollbacks, commits that look failed,
// a database restart, a crash and a rebuild.
func exactlyOnce(t *testing.T, s store.Store, db *sql.DB, restart func() error) {
	var calls atomic.Int64
	c := start(t, 3, s, projection.Config{Handler: projection.ExactlyOnce(db, func(ctx context.Context, tx *sql.Tx, events []projection.Event) error {
		err := addSales(ctx, tx, events)
		switch n := calls.Add(1) % 11; {
		case err == nil && n == 2:
			return errors.New("rejected")
		case err == nil && n == 4:
			_ = tx.Commit() // the worker's own Commit fails, as if its answer were lost
		}
		return err
	}, clearSales)})
	c.App(0).sellIn(t, 10, 5)
	check(restart())
	c.App(1).sellIn(t, 10, 5)
	c.Kill(0)
	a := c.App(1)
	eventually(t, func() bool { return total(t, db) >= 100 })
	a.catchUp(t)
	equal(t, total(t, db), 100)

	must(db.ExecContext(t.Context(), `UPDATE sales SET items = 999`))
	a.sellIn(t, 10, 5)
	check(a.Rebuild(t.Context()))
	a.sellIn(t, 10, 5)
	a.catchUp(t)
	equal(t, total(t, db), 200)
}

func TestExactlyOnceOnSQLite(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "db")
	s, db := must(sqlite.Open(t.Context(), sqlite.Config{Path: path})), must(sql.Open("sqlite3", path))
	t.Cleanup(func() { s.Close(); db.Close() })
	must(db.ExecContext(t.Context(), salesTable))
	exactlyOnce(t, s, db, func() error { return nil })
}

func TestExactlyOnceOnPostgres(t *testing.T) {
	t.Parallel()
	server, s, db := openPostgres(t)
	exactlyOnce(t, s, db, server.Restart)
}

// A newer worker has taken the row, as it does while this one's process is frozen.
func TestReplacedWorkerCannotCommit(t *testing.T) {
	t.Parallel()
	db := must(sql.Open("sqlite3", filepath.Join(t.TempDir(), "db")))
	t.Cleanup(func() { db.Close() })
	must(db.ExecContext(t.Context(), salesTable))
	c := start(t, 1, store.NewMemory(), projection.Config{Workers: 1, Handler: projection.ExactlyOnce(db, addSales, nil)})
	c.App(0).sellIn(t, 1, 1)
	c.App(0).catchUp(t)
	must(db.ExecContext(t.Context(), `UPDATE troupe_offsets SET n = n + 1, batches = batches + 1`))
	c.App(0).sellIn(t, 1, 1)
	eventually(t, func() bool {
		return strings.Contains(fmt.Sprint(extension.Open((*projection.Projection)(nil)).Waits(c.Node(0))), "open the read model")
	})
	equal(t, total(t, db), 1)
}

// The read model outlives the journal, as it does when only the journal is restored from a backup.
func TestRebuildRepairsAReadModelOfAnotherJournal(t *testing.T) {
	t.Parallel()
	db := must(sql.Open("sqlite3", filepath.Join(t.TempDir(), "db")))
	t.Cleanup(func() { db.Close() })
	must(db.ExecContext(t.Context(), salesTable))
	for i, rebuilds := range []int{2, 1, 1} { // the stored generation is later, and then the same
		c := start(t, 1, store.NewMemory(), projection.Config{Handler: projection.ExactlyOnce(db, addSales, clearSales)})
		a := c.App(0)
		a.sellIn(t, 4, 5-i)
		for range rebuilds {
			check(a.Rebuild(t.Context()))
			a.catchUp(t)
		}
		equal(t, total(t, db), 4*(5-i))
		c.Kill(0)
	}
}

func TestUnavailableReadModelIsReported(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "missing")
	db := must(sql.Open("sqlite3", filepath.Join(dir, "db")))
	t.Cleanup(func() { db.Close() })
	a := start(t, 1, store.NewMemory(), projection.Config{Handler: projection.ExactlyOnce(db, addSales, nil)}).App(0)
	a.sellIn(t, 8, 1)
	eventually(t, func() bool { return strings.Contains(must(a.Status(t.Context())).Failure, "open the read model") })

	check(os.Mkdir(dir, 0o700))
	must(db.ExecContext(t.Context(), salesTable))
	a.catchUp(t)
	equal(t, total(t, db), 8)
	equal(t, must(a.Status(t.Context())).Failure, "")
}

// One transaction takes a position first and commits last. Another stays open throughout.
func TestPER09(t *testing.T) {
	t.Parallel()
	_, s, db := openPostgres(t)
	ctx, m := t.Context(), newTally(t)
	a := start(t, 1, s, projection.Config{Handler: m.handler()}).App(0)
	a.sellIn(t, 1, 1)
	check(s.Claim(ctx, driver.Ownership{Shard: a.client.Feed().Ring().Shard("late"), Epoch: driver.Epoch{Term: 1}}))
	unrelated, late := must(db.BeginTx(ctx, nil)), must(db.BeginTx(ctx, nil))
	must(unrelated.ExecContext(ctx, `INSERT INTO sales VALUES ('open', 1)`))
	must(late.ExecContext(ctx, `WITH s AS (SELECT id FROM troupe.shards WHERE shard = 'late' FOR UPDATE)
		INSERT INTO troupe.journal_events SELECT cluster, type, 'late', 1, s.id, 1, written, checksum, name, data FROM troupe.journal_events, s`))
	var writers sync.WaitGroup
	for i := range 100 {
		writers.Go(func() {
			for range *eventCount / 1000 {
				must(sellEach(ctx, a.client, fmt.Sprint(i), 10))
			}
		})
	}
	writers.Wait()
	a.catchUp(t)
	equal(t, int(m.events.Load()), *eventCount+1)
	check(late.Commit())
	a.catchUp(t)
	equal(t, int(m.events.Load()), *eventCount+2)
	equal(t, m.repeats.Load(), 0)
	check(unrelated.Rollback())
}

// The read model's database fails over and loses the last batch, and no further event arrives.
func TestBatchThatTheReadModelLosesIsHandledAgain(t *testing.T) {
	t.Parallel()
	db := must(sql.Open("sqlite3", filepath.Join(t.TempDir(), "db")))
	t.Cleanup(func() { check(db.Close()) })
	must(db.ExecContext(t.Context(), salesTable))
	a := start(t, 1, store.NewMemory(), projection.Config{Workers: 1, Handler: projection.ExactlyOnce(db, addSales, nil)}).App(0)
	a.sellIn(t, 1, 1)
	a.catchUp(t)
	must(db.ExecContext(t.Context(), `CREATE TABLE old_sales AS SELECT * FROM sales; CREATE TABLE old_offsets AS SELECT * FROM troupe_offsets`))
	a.sellIn(t, 1, 1)
	a.catchUp(t)
	must(db.ExecContext(t.Context(), `BEGIN IMMEDIATE; DELETE FROM sales; INSERT INTO sales SELECT * FROM old_sales;
		DELETE FROM troupe_offsets; INSERT INTO troupe_offsets SELECT * FROM old_offsets; COMMIT`))
	eventually(t, func() bool { return total(t, db) == 2 })
}
