//go:build full || acceptance

package postgres

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

// outdated returns a schema of version 8 with an event, a snapshot and a reminder, on its own server.
// Every session there has short timeouts, except the one that it returns.
func outdated(t *testing.T) (*postgrestest.Server, Config, *pgx.Conn) {
	server := pgtest.New(t)
	c := Config{URL: server.URL(), Schema: "troupe"}
	admin := migratedTo(t, c, 27)
	// Today's store writes the rows. It can use version 27, and must not migrate it, since there is no way back.
	execute(t, admin, fmt.Sprintf(`INSERT INTO migrations (version_id, is_applied) VALUES (%d, true)`, len(steps())))
	s := connect(t, c)
	must(t, s.Claim(t.Context(), owner))
	w := driver.Write{Ownership: owner, Entity: "a", Events: []driver.Record{{Seq: 1, Name: "e"}}, Snapshot: &driver.Snapshot{Record: driver.Record{Seq: 1, Name: "s"}}}
	w.Mail.Outbox = []driver.Message{{Type: wallets.Type, Entity: "a", Reminder: "r", Position: driver.Position{Due: 5}}}
	must(t, s.Commit(t.Context(), driver.Batch{Writer: "w", Number: 1, Writes: []driver.Write{w}}))
	must(t, s.Close())
	execute(t, admin, `DELETE FROM migrations WHERE version_id > 27`)
	must(t, errOf(gooseOn(t, c).DownTo(t.Context(), 8)))
	execute(t, admin, `ALTER ROLE postgres SET statement_timeout = '300ms'`, `ALTER ROLE postgres SET lock_timeout = '100ms'`)
	return server, c, admin
}

const holdSnapshot = `BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1`

func TestUpgradeBesideALongTransaction(t *testing.T) {
	t.Parallel()
	for _, pooling := range []string{"none", "transaction", "statement"} {
		t.Run(pooling, func(t *testing.T) {
			t.Parallel()
			server, c, backup := outdated(t)
			observer := session(t, c)
			if pooling != "none" {
				c.URL = server.PgBouncer(t, pooling)
			}
			execute(t, backup, holdSnapshot)
			first, second := opened(t, c), opened(t, c)
			must(t, errOf(first.Put(t.Context(), owner, "k", 0, nil)))
			for range 2 { // the second call would use what the first has learnt about timed messages
				if page, err := first.Pending(t.Context(), "c", driver.Position{}, 9, 9); err != nil || len(page) != 1 {
					t.Errorf("Pending during the build = %v, %v; want the reminder", page, err)
				}
			}
			if page, err := second.Entities(t.Context(), wallets, "", 9); err != nil || len(page) != 1 {
				t.Errorf("Entities during the build = %v, %v; want one", page, err)
			}
			eventually(t, "a build that outlasts the role's timeouts", func() bool {
				return scalar[bool](t, observer, `SELECT EXISTS (SELECT FROM pg_stat_activity
					WHERE query LIKE '% INDEX CONCURRENTLY %' AND wait_event = 'virtualxid' AND query_start < now() - interval '1 s')`)
			})
			for _, s := range []*Store{first, second} {
				eventually(t, "the transaction to be named", func() bool {
					problems := s.Problems()
					return len(problems) == 1 && !problems[0].Outage && strings.Contains(problems[0].Why, fmt.Sprintf("process %d ", backup.PgConn().PID()))
				})
			}

			must(t, first.Close()) // if it was building, the other takes over
			execute(t, backup, `COMMIT`)
			eventually(t, "the indexes", func() bool { return len(second.Problems()) == 0 })
			if got := scalar[int](t, observer, `SELECT count(*) FROM pg_index WHERE indisvalid AND indexrelid::regclass::text
				IN ('inbox_messages_timed', 'journal_snapshots_type', 'journal_events_first')`); got != 3 {
				t.Errorf("%d valid indexes, want 3", got)
			}
			for _, conn := range second.spare.conns.AcquireAllIdle(t.Context()) {
				if got := scalar[string](t, conn.Conn(), `SHOW statement_timeout`); got != "300ms" {
					t.Errorf("statement_timeout after the build = %s, want the role's", got)
				}
				conn.Release()
			}
		})
	}
}

func TestRolesTimeoutsDoNotBreakMigrate(t *testing.T) {
	t.Parallel()
	_, c, other := outdated(t)
	execute(t, other, fmt.Sprintf(`SELECT pg_advisory_lock(%d)`, lock)) // as a node that migrates
	ended := make(chan error, 1)
	go func() { ended <- Migrate(t.Context(), c) }()
	for _, next := range [][]string{{holdSnapshot, `SELECT pg_advisory_unlock_all()`}, {`COMMIT`}} {
		select {
		case err := <-ended:
			t.Fatalf("Migrate = %v, want it to wait", err)
		case <-time.After(time.Second):
		}
		execute(t, other, next...)
	}
	must(t, <-ended)
	if problems := opened(t, c).Problems(); len(problems) > 0 {
		t.Errorf("Problems after Migrate = %v, want none", problems)
	}
}

func TestNoMigrateReportsAMissingIndex(t *testing.T) {
	c := fresh(t)
	must(t, Migrate(t.Context(), c))
	execute(t, session(t, c), `DROP INDEX journal_events_first`)
	c.NoMigrate = true
	s := opened(t, c)
	if problems := s.Problems(); len(problems) != 1 || !strings.Contains(problems[0].Why, "journal_events_first") || problems[0].Act != "run postgres.Migrate" {
		t.Errorf("Problems = %v, want the index and the advice to migrate", problems)
	}
	must(t, Migrate(t.Context(), c))
	eventually(t, "the problem to end", func() bool { return len(s.Problems()) == 0 })
}

func TestMigrationNamesTheTransactionThatHoldsItsTable(t *testing.T) {
	c := fresh(t)
	backup := migratedTo(t, c, 6)
	execute(t, backup, `BEGIN; SELECT FROM shards`)
	want := fmt.Sprintf("process %d ", backup.PgConn().PID())
	if err := Migrate(t.Context(), c); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("Migrate = %v, want an error that names %s", err, want)
	}
	execute(t, backup, `COMMIT`)
	must(t, Migrate(t.Context(), c))
}
