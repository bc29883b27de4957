package appsql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
)

// schemaLock precedes an application's statements. PostgreSQL runs one query with several statements
// as a transaction that needs no further message, so a node that freezes keeps no lock. The isolation
// level lets the statements see the rows that the previous holder has committed. Every release must
// use the same key, which is "troupe.t" in ASCII.
const schemaLock = `SET TRANSACTION ISOLATION LEVEL READ COMMITTED; SELECT pg_advisory_xact_lock(x'74726f7570652e74'::bigint);`

// CreateTables implements app.CreateTables.
func CreateTables(ctx context.Context, pool *sql.DB, statements string) error {
	if pool == nil {
		return errors.New("create the tables: the database is nil")
	}
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, Timeout)
		defer cancel()
	}
	err := Repeat(ctx, func() error {
		db, err := identify(ctx, pool)
		if err != nil {
			return err
		}
		if !db.Postgres { // SQLite has one writer, and Repeat waits for it
			return db.transact(ctx, statements)
		}
		_, err = db.ExecContext(ctx, schemaLock+statements)
		return err
	})
	if err != nil {
		return fmt.Errorf("create the tables: %w", err)
	}
	return nil
}
