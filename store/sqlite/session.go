package sqlite

import (
	"context"
	"database/sql"
	"errors"

	"github.com/troupe-go/troupe/store"
)

// A session is a transaction that prepares each statement once and stops at its first error.
type session struct {
	tx       *sql.Tx
	prepared map[string]*sql.Stmt
	err      error
}

// session runs f in a transaction, which it commits unless the session has an error.
func (s *Store) session(ctx context.Context, what string, r store.Ring, readOnly bool, f func(*session)) error {
	leave, err := s.lineUp(ctx, what, r.Shard(""))
	if err != nil {
		return err
	}
	defer leave()
	q := session{prepared: map[string]*sql.Stmt{}, err: s.inPlace()}
	if q.err == nil {
		q.tx, q.err = s.db.BeginTx(ctx, &sql.TxOptions{ReadOnly: readOnly})
	}
	if q.err == nil {
		if f(&q); q.err == nil {
			q.err = q.tx.Commit()
		} else {
			_ = q.tx.Rollback() // the first error says more
		}
	}
	if q.err != nil && !store.Refused(q.err) {
		return unknown(what, r.String(), q.err)
	}
	return q.err
}

// prepare returns a statement that ends with the transaction, and so with its context.
func (q *session) prepare(text string) *sql.Stmt {
	stmt := q.prepared[text]
	if stmt == nil && q.err == nil {
		stmt, q.err = q.tx.PrepareContext(context.Background(), text)
		q.prepared[text] = stmt
	}
	return stmt
}

// exec returns the number of rows changed.
func (q *session) exec(text string, args ...any) (n int64) {
	var r sql.Result
	if stmt := q.prepare(text); q.err == nil {
		r, q.err = stmt.ExecContext(context.Background(), args...)
	}
	if q.err == nil {
		n, q.err = r.RowsAffected()
	}
	return n
}

// query scans the first row into dest, and further rows while more is set and returns true.
func (q *session) query(text string, args, dest []any, more func() bool) {
	stmt := q.prepare(text)
	if q.err != nil {
		return
	}
	rows, err := stmt.QueryContext(context.Background(), args...)
	if q.err = err; err != nil {
		return
	}
	defer rows.Close()
	for rows.Next() {
		if err = rows.Scan(dest...); err != nil || more == nil || !more() {
			break
		}
	}
	q.err = errors.Join(err, rows.Err())
}
