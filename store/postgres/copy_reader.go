package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/internal/storage/storecopy"
)

// A copyReader implements [storecopy.Reader]. It needs only the privilege to read, takes no lock that a writer would
// wait for, and works on a standby. Its queries share no snapshot: they are consistent because CheckUnchanged
// confirms that no table has changed from before the first to after the last.
type copyReader struct {
	store  *Store
	stamps map[string]tableStamp // by name, from Count
}

// A tableStamp changes with every insertion, update and deletion, because each version of a row has the ID of the
// transaction that has written it.
type tableStamp struct {
	rows         int64
	transactions string // the sum of those IDs
}

func openCopyReader(ctx context.Context, url, schema string, timeout time.Duration) (storecopy.Reader, error) {
	timeout = min(max(timeout, time.Millisecond), 24*time.Hour)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	s, err := newStore(ctx, Config{URL: url, Schema: schema, Timeout: min(timeout, time.Hour), readOnly: true})
	if err != nil {
		return nil, err
	}
	s.timeout = timeout
	version, err := migrator{s.control, s.schema}.version(ctx)
	switch latest := len(steps()); {
	case err != nil:
	case version == 0:
		err = fmt.Errorf("the schema %q has no tables of Troupe: check the URL and --schema", s.schema)
	case version < latest:
		err = fmt.Errorf(`the source's schema has version %d: bring it to %d with "troupe migrate" first`, version, latest)
	case version > latest:
		err = fmt.Errorf("the source's schema has version %d, and this command knows %d: use the command of the nodes' release", version, latest)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return &copyReader{s, map[string]tableStamp{}}, nil
}

// firstRowTimeouts is the number of timeouts that a query may take until its first row. A sort or a count sends none until it has
// read the whole table, and other queries may first have to pass many dead rows.
const firstRowTimeouts = 30

// query has a connection of its own, so any number can be under way. With sorts, PostgreSQL reads each page of a table once,
// and needs as much temporary space. Otherwise, or if the session has enable_sort=off, it reads in the order of an index,
// which can visit another page for each row.
func (c *copyReader) query(ctx context.Context, sorts bool, sql string, fields []any, each func() error, args ...any) error {
	starting, cancel := context.WithTimeout(ctx, c.store.timeout)
	defer cancel()
	pooled, err := c.store.data.conns.Acquire(starting)
	if err != nil {
		return fmt.Errorf("connect to PostgreSQL: %w", err)
	}
	conn := pooled.Hijack()
	defer conn.Close(ctx)
	begin := script{replication: unconfirmed}
	begin.add(`BEGIN READ ONLY`)
	begin.add(`SELECT set_config(name, '0', true) FROM pg_settings
		WHERE name IN ('transaction_timeout', 'idle_in_transaction_session_timeout', 'statement_timeout', 'jit', 'row_security')`)
	if sorts {
		begin.add(`SELECT set_config('enable_indexscan', 'off', true) WHERE current_setting('enable_sort')::boolean`)
	} else {
		begin.add(`SET LOCAL enable_sort = off`)
	}
	if err := c.store.data.exchange(starting, conn, &begin); err != nil {
		return err
	}
	patience := firstRowTimeouts * c.store.timeout
	err = streamRows(ctx, conn, patience, c.store.timeout, sql, fields, func() error {
		patience = c.store.timeout
		return each()
	}, args...)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("PostgreSQL has sent no row for %v: raise --timeout for a large table: %w", patience, err)
	}
	return err
}

// streamRows limits the wait for each row, and neither the whole query nor the time that each takes.
func streamRows(ctx context.Context, conn *pgx.Conn, firstRow, timeout time.Duration, sql string, fields []any, each func() error, args ...any) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(firstRow, func() { cancel(context.DeadlineExceeded) })
	defer silence.Stop()
	rows, _ := conn.Query(ctx, sql, append([]any{pgx.QueryExecModeDescribeExec}, args...)...) // rows has the error; the mode reads binary values
	_, err := pgx.ForEachRow(rows, fields, func() error {
		silence.Stop()
		defer silence.Reset(timeout)
		err := each()
		if err != nil {
			cancel(err) // otherwise pgx would read the remaining rows
		}
		return err
	})
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func (c *copyReader) queryRow(ctx context.Context, sql string, fields []any, args ...any) error {
	return c.query(ctx, false, sql, fields, func() error { return nil }, args...)
}

func (c *copyReader) CheckStopped(ctx context.Context) error {
	var count int64
	var address string
	var left time.Duration
	const nodes = `SELECT count(*), coalesce(min(address), ''), coalesce(max(until) - clock(), '0') FROM runners WHERE until > clock()`
	if err := c.queryRow(ctx, nodes, []any{&count, &address, &left}); err != nil {
		return fmt.Errorf("look for running nodes in the source: %w", err)
	}
	if count > 0 {
		return storecopy.NodesAreRunning(count, address, left)
	}
	return nil
}

func (c *copyReader) stamp(ctx context.Context, table string) (s tableStamp, err error) {
	err = c.queryRow(ctx, `SELECT count(*), coalesce(sum(xmin::text::bigint), 0)::text FROM `+table, []any{&s.rows, &s.transactions})
	return s, err
}

func (c *copyReader) Count(ctx context.Context, t storecopy.Table) (int64, error) {
	s, err := c.stamp(ctx, t.Name)
	c.stamps[t.Name] = s
	return s.rows, err
}

// Scan falls back to an index if a sort runs out of time or space.
func (c *copyReader) Scan(ctx context.Context, s storecopy.Scan, each func(storecopy.Row) error) error {
	fields, sorts, began := storecopy.NewFields(s.Table, false), len(s.Order) > 0, false
	deliver := func() error {
		began = true
		return each(storecopy.RowOf(fields))
	}
	err := c.query(ctx, sorts, s.SQL(quotedName, `"C"`), fields, deliver)
	if sortFailed := err != nil && sorts && !began; sortFailed && ctx.Err() == nil {
		if s.SortFailed != nil {
			s.SortFailed(err)
		}
		return c.query(ctx, false, s.SQL(quotedName, `"C"`), fields, deliver)
	}
	return err
}

func quotedName(c storecopy.Column) string { return `"` + c.Name + `"` }

// LastID includes the IDs of deleted rows if the role may read the sequence.
func (c *copyReader) LastID(ctx context.Context, t storecopy.Table) (id int64, err error) {
	const generated = `SELECT last_value FROM pg_sequences WHERE format('%I.%I', schemaname, sequencename) = pg_get_serial_sequence($1, 'id')`
	err = c.queryRow(ctx, `SELECT greatest(max(id), (`+generated+`), 0) FROM `+t.Name, []any{&id}, t.Name)
	return id, err
}

func (c *copyReader) CheckUnchanged(ctx context.Context) error {
	for table, before := range c.stamps {
		now, err := c.stamp(ctx, table)
		if err != nil {
			return fmt.Errorf("check the source's table %s for changes: %w", table, err)
		}
		if now != before {
			return fmt.Errorf("the source's table %s was changed during the copy: stop all nodes, including call-only ones", table)
		}
	}
	return c.CheckStopped(ctx)
}

func (c *copyReader) Close() error { return c.store.Close() }
