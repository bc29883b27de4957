package steps

import (
	"cmp"
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/appsql"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// A phase is how far a transaction has got.
type phase int

const (
	beginning phase = iota // it waits for a connection, also in a pooler, and claims its row
	working
	committing
)

// An execution is one transaction in the database.
type execution struct {
	receipt
	scope    scope // in which it has claimed its row
	phase    phase
	lockWait time.Duration // the limit on each wait for a lock, or 0 if it is patient
	expired  bool          // its phase has timed out
	aborted  bool          // by an error of the database; known only if that may have been the limit on locks
	took     time.Duration
}

var errStopped = errors.New("sqlstep: the step is cancelled")

// execute runs one transaction. The step's timeout starts once that has claimed its row.
func (t *transaction) execute(ctx context.Context, openAt time.Time, lockWait time.Duration) (receipt, error) {
	limited, expire := context.WithCancel(ctx)
	defer expire()
	slowBegin := time.AfterFunc(appsql.Timeout, expire)
	defer slowBegin.Stop()
	x, began, stopClock := &execution{lockWait: lockWait}, time.Now(), func() {}
	body := func(tx Tx) error {
		claimed, err := t.claim(tx, openAt, x)
		if err != nil {
			return err
		}
		slowBegin.Stop()
		t.pool.connected(t)
		var timed context.Context
		timed, stopClock = context.WithTimeout(limited, t.timeout)
		context.AfterFunc(timed, expire)
		x.phase, began = working, time.Now()
		if claimed && t.f != nil {
			err = t.apply(timed, tx, x)
		}
		x.expired = timed.Err() != nil
		if err == nil {
			x.phase = committing
		}
		return err
	}
	returned, err := work.AttemptOf(ctx).Nested(limited, func(ctx context.Context) error {
		defer func() { stopClock() }()
		err := t.step.transact(ctx, t.pool.DB.DB, body)
		x.expired, x.took = x.expired || ctx.Err() != nil, time.Since(began)
		return err
	})
	if !wake.IsClosed(returned) {
		go t.reportOverdue(returned)
		return receipt{}, fmt.Errorf("sqlstep: the function did not return when its context ended: %w", context.DeadlineExceeded)
	}
	if x.phase != beginning {
		t.began = cmp.Or(t.began, began)
	}
	if err == nil || ctx.Err() != nil {
		return x.receipt, err
	}
	return receipt{}, x.judge(err, t.timeout)
}

func (x *execution) setback(err error, o obstacle) error {
	return setback{error: err, obstacle: o, took: x.took, lockWait: x.lockWait}
}

// reportOverdue keeps a function in /why until it returns or its node stops.
func (t *transaction) reportOverdue(returned <-chan struct{}) {
	abandoned := &transaction{step: t.step}
	t.pool.note(abandoned, overdue, nil)
	defer t.pool.note(abandoned, noObstacle, nil)
	select {
	case <-returned:
	case <-t.step.Node.Done():
	}
}

// judge returns the error of a transaction as a setback, a permanent error or an ordinary one.
func (x *execution) judge(err error, timeout time.Duration) error {
	decidedByFunction := entity.IsPermanent(err) || work.DelayOf(err) > 0
	switch {
	case stalls(err):
		return err
	case codecwait.Is(err):
		return x.setback(err, noCodec)
	case errors.Is(err, errBusy):
		return x.setback(err, otherAttempt)
	case errors.Is(err, errPruned) || errors.Is(err, errSuperseded):
		return err
	case x.phase == beginning && (x.expired || lacksConnection(err)):
		return x.setback(err, noConnection)
	case x.phase == committing && refusedAtCommit(err):
		return entity.Permanent(fmt.Errorf("sqlstep: commit: %w", err))
	case x.expired && errors.Is(err, context.DeadlineExceeded):
		return err
	case x.expired:
		return fmt.Errorf("%w (the attempt timed out after %v: %w)", err, timeout, context.DeadlineExceeded)
	case x.hasMetLockWait(err): // the function cannot have meant this limit by Permanent
		return x.setback(err, locked)
	case x.aborted:
		return x.setback(err, maybeLocked)
	case appsql.IsConflict(err) && !decidedByFunction:
		return x.setback(err, conflict)
	}
	return err
}

// lacksConnection reports whether the server or PgBouncer has no free connection, or the pool's was stale.
func lacksConnection(err error) bool {
	const tooManyConnections = "53300"
	text := err.Error()
	return appsql.State(err) == tooManyConnections || errors.Is(err, driver.ErrBadConn) ||
		strings.Contains(text, "query_wait_timeout") || strings.Contains(text, "no more connections allowed")
}

// hasMetLockWait tells the limit on waits for locks from the function's own NOWAIT, which has the same code. The
// text may be translated.
func (x *execution) hasMetLockWait(err error) bool {
	const lockNotAvailable, queryCanceled = "55P03", "57014"
	if x.lockWait == 0 {
		return false
	}
	text, longEnough := err.Error(), x.took >= x.lockWait
	switch appsql.State(err) {
	case lockNotAvailable:
		return strings.Contains(text, "lock timeout") || longEnough && !strings.Contains(text, "could not obtain lock")
	case queryCanceled: // PostgreSQL reports this if the limit expires between two waits of one statement
		return longEnough && strings.Contains(text, "due to user request")
	}
	return false
}

// circumstantial has the classes of SQLSTATE that are about the session, the server or the schema, and not
// about the transaction's data.
var circumstantial = []string{"08", "0A", "25", "26", "28", "3D", "3F", "40", "42", "53", "55", "57", "58", "72", "F0", "HV", "XX"}

// refusedAtCommit reports whether a deferred constraint or trigger has refused the data. A trigger may use any code.
func refusedAtCommit(err error) bool {
	state := appsql.State(err)
	if len(state) != 5 {
		return strings.Contains(err.Error(), "constraint failed") // SQLite
	}
	return !slices.Contains(circumstantial, state[:2])
}
