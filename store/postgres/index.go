package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// indexDirective starts a line of a migration, and is followed by NAME ON TABLE (COLUMNS) and
// optional clauses. The index is built after the migration's transaction, without blocking writes.
const indexDirective = "-- +troupe Index "

const indexPoll = 200 * time.Millisecond

type index struct{ name, table, definition string }

func indexesOf(steps []string) (all []index) {
	for line := range strings.Lines(strings.Join(steps, "\n")) {
		if rest, ok := strings.CutPrefix(strings.TrimSpace(line), indexDirective); ok {
			name, rest, _ := strings.Cut(rest, " ON ")
			table, definition, _ := strings.Cut(rest, " ")
			all = append(all, index{name, table, definition})
		}
	}
	return all
}

// buildIndexes builds those that are missing, and again those whose build was interrupted. The
// catalog is the only record of progress, so any node can resume. It waits for another node's build.
func (m migrator) buildIndexes(ctx context.Context, all []index) error {
	for _, x := range all {
		for done := false; !done; {
			var err error
			if done, err = m.advanceIndex(ctx, x); err != nil {
				return fmt.Errorf("build index %s: %w", x.name, err)
			}
		}
	}
	return nil
}

func (m migrator) advanceIndex(ctx context.Context, x index) (done bool, err error) {
	var valid *bool
	var busy bool
	var q script
	q.add(`SELECT (SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass($1)),
	EXISTS (SELECT FROM pg_locks WHERE relation = to_regclass($2) AND mode = 'ShareUpdateExclusiveLock'
		AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
		AND pid NOT IN (SELECT pid FROM pg_stat_progress_vacuum))`, x.name, x.table).into(&valid, &busy)
	switch err := m.pool.run(ctx, &q); {
	case err != nil || valid != nil && *valid:
		return err == nil, err
	case busy:
		select {
		case <-time.After(indexPoll):
		case <-ctx.Done():
		}
		return false, ctx.Err()
	}
	statement := "DROP INDEX CONCURRENTLY IF EXISTS " + pgx.Identifier{m.schema, x.name}.Sanitize()
	if valid == nil {
		statement = fmt.Sprintf("CREATE INDEX CONCURRENTLY IF NOT EXISTS %s ON %s %s", x.name, pgx.Identifier{m.schema, x.table}.Sanitize(), x.definition)
	}
	_, err = m.pool.conns.Exec(ctx, statement) // alone in its message, since it cannot run in a transaction
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == "40P01" {
		return false, nil // a deadlock with a node that started at the same moment
	}
	return false, err
}
