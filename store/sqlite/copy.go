package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/storage/storecopy"
)

// A copySource implements [storecopy.Source]. It applies no migration.
type copySource struct {
	*snapshot
	version int
	tables  []string // all but SQLite's own and the version table
}

func openCopySource(ctx context.Context, url string) (storecopy.Source, error) {
	path := strings.TrimPrefix(url, "sqlite:")
	snap, err := openSnapshot(ctx, path)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	s := &copySource{snapshot: snap}
	if err := s.readSchema(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("open %s: %w", path, err), s.Close())
	}
	return s, nil
}

func (s *copySource) readSchema(ctx context.Context) error {
	versions, version, err := readVersion(ctx, s.tx)
	switch {
	case err != nil:
		return err
	case version == 0:
		return errors.New("it has no tables of Troupe: check the path, and that its -wal file is beside it")
	case version > len(steps()):
		return fmt.Errorf("its schema has version %d, and this command knows %d: use the command of the nodes' release", version, len(steps()))
	}
	s.version = version
	var name string
	const list = `SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT GLOB 'sqlite_*' AND name <> ? ORDER BY name`
	s.tables, err = allRows(ctx, s.tx, list, []any{versions}, &name, &name)
	return err
}

func (s *copySource) CheckStopped(ctx context.Context) error {
	var n, micros int64
	var name string
	const nodes = `SELECT count(*), coalesce(min(address), ''), coalesce(max(` + left + `), 0) FROM runners WHERE ` + left + ` > 0`
	err := s.tx.QueryRowContext(ctx, nodes).Scan(&n, &name, &micros)
	if err != nil {
		return fmt.Errorf("look for running nodes in the source: %w", err)
	}
	if n > 0 {
		return storecopy.NodesAreRunning(n, name, time.Duration(micros)*time.Microsecond)
	}
	return nil
}

func (s *copySource) CheckIdle(ctx context.Context) error {
	err := s.CheckStopped(ctx)
	if err != nil {
		return err
	}
	var n int64
	var name, run string
	if slices.Contains(s.tables, "troupe_outbox") {
		err = s.tx.QueryRowContext(ctx, `SELECT count(*) FROM troupe_outbox`).Scan(&n)
	}
	if err == nil && n > 0 {
		return fmt.Errorf("troupe_outbox has messages that a copy would lose (%d): run the nodes on the file, without new requests, until the table is empty", n)
	}
	if err == nil && slices.Contains(s.tables, "troupe_steps") {
		const results = `SELECT count(*) OVER (), workflow, coalesce(run, '') FROM troupe_steps WHERE erased = 0 LIMIT 1`
		err = s.tx.QueryRowContext(ctx, results).Scan(&n, &name, &run)
	}
	if err == nil && n > 0 {
		return fmt.Errorf("troupe_steps has results that are not erased (%d), such as one of run %.200q of workflow %.200q, and a copy could repeat their steps: "+
			"run the nodes on the file, without new requests, until no row has erased = 0", n, run, name)
	}
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return fmt.Errorf("look for open work in the source: %w", err)
	}
	return nil
}

func (s *copySource) OtherTables(context.Context) ([]string, error) {
	return slices.DeleteFunc(slices.Clone(s.tables), func(name string) bool {
		since, omitted := storecopy.Omitted[name]
		copied := slices.ContainsFunc(storecopy.Tables, func(t storecopy.Table) bool { return t.Name == name && s.has(t) })
		return copied || omitted && since <= s.version
	}), nil
}

// has reports whether the schema has a table. Before that, one of its name is the application's.
func (s *copySource) has(t storecopy.Table) bool { return t.Since <= s.version }

func (s *copySource) Count(ctx context.Context, t storecopy.Table) (n int64, err error) {
	if s.has(t) {
		err = s.tx.QueryRowContext(ctx, `SELECT count(*) FROM `+t.Name).Scan(&n)
	}
	return n, err
}

func (s *copySource) Read(ctx context.Context, t storecopy.Table, each func(storecopy.Row) error) error {
	return s.Scan(ctx, storecopy.Scan{Table: t}, each)
}

func (s *copySource) Scan(ctx context.Context, scan storecopy.Scan, each func(storecopy.Row) error) error {
	if !s.has(scan.Table) {
		return nil
	}
	var collation string // in a file with UTF-16, BINARY would compare those bytes
	if err := s.tx.QueryRowContext(ctx, `SELECT iif(encoding = 'UTF-8', 'BINARY', ?) FROM pragma_encoding`, utf8Collation).Scan(&collation); err != nil {
		return err
	}
	query := scan.SQL(func(c storecopy.Column) string { return copyExpression(c, s.version, time.Now()) }, collation)
	fields := storecopy.NewFields(scan.Table, true)
	return eachRow(ctx, s.tx, query, nil, fields, func() error { return each(storecopy.RowOf(fields)) })
}

// copyExpression returns the SQL for a column of PostgreSQL's schema.
func copyExpression(c storecopy.Column, version int, now time.Time) string {
	const positionsSince, keptSince = 4, 13
	switch {
	case c.Kind == storecopy.Expiry:
		return fmt.Sprintf(`iif(%[1]s > 0, %[2]d + %[1]s, 0)`, left, now.UnixMicro())
	case c.Name == "position_floor" && version < positionsSince, c.Name == "kept_s" && version < keptSince:
		return "0"
	case c.Name == "position_floor": // PostgreSQL takes the greater of this and its last event's position
		return "position"
	}
	return c.Name
}

// LastID includes the IDs of deleted messages, which are never used again.
func (s *copySource) LastID(ctx context.Context, t storecopy.Table) (id int64, err error) {
	if s.has(t) {
		const sequence = `SELECT coalesce(max(seq), 0) FROM sqlite_sequence WHERE name = ?`
		err = s.tx.QueryRowContext(ctx, `SELECT max(coalesce(max(id), 0), (`+sequence+`)) FROM `+t.Name, t.Name).Scan(&id)
	}
	return id, err
}
