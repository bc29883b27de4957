package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe/internal/storage/storecopy"
)

// A copyTarget implements [storecopy.Target]. Unlike the store, it keeps a transaction open between
// round trips. All its settings and locks end with that, so it too works behind PgBouncer.
type copyTarget struct {
	store   *Store
	conn    *pgxpool.Conn
	loading bool // it has found the tables empty
}

// copyLock and the schema's hash are the advisory lock that serializes copies.
const copyLock = 731_057_962

// copyLockWait lets the server notice that an earlier copy was killed.
const copyLockWait = 10 * time.Second

// Nodes of every release read the version table first. While a copy is unfinished, a view that
// raises an error has its name.
const (
	blockNodes = `
DECLARE
	versions text := ` + versionTable + `;
BEGIN
	CREATE FUNCTION troupe_copy_unfinished() RETURNS bigint LANGUAGE plpgsql AS
		'BEGIN RAISE ''"troupe copy" into this schema is running or was interrupted: let it finish, or repeat it''; END';
	EXECUTE format('ALTER TABLE %I RENAME TO troupe_copy_versions', versions);
	EXECUTE format('CREATE VIEW %I AS SELECT troupe_copy_unfinished() AS version_id', versions);
	EXECUTE format('GRANT SELECT ON %I TO PUBLIC', versions);
END`
	admitNodes = `
DECLARE
	versions text := ` + versionTable + `;
BEGIN
	IF to_regclass('troupe_copy_versions') IS NOT NULL THEN
		EXECUTE format('DROP VIEW %I', versions);
		EXECUTE format('ALTER TABLE troupe_copy_versions RENAME TO %I', versions);
		DROP FUNCTION troupe_copy_unfinished();
	END IF;
END`
)

func openCopyTarget(ctx context.Context, url, schema string, timeout time.Duration) (storecopy.Target, error) {
	timeout = min(max(timeout, time.Millisecond), time.Hour)
	connecting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	s, err := newStore(connecting, Config{URL: url, Schema: schema, Timeout: timeout})
	if err != nil {
		return nil, err
	}
	conn, err := s.data.conns.Acquire(connecting)
	if err != nil {
		_ = s.Close() // never fails
		return nil, fmt.Errorf("connect to PostgreSQL: %w", err)
	}
	return &copyTarget{store: s, conn: conn}, nil
}

// run executes a script in the open transaction, if there is one.
func (c *copyTarget) run(ctx context.Context, s *script) error {
	ctx, cancel := context.WithTimeout(ctx, c.store.timeout)
	defer cancel()
	s.replication = alwaysWrites // Commit adds the barrier
	err := c.store.data.exchange(ctx, c.conn.Conn(), s)
	if hasCode(err, codeLockTimeout) {
		return fmt.Errorf("another copy, a node or a backup is using schema %q: %w", c.store.schema, err)
	}
	return err
}

// Begin commits the empty tables together with the block on nodes, and begins the transaction of the rows.
func (c *copyTarget) Begin(ctx context.Context) (occupied string, err error) {
	occupied, err = c.beginEmpty(ctx)
	if err != nil || occupied != "" {
		return occupied, err
	}
	var create, prepare script
	create.add(`DO $1`, literal(admitNodes))
	migrator{schema: c.store.schema}.addMigrations(&create)
	create.add(`DO $1`, literal(blockNodes))
	create.add(`COMMIT`)
	if err := c.run(ctx, &create); err != nil {
		return "", err
	}
	occupied, err = c.beginEmpty(ctx)
	if err != nil || occupied != "" {
		return occupied, err
	}
	// The timeout frees the locks if this machine vanishes, and TRUNCATE the space of an interrupted copy.
	prepare.add(`SET LOCAL idle_in_transaction_session_timeout = $1`, milliseconds(c.store.timeout))
	prepare.add(`TRUNCATE ` + copyTables())
	for _, x := range indexesOf(steps()) {
		prepare.add(`CREATE INDEX IF NOT EXISTS ` + x.name + ` ON ` + x.table + ` ` + x.definition)
	}
	c.loading = true
	return "", c.run(ctx, &prepare)
}

func copyTables() string {
	names := []string{"runners", "seats"} // they reference others
	for _, t := range storecopy.Tables {
		names = append(names, t.Name)
	}
	return strings.Join(names, ", ")
}

// beginEmpty begins a transaction, and returns a table that has rows or else locks all that exist.
// It looks before it locks, so a mistaken URL does not hold up a running cluster.
func (c *copyTarget) beginEmpty(ctx context.Context) (occupied string, err error) {
	var begin, lock script
	var name string
	var existing []string
	begin.add(`BEGIN`)
	begin.add(`SELECT set_config(name, '0', true) FROM pg_settings WHERE name IN ('transaction_timeout', 'idle_in_transaction_session_timeout')`)
	begin.add(`SELECT set_config('lock_timeout', $1, true)`, milliseconds(min(copyLockWait, c.store.timeout/2)))
	begin.add(`SELECT pg_advisory_xact_lock($1, hashtext($2))`, number(copyLock), literal(c.store.schema))
	begin.add(`SELECT name FROM string_to_array($1, ', ') names, unnest(names) name WHERE to_regclass(name) IS NOT NULL AND (`+versionTable+`) IS NOT NULL`,
		literal(copyTables())).into(&name).each(func() { existing = append(existing, name) })
	if err := c.run(ctx, &begin); err != nil || len(existing) == 0 {
		return "", err
	}
	occupied, err = c.firstOccupied(ctx, new(script), existing)
	if err != nil || occupied != "" {
		return occupied, err
	}
	lock.add(`LOCK TABLE ` + strings.Join(existing, ", "))
	return c.firstOccupied(ctx, &lock, existing)
}

// firstOccupied runs s, and then looks for a table with rows.
func (c *copyTarget) firstOccupied(ctx context.Context, s *script, tables []string) (string, error) {
	var found []*result
	for _, name := range tables {
		found = append(found, s.add(`SELECT FROM `+name+` LIMIT 1`))
	}
	if err := c.run(ctx, s); err != nil {
		return "", err
	}
	for i, r := range found {
		if r.rows > 0 {
			return tables[i], nil
		}
	}
	return "", nil
}

func (c *copyTarget) Write(ctx context.Context, t storecopy.Table, rows []storecopy.Row) error {
	ctx, cancel := context.WithTimeout(ctx, c.store.timeout)
	defer cancel()
	source := pgx.CopyFromSlice(len(rows), func(i int) ([]any, error) { return rows[i], nil })
	_, err := c.conn.CopyFrom(ctx, pgx.Identifier{t.Name}, t.ColumnNames(), source)
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Detail != "" {
		return fmt.Errorf("%w: %.300s", err, e.Detail) // it names the row
	}
	return err
}

func (c *copyTarget) SetLastID(ctx context.Context, t storecopy.Table, id int64) error {
	var s script
	s.add(`SELECT setval(pg_get_serial_sequence($1, 'id'), greatest($2, 1), $2 > 0)`, literal(t.Name), id)
	return c.run(ctx, &s)
}

// Read limits the wait for each row, and not the whole query.
func (c *copyTarget) Read(ctx context.Context, t storecopy.Table, each func(storecopy.Row) error) error {
	var s script
	s.add(`SET LOCAL statement_timeout = 0`) // until the next script
	if err := c.run(ctx, &s); err != nil {
		return err
	}
	query, fields := storecopy.Scan{Table: t}.SQL(quotedName, ""), storecopy.NewFields(t, false)
	return streamRows(ctx, c.conn.Conn(), c.store.timeout, c.store.timeout, query, fields, func() error { return each(storecopy.RowOf(fields)) })
}

func (c *copyTarget) Commit(ctx context.Context) error {
	var s script
	if c.loading {
		s.add(`DO $1`, literal(admitNodes))
	}
	s.add(barrier)
	s.add(`COMMIT`)
	return c.run(ctx, &s)
}

func (c *copyTarget) Close() error {
	c.conn.Release() // the pool closes a connection that is in a transaction
	return c.store.Close()
}
