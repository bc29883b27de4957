//go:build full || acceptance

package main

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/storage/pgtables"
	"github.com/troupe-go/troupe/internal/storage/storecopy"
)

// This file tests PostgreSQL as the source of a copy to Cassandra, as far as that needs no Cassandra.

// Each entity's events are spread over the whole table, so its index visits another page for each row.
func copyReadsFewPages(c *copying) {
	const events = 50_000
	c.check(c.target().Close())
	c.inSchema(fmt.Sprintf(`ALTER TABLE journal_events SET (autovacuum_enabled = off);
		INSERT INTO journal_events SELECT 'c', 't', i %% 500, i / 500 + 1, 1, i, now(), 0, 'n', repeat('x', 100)::bytea FROM generate_series(0, %d) i;
		ANALYZE journal_events`, events-1), "")
	number := func(query string) int {
		n, err := strconv.Atoi(c.inSchema("", query)[0])
		c.check(err)
		return n
	}
	const statistics = `FROM pg_statio_user_tables JOIN pg_stat_user_tables USING (relid) WHERE relid = 'journal_events'::regclass`
	pages := number(`SELECT relpages FROM pg_class WHERE oid = 'journal_events'::regclass`)
	for settings, sorts := range map[string]bool{"": true, "&enable_sort=off": false, "&temp_file_limit=1MB&work_mem=1MB": false} {
		time.Sleep(2 * time.Second) // the statistics arrive after their sessions have ended
		before := number(`SELECT heap_blks_read + heap_blks_hit ` + statistics)
		from, err := drivers.Stores["postgres"].OpenReader(c.ctx, c.url+settings, c.schema, time.Minute)
		c.check(err)
		rows := 0
		c.check(from.Scan(c.ctx, storecopy.ByEntity("journal_events", "seq"), func(storecopy.Row) error { rows++; return nil }))
		c.check(from.Close())
		c.equal("rows with "+settings, rows, events)
		visited := 0
		for visited < pages && c.ctx.Err() == nil {
			time.Sleep(time.Second)
			visited = number(`SELECT heap_blks_read + heap_blks_hit `+statistics) - before
		}
		if few := visited <= 4*pages; few != sorts {
			c.Errorf("with %q, the scan has visited %d pages of %d", settings, visited, pages)
		}
	}
}

// A lock keeps the count from answering for three timeouts, as a large table would.
func copyWaitsForASlowCount(c *copying) {
	const timeout = 2 * time.Second
	c.check(c.target().Close())
	from, err := drivers.Stores["postgres"].OpenReader(c.ctx, c.url, c.schema, timeout)
	c.check(err)
	defer from.Close()
	pool, err := drivers.Stores["postgres"].OpenSQL(c.url)
	c.check(err)
	defer pool.Close()
	first := func(ctx context.Context) error {
		_, err := from.Count(ctx, storecopy.Sorted("journal_events").Table)
		return err
	}
	for _, count := range []func(context.Context) error{first, from.CheckUnchanged} {
		tx, err := pool.BeginTx(c.ctx, nil)
		c.check(err)
		_, err = tx.ExecContext(c.ctx, `LOCK `+pgx.Identifier{c.schema, "journal_events"}.Sanitize())
		c.check(err)
		time.AfterFunc(3*timeout, func() { _ = tx.Rollback() })
		c.check(count(c.ctx))
	}
}

func copyReportsAFailedSort(c *copying) {
	c.check(c.target().Close())
	c.inSchema(`INSERT INTO journal_events SELECT 'c', 't', i % 500, i / 500 + 1, 1, i, now(), 0, 'n', repeat('x', 100)::bytea FROM generate_series(0, 20000) i`, "")
	for settings, fails := range map[string]bool{"": false, "&temp_file_limit=1MB&work_mem=1MB": true} {
		var log strings.Builder
		a := &app{client{timeout: time.Minute}, terminal{stderr: &log}}
		from, err := a.openMoveSource(c.ctx, drivers.Stores["postgres"], c.url+settings, c.schema)
		c.check(err)
		c.check(from.Scan(c.ctx, storecopy.ByEntity("journal_events", "seq"), func(storecopy.Row) error { return nil }))
		c.check(from.Close())
		if fails {
			c.contains(&log, "journal_events", "through its index", "temp_file_limit")
		} else {
			c.equal("the log", log.String(), "")
		}
	}
}

// The manual's statement leaves no data of the store, and a pool without the store's schema still gets no new offsets.
func copyKeepsTheGuardOfReadModels(c *copying) {
	manual, err := os.ReadFile("../../docs/operations/outgrowing.md")
	c.check(err)
	statement := regexp.MustCompile(`TRUNCATE [^;]+;`).FindString(string(manual))
	db := c.target()
	c.seed(db)
	c.check(db.Close())
	c.inSchema(pgtables.Offsets+";"+statement, "")
	for _, table := range c.inSchema("", `SELECT tablename FROM pg_tables WHERE schemaname = current_schema() AND tablename !~ '^troupe_|migrations'`) {
		c.equal("rows in "+table, c.inSchema("", `SELECT count(*) FROM `+pgx.Identifier{table}.Sanitize())[0], "0")
	}
	pool, err := drivers.Stores["postgres"].OpenSQL(c.url)
	c.check(err)
	defer pool.Close()
	_, err = pool.ExecContext(c.ctx, pgtables.Do(pgtables.Create(pgtables.Offsets, "troupe")))
	c.contains(err, "would hide the one in schema")
}
