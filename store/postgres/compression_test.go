//go:build full || acceptance

package postgres

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store/driver"
)

func TestLargeStatesUseLZ4AndOldOnesStayReadable(t *testing.T) {
	c := fresh(t)
	admin, data := migratedTo(t, c, 27), bytes.Repeat([]byte("a line of a list "), 10_000)
	execute(t, admin, `INSERT INTO journal_snapshots (cluster, type, entity, seq, origin, checksum, name, data)
		VALUES ('`+owner.Shard.Cluster+`', '`+owner.Shard.Type+`', 'old', 1, 0, 0, 'state', repeat('a line of a list ', 10000)::bytea)`)
	s := opened(t, c)
	must(t, s.Claim(t.Context(), owner))
	w := driver.Write{Ownership: owner, Entity: "new", Snapshot: &driver.Snapshot{Record: driver.Record{Seq: 1, Name: "state", Data: data}}}
	must(t, s.Commit(t.Context(), driver.Batch{Writer: "w", Number: 1, Writes: []driver.Write{w}}))
	found, err := s.Load(t.Context(), w.TypeID(), []driver.Query{{Entity: "old", Snapshot: true, Limit: 1}, {Entity: "new", Snapshot: true, Limit: 1}})
	must(t, err)
	for i, h := range found {
		if !bytes.Equal(h.Snapshot.Data, data) {
			t.Errorf("state %d was not read as it was written", i)
		}
	}
	if !scalar[bool](t, admin, `SELECT count(*) > 0 FROM pg_settings WHERE name = 'default_toast_compression' AND 'lz4' = ANY (enumvals)`) {
		return
	}
	const methods = `SELECT string_agg(entity || ' ' || pg_column_compression(data), ', ' ORDER BY entity) FROM journal_snapshots`
	if got, want := scalar[string](t, admin, methods), "new lz4, old pglz"; got != want {
		t.Errorf("the compression is %q, want %q", got, want)
	}
}

// A commit locks the inbox both before and after the events, so no order of the migration's locks avoids a cycle.
func TestTheMigrationToLZ4FailsNoCommitOfRunningNodes(t *testing.T) {
	c := fresh(t)
	c.MaxConns = 8
	s, admin := opened(t, c), session(t, c)
	migrating, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	for i := range 6 {
		own, id := owner, fmt.Sprint(i)
		own.Shard.ID = id
		must(t, s.Claim(t.Context(), own))
		writers.Go(func() {
			for n := int64(1); migrating.Err() == nil; n++ {
				w := driver.Write{Ownership: own, Entity: id, After: n - 1, Events: []driver.Record{{Seq: n, Name: "e", Data: []byte("x")}}}
				w.Mail.Outbox = []driver.Message{{Type: own.Shard.Type, Entity: id, Data: []byte("m"), Sent: 1}}
				pages, err := s.Receive(t.Context(), w.TypeID(), []string{id}, 1)
				if err == nil && len(pages[0].Messages) > 0 {
					w.Mail.Acks = []driver.Ack{{Position: pages[0].Messages[0].Position}}
				}
				if err := s.Commit(t.Context(), driver.Batch{Writer: id, Number: n, Writes: []driver.Write{w}}); err != nil {
					t.Errorf("a commit beside the migration: %v", err)
					return
				}
			}
		})
	}
	for range 15 {
		time.Sleep(100 * time.Millisecond)
		execute(t, admin, "BEGIN; "+steps()[30]+"; COMMIT")
	}
}

// The server cancels an autovacuum only for a lock request that has waited for deadlock_timeout. That of a large table can take hours.
func TestTheMigrationToLZ4DoesNotWaitForAutovacuums(t *testing.T) {
	c := Config{URL: pgtest.New(t).URL(), Schema: "troupe"}
	admin := migratedTo(t, c, 27)
	const slowly = ` SET (autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1)`
	execute(t, admin, `ALTER TABLE journal_snapshots`+slowly, `ALTER TABLE journal_results`+slowly, `
INSERT INTO journal_snapshots (cluster, type, entity, seq, origin, checksum, name, data)
SELECT 'c', 't', n, 1, 0, 0, 'state', repeat('x', 1000)::bytea FROM generate_series(1, 10000) n`, `
INSERT INTO journal_results (cluster, type, entity, key, expires, data)
SELECT 'c', 't', n, 'key:k', now(), repeat('x', 1000)::bytea FROM generate_series(1, 10000) n`)
	execute(t, admin, `ALTER SYSTEM SET autovacuum = on`, `ALTER SYSTEM SET autovacuum_naptime = 1`, `SELECT pg_reload_conf()`)
	eventually(t, "two autovacuums", func() bool {
		return scalar[int](t, admin, `SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'autovacuum: % troupe.journal%'`) == 2
	})
	must(t, Migrate(t.Context(), c))
}
