// Package pgxoutbox lets package outbox write in a pgx.Tx.
package pgxoutbox

import (
	"context"
	"database/sql"
	"database/sql/driver"

	"github.com/jackc/pgx/v5"

	_ "github.com/troupe-go/troupe/internal/storage/pgxconfirm" // checks that commits reach the standby
	"github.com/troupe-go/troupe/outbox"
)

// Tx adapts a transaction for outbox.Send and outbox.Start.
func Tx(tx pgx.Tx) outbox.Tx {
	if tx == nil {
		return nil
	}
	return adapter{tx}
}

type adapter struct{ tx pgx.Tx }

func (a adapter) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	tag, err := a.tx.Exec(ctx, query, args...)
	return driver.RowsAffected(tag.RowsAffected()), err
}
