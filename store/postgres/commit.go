package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/troupe-go/troupe/store"
)

var (
	_ store.Splitter = (*Store)(nil)
	_ store.Witness  = (*Store)(nil)
)

const (
	codeOutdated = "TR005" // see migration 8
	codeUnique   = "23505"

	maxAttempts = 5 // each further one needs another concurrent claim or write
	maxLockWait = 500 * time.Millisecond
)

// Commit implements [store.Journal].
func (s *Store) Commit(ctx context.Context, b store.Batch) error {
	if err := b.Check(); err != nil {
		return err
	}
	w := s.writers.take(b.Writer, b.Ring())
	defer s.writers.put(b.Writer, w)
	if w.last >= b.Number {
		w.last = 0 // the database decides whether this is a repetition
		w.forget()
	}
	w.expect(b.Previous)
	err, resultsMayExist := errOutdated, false
	for n := 0; n < maxAttempts && errors.Is(err, errOutdated); n++ {
		a := newAttempt(w, &b, resultsMayExist)
		var outcome string
		q := s.limited(b.Timeout)
		q.replication = alwaysWrites // the writer's row in journal_batches
		a.addTo(q).into(&outcome)
		err = s.data.run(ctx, q)
		if q.release(); err == nil {
			err = a.conclude(outcome)
		} else if e, ok := errors.AsType[*pgconn.PgError](err); ok && (e.Code == codeOutdated || e.Code == codeUnique && !resultsMayExist) {
			w.forget()
			err, resultsMayExist = fmt.Errorf("%w: %w", errOutdated, err), true
		}
	}
	if err == nil || store.Refused(err) {
		return err
	}
	return unknown("commit to", b.Ring().String(), err)
}

// limited starts a short script that gives up after timeout, if that is positive.
func (s *Store) limited(timeout time.Duration) *script {
	if timeout <= 0 {
		return shortScript(s.timeout)
	}
	q := shortScript(min(timeout, s.timeout))
	q.add(`SET LOCAL lock_timeout = $1`, milliseconds(min(timeout/4, maxLockWait)))
	return q
}

// Abandon implements [store.Splitter].
func (s *Store) Abandon(ctx context.Context, b store.Batch) (applied bool, err error) {
	if err := b.Check(); err != nil {
		return false, err
	}
	w := s.writers.take(b.Writer, b.Ring())
	defer s.writers.put(b.Writer, w)
	w.expect(b.Previous)
	var last int64
	q := indexed()
	q.add(`SELECT journal_last($1)`, b.Writer).into(&last)
	q.add(`UPDATE journal_batches SET batch = $2 + 1, written = now()
WHERE writer = $1 AND batch = (SELECT batch FROM journal_batches WHERE writer = $1 ORDER BY batch DESC LIMIT 1) AND batch < $2`, b.Writer, b.Number)
	if err := s.query(ctx, "abandon a commit to", b.Ring().String(), q); err != nil {
		return false, err
	}
	err = w.observe(last)
	if last < b.Number {
		w.last = b.Number + 1
	}
	return last == b.Number, err
}

// LastBatch implements [store.Witness].
func (s *Store) LastBatch(ctx context.Context, writer string) (last int64, err error) {
	q := indexed()
	q.replication = unconfirmed
	q.add(`SELECT batch FROM journal_batches WHERE writer = $1 ORDER BY batch DESC LIMIT 1`, writer).into(&last)
	err = s.query(ctx, "read the last batch of", writer, q)
	return last, err
}
