//go:build full || acceptance

package postgres

import (
	"testing"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
)

// A standby whose snapshots have overflowed looks up the parent of each recent row's transaction, which slows down all its queries.
func TestCommitsDoNotOverflowTheSnapshotsOfAStandby(t *testing.T) {
	for name, version := range map[string]int64{"a new schema": 0, "a migrated schema": 28} {
		t.Run(name, func(t *testing.T) {
			server := pgtest.New(t)
			c := Config{URL: server.URL(), Schema: "troupe"}
			execute(t, session(t, c), `ALTER SYSTEM SET wal_level = logical`)
			must(t, server.Restart())
			if version > 0 {
				migratedTo(t, c, version)
			}
			must(t, Migrate(t.Context(), c))
			admin, standby := session(t, c), session(t, Config{URL: server.Standby(t).URL()})
			execute(t, admin, `CREATE TABLE ticks (n int)`)
			execute(t, session(t, c), `BEGIN`, `INSERT INTO ticks VALUES (0)`) // an overflow lasts as long as this transaction

			s := opened(t, c)
			must(t, s.Claim(t.Context(), owner))
			for name, call := range secretCalls(t.Context(), s) {
				for range 3 { // the first commit binds its shard, and later ones take cheaper forms
					must(t, call())
				}
				execute(t, admin, `INSERT INTO ticks VALUES (1)`)
				written := scalar[string](t, admin, `SELECT pg_current_wal_lsn()::text`)
				eventually(t, "the standby to catch up", func() bool {
					return scalar[bool](t, standby, `SELECT pg_last_wal_replay_lsn() >= '`+written+`'`)
				})
				execute(t, standby, `BEGIN`)
				file := scalar[string](t, standby, `SELECT pg_export_snapshot()`)
				if scalar[bool](t, standby, `SELECT pg_read_file('pg_snapshots/`+file+`') NOT LIKE '%sof:0%'`) {
					t.Fatalf("the standby's snapshot has overflowed after %q", name)
				}
				execute(t, standby, `COMMIT`)
			}
		})
	}
}
