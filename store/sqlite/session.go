package sqlite

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

// A session is a transaction that prepares each statement once and stops at its first error.
type session struct {
	ctx      context.Context // interrupts the statements
	tx       *sql.Tx
	prepared map[string]*sql.Stmt
	err      error
}

// session waits for its turn at the connection, and then runs f in a transaction.
func (s *Store) session(ctx context.Context, what string, r driver.TypeID, readOnly bool, f func(*session)) error {
	leave, err := s.lineUp(ctx, what, r.Shard(""))
	if err != nil {
		return err
	}
	defer leave()
	err = s.transact(ctx, readOnly, func(q *session) {
		q.ctx = context.Background() // the statements end with the transaction
		f(q)
	})
	return unknownUnlessRefused(what, r.String(), err)
}

// transact runs f in a transaction, which it commits unless the session has an error.
// A transaction that is not read-only holds the file's write lock.
func (s *Store) transact(ctx context.Context, readOnly bool, f func(*session)) error {
	if err := s.inPlace(); err != nil {
		return err
	}
	began := time.Now()
	tx, err := s.db.BeginTx(ctx, &sql.TxOptions{ReadOnly: readOnly})
	if !readOnly {
		s.lock.note(began, err)
	}
	if err != nil {
		return err
	}
	q := session{ctx: ctx, tx: tx, prepared: map[string]*sql.Stmt{}}
	defer q.closeStatements()
	f(&q)
	if q.err != nil {
		_ = tx.Rollback() // the first error says more
		return q.err
	}
	return tx.Commit()
}

// closeStatements closes what the transaction has missed. If its context ends during a preparation,
// database/sql can leave that statement open, and SQLite then refuses to close the file.
func (q *session) closeStatements() {
	for _, stmt := range q.prepared {
		if stmt != nil {
			_ = stmt.Close() // It only repeats the error of the statement's last use.
		}
	}
}

// try runs f in a savepoint. If f fails, its changes are undone, and the session goes on.
func (q *session) try(f func()) (succeeded bool) {
	q.exec(`SAVEPOINT part`)
	if q.err != nil {
		return false
	}
	f()
	succeeded, q.err = q.err == nil, nil
	if !succeeded {
		q.exec(`ROLLBACK TO part`) // fails if the error has ended the whole transaction
	}
	q.exec(`RELEASE part`)
	return succeeded
}

// fail records err, which may be nil, unless the session already has an error.
func (q *session) fail(err error) { q.err = cmp.Or(q.err, err) }

// prepare returns a statement that ends with the transaction, and so with its context.
func (q *session) prepare(text string) *sql.Stmt {
	stmt := q.prepared[text]
	if stmt == nil && q.err == nil {
		stmt, q.err = q.tx.PrepareContext(q.ctx, text)
		q.prepared[text] = stmt
	}
	return stmt
}

// exec returns the number of rows changed.
func (q *session) exec(text string, args ...any) (n int64) {
	var r sql.Result
	if stmt := q.prepare(text); q.err == nil {
		r, q.err = stmt.ExecContext(q.ctx, args...)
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
	rows, err := stmt.QueryContext(q.ctx, args...)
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

// row scans the first row into dest. A missing row is an error.
func (q *session) row(text string, args []any, dest ...any) {
	stmt := q.prepare(text)
	if q.err == nil {
		q.err = stmt.QueryRowContext(q.ctx, args...).Scan(dest...)
	}
}

// optionalRow scans the first row into dest, and reports whether there is one.
func (q *session) optionalRow(text string, args []any, dest ...any) bool {
	if q.err != nil {
		return false
	}
	q.row(text, args, dest...)
	if errors.Is(q.err, sql.ErrNoRows) {
		q.err = nil
		return false
	}
	return q.err == nil
}

// collect returns a copy of *row for each row of a query. The pointers in dest are those of its fields.
func collect[T any](q *session, text string, args []any, row *T, dest ...any) (all []T) {
	q.query(text, args, dest, func() bool {
		all = append(all, *row)
		return true
	})
	return all
}
