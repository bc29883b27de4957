package postgres

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe/internal/basics/wake"
)

// indexDirective starts a line of a migration, and is followed by NAME ON TABLE (COLUMNS) and
// optional clauses. The index is built after the migration's transaction, without blocking writes.
// A later migration can drop it, and declare it again with another definition.
const indexDirective = "-- +troupe Index "

const indexPoll = 500 * time.Millisecond

type index struct{ name, table, definition string }

func indexesOf(steps []string) (all []index) {
	for line := range strings.Lines(strings.Join(steps, "\n")) {
		if rest, ok := strings.CutPrefix(strings.TrimSpace(line), indexDirective); ok {
			name, rest, _ := strings.Cut(rest, " ON ")
			table, definition, _ := strings.Cut(rest, " ")
			all = slices.DeleteFunc(all, func(x index) bool { return x.name == name })
			all = append(all, index{name, table, definition})
		}
	}
	return all
}

// An indexBuilder builds the indexes that are missing, and again those whose build was interrupted.
// The catalog is the only record of progress, so any node can resume.
type indexBuilder struct {
	catalog pool
	builds  pool
	schema  string
	indexes []index
}

// An indexState is what the catalog says about an index.
type indexState struct {
	exists, valid bool
	busy          bool   // a session is building or dropping an index of the table
	blockers      string // the transactions for which that session waits
}

func (b indexBuilder) state(ctx context.Context, x index) (state indexState, err error) {
	q := script{replication: unconfirmed}
	q.add(`
WITH builders AS (
	SELECT pid FROM pg_locks WHERE relation = to_regclass($2) AND mode = 'ShareUpdateExclusiveLock'
		AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
		AND pid NOT IN (SELECT pid FROM pg_stat_progress_vacuum)
), blockers AS (
	SELECT DISTINCT unnest(pg_blocking_pids(pid)) AS pid FROM builders ORDER BY 1 LIMIT 3
)
SELECT to_regclass($1) IS NOT NULL, EXISTS (SELECT FROM pg_index WHERE indexrelid = to_regclass($1) AND indisvalid),
	EXISTS (TABLE builders),
	(SELECT coalesce(string_agg(CASE WHEN b.pid = 0 THEN 'a prepared transaction'
		ELSE format('process %s (role %s, application %L)', b.pid, usename, application_name) END, ', ' ORDER BY b.pid), '')
	FROM blockers b LEFT JOIN pg_stat_activity USING (pid))`, x.name, x.table).
		into(&state.exists, &state.valid, &state.busy, &state.blockers)
	err = b.catalog.run(ctx, &q)
	return state, err
}

// buildAll returns when all indexes are valid. It waits for another node's build.
func (b indexBuilder) buildAll(ctx context.Context) error {
	for _, x := range b.indexes {
		for done := false; !done; {
			var err error
			if done, err = b.advance(ctx, x); err != nil {
				return fmt.Errorf("build index %s: %w", x.name, err)
			}
		}
	}
	return nil
}

func (b indexBuilder) advance(ctx context.Context, x index) (done bool, err error) {
	state, err := b.state(ctx, x)
	switch {
	case err != nil || state.valid:
		return err == nil, err
	case state.busy:
		wake.Sleep(ctx, indexPoll)
		return false, ctx.Err()
	}
	statement := "DROP INDEX CONCURRENTLY IF EXISTS " + pgx.Identifier{b.schema, x.name}.Sanitize()
	if !state.exists {
		statement = fmt.Sprintf("CREATE INDEX CONCURRENTLY IF NOT EXISTS %s ON %s %s", x.name, pgx.Identifier{b.schema, x.table}.Sanitize(), x.definition)
	}
	err = b.run(ctx, statement)
	if hasCode(err, "40P01") {
		return false, nil // a deadlock with a node that started at the same moment
	}
	return false, err
}

// run runs a statement that builds or drops an index, and that no timeout may end.
//
// A pooler that needs transaction blocks may hold messages back until Sync, and would never answer
// withoutTimeouts. An earlier Sync is no cure: if the statement failed, the pooler's next client would get
// our settings. So behind such a pooler, the statement runs only if there is no timeout to turn off.
func (b indexBuilder) run(ctx context.Context, statement string) error {
	if b.builds.framing == inTransactionBlock {
		timeouts, err := b.exec(ctx, `SELECT`+fromTimeouts+` AND setting <> '0'`)
		if err != nil {
			return err
		}
		if timeouts.RowsAffected() == 0 {
			_, err = b.exec(ctx, statement)
			return err
		}
		refusal, err := b.builds.probe(ctx, func(ctx context.Context, conn *pgx.Conn) error {
			return withoutTimeouts(ctx, conn.PgConn(), `SELECT 1`)
		})
		if err != nil {
			return err
		}
		if refusal != nil {
			return fmt.Errorf(`a pooler does not let the build turn off statement_timeout, lock_timeout and transaction_timeout: `+
				`run "troupe migrate" with a URL that reaches the server directly (before a Sync: %w)`, refusal)
		}
	}
	return b.builds.conns.AcquireFunc(ctx, func(c *pgxpool.Conn) error { return withoutTimeouts(ctx, c.Conn().PgConn(), statement) })
}

// exec sends a statement as a plain query, with the session's own settings.
func (b indexBuilder) exec(ctx context.Context, statement string) (tag pgconn.CommandTag, err error) {
	err = b.builds.conns.AcquireFunc(ctx, func(c *pgxpool.Conn) error {
		results, err := c.Conn().PgConn().Exec(ctx, statement).ReadAll()
		if len(results) > 0 {
			tag = results[0].CommandTag
		}
		return err
	})
	return tag, err
}

// withoutTimeouts runs a statement that cannot be part of a transaction, so SET LOCAL does not reach
// it. It changes the session's settings and resets them. If it fails, the connection is closed.
//
// The only Sync is sent after everything has succeeded. Until then a pooler regards the server
// connection as busy, and discards it if we leave. After an earlier Sync, PgBouncer would pass it to
// another client, with our settings and our remaining replies.
func withoutTimeouts(ctx context.Context, conn *pgconn.PgConn, statement string) error {
	pipeline := conn.StartPipeline(ctx)
	err := runBeforeSync(pipeline,
		`BEGIN`, `SELECT set_config(name, '0', false)`+fromTimeouts, `COMMIT`,
		statement,
		`BEGIN`, `SELECT set_config(name, NULL, false)`+fromTimeouts, `COMMIT`)
	if err == nil {
		err = pipeline.Sync()
	}
	return cmp.Or(err, pipeline.Close()) // without a Sync, Close closes the connection
}

// runBeforeSync sends statements and reads their results, up to the first error.
func runBeforeSync(pipeline *pgconn.Pipeline, statements ...string) error {
	for _, sql := range statements {
		pipeline.SendQueryParams(sql, nil, nil, nil, nil)
	}
	pipeline.SendFlushRequest()
	err := pipeline.Flush()
	if err != nil {
		return err
	}
	for range statements {
		result, err := pipeline.GetResults()
		if rows, ok := result.(*pgconn.ResultReader); ok && err == nil {
			_, err = rows.Close()
		}
		if err != nil {
			return err
		}
	}
	return nil
}
