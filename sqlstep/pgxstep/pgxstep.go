// Package pgxstep is package sqlstep for code that uses pgx.Tx.
package pgxstep

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/entity"
	_ "github.com/troupe-go/troupe/internal/storage/pgxconfirm" // checks that commits reach the standby
	"github.com/troupe-go/troupe/sqlstep/internal/steps"
	"github.com/troupe-go/troupe/workflow"
)

// Do is sqlstep.Do with a pgx.Tx. The database of sqlstep.Join must use pgx's driver, as those of
// stdlib.OpenDBFromPool and app.Node.SQL do.
func Do[R any](w workflow.Ctx, name string, f func(ctx context.Context, tx pgx.Tx) (R, error), options ...entity.Option) (R, error) {
	return steps.Do(w, name, transact, f, options)
}

func transact(ctx context.Context, db *sql.DB, f func(steps.Tx) error) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // fails only if it is closed
	return conn.Raw(func(driverConn any) error {
		native, ok := driverConn.(interface{ Conn() *pgx.Conn })
		if !ok {
			return steps.Stall(fmt.Errorf("pgxstep: sqlstep.Join needs a database with pgx's driver, not %T", db.Driver()))
		}
		return pgx.BeginFunc(ctx, native.Conn(), func(tx pgx.Tx) error {
			query := func(query string, args ...any) steps.Row { return tx.QueryRow(ctx, query, args...) }
			return f(steps.Tx{Native: tx, QueryRow: query})
		})
	})
}
