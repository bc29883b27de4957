package steps

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/appsql"
)

// This file repeats the transactions of one attempt. What others have kept from committing is no failure.

// maxWait is how long an attempt may take besides its Timeout.
const maxWait = 24 * time.Hour

// A setback is the error of a transaction that has not committed, and can be repeated.
type setback struct {
	error
	obstacle obstacle
	took     time.Duration
	lockWait time.Duration // the transaction's limit
}

// setbacks are those of one attempt.
type setbacks struct {
	count         int
	blocked       time.Duration // by other transactions
	firstConflict time.Time
}

// limits say when setbacks fail an attempt.
type limits struct {
	blocked, conflicts time.Duration
	patientTurns       bool // a blocked step gets a turn to wait in the database, which its timeout limits
}

// add returns the pause before the next transaction, or false if the attempt has failed. crowd is the number of
// steps on the node that are blocked: their pauses grow until they use less than one connection together.
func (s *setbacks) add(b setback, now time.Time, l limits, crowd int, jitter float64) (pause time.Duration, again bool) {
	earlier := s.count
	s.count++
	pause = appsql.ConflictDelay(earlier, jitter)
	switch b.obstacle {
	case conflict:
		if s.firstConflict.IsZero() {
			s.firstConflict = now
		}
		return pause, now.Sub(s.firstConflict) < l.conflicts
	case locked, maybeLocked:
		if b.obstacle == locked && !l.patientTurns {
			s.blocked += max(b.took, b.lockWait)
		}
		turns := min(1<<min(earlier, 16), max(crowd, 1))
		pause = time.Duration(float64(maxLockWait) * float64(turns) * (1 + jitter))
	case otherAttempt:
		s.blocked += pause
	default:
		return pause, true
	}
	return pause, s.blocked < l.blocked
}

// repeat executes the transaction until it has committed or failed. Between two executions it holds no
// connection, so the steps that need a frozen node's rows do not fill the pool.
func (t *transaction) repeat(ctx context.Context, openAt time.Time) (receipt, error) {
	defer t.pool.note(t, noObstacle, nil)
	waiting, cancel := t.untilStopped(ctx)
	defer cancel()
	t.pool.note(t, noConnection, nil)
	var history setbacks
	l := limits{blocked: t.timeout, conflicts: t.step.Policy.RetryFor, patientTurns: t.pool.patientTurns}
	for next := (request{}); ; {
		r, err := t.executeInTurn(ctx, waiting, openAt, next)
		if next.patient {
			t.pool.patient.release()
		}
		b, repeatable := errors.AsType[setback](err)
		if !repeatable {
			if next.wasBlocked {
				t.pool.wakeOne()
			}
			return r, err
		}
		t.pool.note(t, b.obstacle, b.error)
		pause, again := history.add(b, time.Now(), l, t.pool.blocked(), rand.Float64())
		if !again {
			return r, b.error
		}
		next = t.pause(waiting, b, pause)
		if !next.patient && waiting.Err() != nil {
			return r, fmt.Errorf("%w: %w", b.error, context.Cause(waiting))
		}
	}
}

// untilStopped returns a context for waits. Unless t is a fence, it also ends when the step is cancelled.
func (t *transaction) untilStopped(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	if t.f == nil {
		return ctx, cancel
	}
	unregister := context.AfterFunc(t.stopping, cancel)
	return ctx, func() {
		unregister()
		cancel()
	}
}

// executeInTurn waits for a share of the pool, and executes the transaction.
func (t *transaction) executeInTurn(ctx, waiting context.Context, openAt time.Time, next request) (receipt, error) {
	lockWait, err := t.pool.running.acquire(waiting, next)
	if err != nil {
		return receipt{}, fmt.Errorf("sqlstep: wait for a connection: %w", err)
	}
	defer t.pool.running.release()
	r, err := t.execute(ctx, openAt, lockWait)
	if err != nil || !r.replicated {
		return r, err
	}
	return r, t.confirm(ctx, r)
}

// pause waits before the next transaction, and returns its request.
func (t *transaction) pause(ctx context.Context, b setback, d time.Duration) request {
	next := request{wasBlocked: b.obstacle.blocks()}
	switch {
	case b.obstacle == maybeLocked && b.lockWait < maxLockWait: // most functions outlast a shortened limit without any lock
		next.fullWait = true
	case b.obstacle == maybeLocked: // only a transaction without the limit can tell
		next.patient = await(ctx, t.pool.patient, nil)
	case b.obstacle == locked && t.pool.patientTurns:
		next.patient = await(ctx, t.pool.patient, time.After(d))
	case b.obstacle == locked:
		await(ctx, t.pool.wake, time.After(d))
	default:
		wake.Sleep(ctx, d)
	}
	return next
}
