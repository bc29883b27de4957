// Package appsql reaches Troupe's tables in an application's PostgreSQL or SQLite database.
//
// SQLite numbers parameters by first use, so statements must use them in ascending order.
package appsql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/storage/pgtables"
	"github.com/troupe-go/troupe/internal/storage/startup"
)

// Timeout limits each piece of Troupe's own work in the database.
const Timeout = 30 * time.Second

// A DB is an application's pool.
type DB struct {
	*sql.DB
	Postgres bool
}

// Open executes schema, which is written for PostgreSQL, unless the query probe finds its tables.
// n reports them if they are open to a data API.
func Open(ctx context.Context, n work.Node, pool *sql.DB, schema, probe string) (db DB, err error) {
	if pool == nil {
		return DB{}, errors.New("the database is nil")
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	err = Repeat(ctx, func() error {
		db, err = open(ctx, pool, schema, probe, startup.Of(n.Store()).Schema)
		if err != nil || !db.Postgres {
			return err
		}
		return pgtables.Watch(ctx, n, pool, schema)
	})
	return db, err
}

func open(ctx context.Context, pool *sql.DB, schema, probe, storeSchema string) (DB, error) {
	db, err := identify(ctx, pool)
	if err != nil {
		return db, err
	}
	// Even CREATE INDEX IF NOT EXISTS would wait for open transactions, and block new ones meanwhile.
	if _, missing := db.ExecContext(ctx, probe); missing == nil {
		return db, nil
	}
	err = db.create(ctx, schema, storeSchema)
	if _, missing := db.ExecContext(ctx, probe); missing != nil { // otherwise another node was first
		return db, fmt.Errorf("create the tables (a migration can execute Schema instead): %w", errors.Join(err, missing))
	}
	return db, nil
}

func identify(ctx context.Context, pool *sql.DB) (DB, error) {
	var version string
	err := pool.QueryRowContext(ctx, `SELECT version()`).Scan(&version)
	if strings.HasPrefix(version, "PostgreSQL") {
		return DB{pool, true}, nil
	}
	if _, other := pool.ExecContext(ctx, `SELECT sqlite_version()`); other != nil {
		return DB{}, fmt.Errorf("connect to PostgreSQL or SQLite: %w", errors.Join(err, other))
	}
	return DB{DB: pool}, nil
}

func (db DB) create(ctx context.Context, schema, storeSchema string) error {
	if db.Postgres {
		_, err := db.ExecContext(ctx, pgtables.Do(pgtables.Create(schema, storeSchema)))
		return err
	}
	schema = strings.NewReplacer("bigint GENERATED ALWAYS AS IDENTITY", "integer", "bytea", "blob").Replace(schema)
	return db.transact(ctx, strings.Split(schema, ";")...)
}

func (db DB) transact(ctx context.Context, statements ...string) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after a commit
	for _, statement := range statements {
		if _, err := tx.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return tx.Commit()
}

// Write executes a statement, again after a conflict.
func (db DB) Write(ctx context.Context, statement string, args ...any) (result sql.Result, err error) {
	err = Repeat(ctx, func() error {
		result, err = db.ExecContext(ctx, statement, args...)
		return err
	})
	return result, err
}

// Read scans the first row of a query, which it repeats after a conflict.
func (db DB) Read(ctx context.Context, into []any, query string, args ...any) error {
	return Repeat(ctx, func() error { return db.QueryRowContext(ctx, query, args...).Scan(into...) })
}

// Select returns the rows of a query, which it repeats after a conflict. columns returns pointers to a row's fields.
func Select[T any](ctx context.Context, db DB, columns func(*T) []any, query string, args ...any) (all []T, err error) {
	err = Repeat(ctx, func() error {
		all = nil
		rows, err := db.QueryContext(ctx, query, args...)
		if err != nil {
			return err
		}
		defer func() { _ = rows.Close() }() // Err has its error
		for rows.Next() {
			var row T
			if err := rows.Scan(columns(&row)...); err != nil {
				return err
			}
			all = append(all, row)
		}
		return rows.Err()
	})
	return all, err
}

// Parameters returns the list of n parameters that begins with $first.
func Parameters(first, n int) string {
	list := make([]string, n)
	for i := range list {
		list[i] = fmt.Sprint("$", first+i)
	}
	return strings.Join(list, ", ")
}
