package sqlite

import (
	"context"
	"database/sql"
	"embed"
	"fmt"
	"strings"
)

//go:embed migrations/*.sql
var migrations embed.FS

// A migration leads from one version to the next. The files and the version table are those of goose,
// which earlier releases run. Goose itself is not used, because `go mod tidy` would download the
// second SQLite that its tests import.
type migration struct{ up, down string }

// steps returns the migrations. Step i leads to version i+1.
func steps() (all []migration) {
	files, _ := migrations.ReadDir("migrations") // embedded files are always readable
	for _, f := range files {
		text, _ := migrations.ReadFile("migrations/" + f.Name())
		up, down, _ := strings.Cut(string(text), "-- +goose Down")
		all = append(all, migration{up, down})
	}
	return all
}

// migrate brings the tables up to date. Several processes may do that at once. It takes no lock if
// there is nothing to do, and accepts a newer schema.
func migrate(ctx context.Context, db *sql.DB) (err error) {
	const tries = 5 // each waits for another process's migration until the busy timeout
	for range tries {
		err = migrateOnce(ctx, db)
		if err == nil || ctx.Err() != nil {
			break
		}
	}
	return err
}

func migrateOnce(ctx context.Context, db *sql.DB) error {
	all := steps()
	_, version, err := readVersion(ctx, db)
	for err == nil && version < len(all) {
		version, err = applyNext(ctx, db, all)
	}
	if err != nil {
		return fmt.Errorf("bring the tables up to date: %w", err)
	}
	return nil
}

// applyNext applies the first missing migration, if there still is one, and returns the new version.
func applyNext(ctx context.Context, db *sql.DB, all []migration) (version int, err error) {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return 0, err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after a commit
	table, version, err := readVersion(ctx, tx)
	if err != nil || version >= len(all) {
		return version, err
	}
	script := fmt.Sprintf(`
CREATE TABLE IF NOT EXISTS %[1]s (
	id INTEGER PRIMARY KEY AUTOINCREMENT, version_id INTEGER NOT NULL, is_applied INTEGER NOT NULL, tstamp TIMESTAMP DEFAULT (datetime('now')));
INSERT INTO %[1]s (version_id, is_applied) SELECT 0, 1 WHERE NOT EXISTS (SELECT 1 FROM %[1]s);
%[2]s
INSERT INTO %[1]s (version_id, is_applied) VALUES (%[3]d, 1)`, table, all[version].up, version+1)
	if _, err := tx.ExecContext(ctx, script); err != nil {
		return 0, fmt.Errorf("migration %d: %w", version+1, err)
	}
	return version + 1, tx.Commit()
}

// readVersion returns the name of the version table, which may not exist yet, and the schema's version.
func readVersion(ctx context.Context, db querier) (table string, version int, err error) {
	var exists bool
	table, err = versionTable(ctx, db)
	if err == nil {
		err = db.QueryRowContext(ctx, `SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = ?)`, table).Scan(&exists)
	}
	if err == nil && exists {
		err = db.QueryRowContext(ctx, `SELECT coalesce(max(version_id), 0) FROM `+table).Scan(&version)
	}
	return table, version, err
}

// versionTable returns "migrations", unless the application has a table of that name. Ours has
// goose's columns, and no version above 0 until our other tables exist.
func versionTable(ctx context.Context, db querier) (string, error) {
	const (
		foreign = `
SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = 'troupe_migrations'),
	count(*), count(*) FILTER (WHERE name = 'version_id') FROM pragma_table_info('migrations')`
		used = `
SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = 'troupe_migrations')
	OR EXISTS (SELECT 1 FROM migrations WHERE version_id > 0)
	AND NOT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = 'runners')`
	)
	var taken bool
	var columns, versions int
	err := db.QueryRowContext(ctx, foreign).Scan(&taken, &columns, &versions)
	if err == nil && versions > 0 {
		err = db.QueryRowContext(ctx, used).Scan(&taken)
	}
	if taken || columns > 0 && versions == 0 {
		return "troupe_migrations", err
	}
	return "migrations", err
}
