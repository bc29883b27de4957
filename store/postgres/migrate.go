package postgres

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/storage/pgtables"
)

// ErrNotMigrated is returned by [Open] with [Config.NoMigrate] if tables are missing or outdated.
var ErrNotMigrated = errors.New(`postgres: the schema is not up to date: run "troupe migrate URL", or call Migrate`)

// Migrate creates the schema or brings it up to date, then disconnects. Use it to run migrations
// as a deployment step, under a role with more privileges than the nodes have. It is idempotent
// and safe to run concurrently. Unlike [Open], it waits until the indexes are built.
func Migrate(ctx context.Context, c Config) error {
	s, err := newStore(ctx, c)
	if err != nil {
		return err
	}
	defer s.Close()
	m := migrator{s.control, s.schema}
	version, err := m.version(ctx)
	if err == nil && version < len(steps()) {
		err = m.apply(ctx)
	}
	err = errors.Join(err, s.checkSequences(ctx))
	if err == nil {
		err = s.indexBuilder().buildAll(ctx)
	}
	if err == nil {
		err = s.control.run(ctx, new(script)) // waits until the standbys have all of that
	}
	if err != nil {
		return fmt.Errorf("migrate schema %q in PostgreSQL: %w", s.schema, err)
	}
	return nil
}

//go:embed migrations/*.sql
var migrations embed.FS

// steps returns the migrations. Step i leads to version i+1. A function is defined only by the last step that has changed
// it, unless a trigger needs it sooner. That is enough, because one transaction applies all missing steps.
func steps() (all []string) {
	files, _ := migrations.ReadDir("migrations") // embedded files are always readable
	for _, f := range files {
		text, _ := migrations.ReadFile("migrations/" + f.Name())
		all = append(all, string(text))
	}
	return all
}

// objects returns what the migrations create.
var objects = sync.OnceValue(func() pgtables.Objects { return pgtables.ObjectsOf(strings.Join(steps(), "\n")) })

// storeTables returns an SQL array of the store's tables, with the version table.
func storeTables() string { return `array_append(` + objects().Tables + `, ` + versionTable + `)` }

// A migrator applies migrations. The version table has the form of goose's. Goose itself is not used
// because it holds locks across round trips.
type migrator struct {
	pool   pool
	schema string
}

const (
	codeLockTimeout = "55P03"
	codeNoPrivilege = "42501"
)

// lock is the advisory lock that serializes migrations.
const lock int64 = 7_310_579_624_011

// versionTable is an expression for the name of our version table, or NULL if there is none. A
// table called migrations is the application's unless our first migration was applied beside it.
const versionTable = `CASE
	WHEN to_regclass('troupe_migrations') IS NOT NULL THEN 'troupe_migrations'
	WHEN to_regclass('runners') IS NOT NULL AND to_regprocedure('clock()') IS NOT NULL THEN 'migrations' END`

func (m migrator) version(ctx context.Context) (version int, err error) {
	find, read := script{replication: unconfirmed}, script{replication: unconfirmed}
	var table *string
	find.add(`SELECT ` + versionTable).into(&table)
	if err := m.pool.run(ctx, &find); err != nil || table == nil {
		return 0, err
	}
	read.add(`SELECT coalesce(max(version_id), 0) FROM ` + *table).into(&version)
	err = m.pool.run(ctx, &read)
	return version, err
}

// prepare makes sure that the schema is usable. A newer one is, since a migration keeps what the previous release uses.
func (m migrator) prepare(ctx context.Context, migrate bool) (created bool, err error) {
	version, err := m.version(ctx)
	latest := len(steps())
	if err == nil && version == 0 {
		err = m.checkMisplaced(ctx)
	}
	switch {
	case err != nil || version >= latest:
		return false, err
	case !migrate:
		return false, fmt.Errorf("%w (version %d, need %d)", ErrNotMigrated, version, latest)
	}
	return version == 0, m.apply(ctx)
}

// checkMisplaced recognizes what an earlier release left behind a pooler that ignored its
// search_path: an empty schema, and the tables in public. New tables would hide that data.
func (m migrator) checkMisplaced(ctx context.Context) error {
	s := script{replication: unconfirmed}
	found := s.add(`
SELECT FROM pg_tables
WHERE schemaname = 'public' AND tablename IN ('leases', 'runners', 'rings', 'seats')
HAVING count(*) = 4 AND current_schema() = $1::name AND NOT EXISTS (SELECT FROM pg_tables WHERE schemaname = $1::name)`, m.schema)
	if err := m.pool.run(ctx, &s); err != nil || found.rows == 0 {
		return err
	}
	return errors.New(`it is empty, but schema public has Troupe's tables: set Schema to "public" to use them, or run Migrate to start with new ones`)
}

// fromTimeouts selects the settings with which a role, a database or the server could end a migration.
// The last exists from PostgreSQL 17 on.
const fromTimeouts = ` FROM pg_settings WHERE name IN ('statement_timeout', 'lock_timeout', 'transaction_timeout')`

// apply runs all missing migrations in one transaction.
func (m migrator) apply(ctx context.Context) error {
	var s script
	m.addMigrations(&s)
	err := m.pool.run(ctx, &s)
	if hasCode(err, codeLockTimeout) {
		return fmt.Errorf("%s holds a table that the migration must alter; try again when it has ended: %w", m.oldestHolder(ctx), err)
	}
	if hasCode(err, codeNoPrivilege) {
		return fmt.Errorf(`%w: name a schema that this role owns with %s=NAME in the URL, or run "troupe migrate" as the owner`, err, drivers.SchemaParameter)
	}
	return err
}

func (m migrator) addMigrations(s *script) {
	s.add(`SELECT set_config(name, '0', true)` + fromTimeouts)
	s.add(`SELECT pg_advisory_xact_lock($1)`, lock)
	s.add(`DO $1`, literal(migrationBlock(m.schema)))
}

// migrationBlock returns the PL/pgSQL block that applies the missing migrations. The schema must be the search path.
func migrationBlock(schema string) string {
	return pgtables.Closing(storeTables(), `DECLARE
	target name := `+pgtables.Literal(schema)+`;
	steps text[] := ARRAY[$migration$
`+strings.Join(steps(), "$migration$, $migration$\n")+`$migration$];
	versions text;
	applied integer;
	hidden text;
BEGIN
	IF NOT EXISTS (SELECT FROM pg_namespace WHERE nspname = target) THEN
		EXECUTE 'CREATE SCHEMA ' || quote_ident(target); -- IF NOT EXISTS would need the privilege even if it exists
	END IF;
	versions := `+versionTable+`;
	IF versions IS NULL THEN
		versions := CASE WHEN to_regclass('migrations') IS NULL THEN 'migrations' ELSE 'troupe_migrations' END;
		`+refuseHiding()+`
		EXECUTE format('CREATE TABLE %I (
			id integer PRIMARY KEY GENERATED BY DEFAULT AS IDENTITY, version_id bigint NOT NULL,
			is_applied boolean NOT NULL, tstamp timestamp NOT NULL DEFAULT now())', versions);
		EXECUTE format('INSERT INTO %I (version_id, is_applied) VALUES (0, true)', versions);
	END IF;
	EXECUTE format('SELECT max(version_id) FROM %I', versions) INTO applied;
	IF applied IS NULL THEN
		RAISE 'the table %.% is empty, as after a schema-only dump or a TRUNCATE: restore its rows, or drop Troupe''s tables and functions if they hold no data', target, versions;
	END IF;
	FOR v IN applied + 1 .. cardinality(steps) LOOP
		EXECUTE steps[v];
		EXECUTE format('INSERT INTO %I (version_id, is_applied) VALUES (%s, true)', versions, v);
	END LOOP;
END`)
}

// oldestHolder describes the oldest other transaction with a lock in the schema.
func (m migrator) oldestHolder(ctx context.Context) string {
	holder, q := "another transaction", script{replication: unconfirmed}
	q.add(`
SELECT format('process %s (role %s, application %L)', pid, usename, application_name)
FROM pg_locks l JOIN pg_class c ON c.oid = l.relation JOIN pg_stat_activity USING (pid)
WHERE c.relnamespace = to_regnamespace(quote_ident($1)) AND datname = current_database() AND pid <> pg_backend_pid()
ORDER BY xact_start NULLS FIRST LIMIT 1`, m.schema).into(&holder)
	_ = m.pool.run(ctx, &q) // the name is only a help
	return holder
}
