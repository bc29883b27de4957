package steps

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/troupe-go/troupe/internal/appsql"
)

// This file repeats the transactions of one attempt. What others have kept from committing is no failure.

const (
	// lockWait is how long a transaction waits for a lock, unless it is one of the few patient ones.
	lockWait = 250 * time.Millisecond
	// maxWait is how long an attempt may take besides its Timeout.
	maxWait = 24 * time.Hour
)

// A setback is the error of a transaction that has not committed, and can be repeated.
type setback struct {
	error
	obstacle obstacle
	took     time.Duration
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
			s.blocked += max(b.took, lockWait)
		}
		turns := min(1<<min(earlier, 16), max(crowd, 1))
		pause = time.Duration(float64(lockWait) * float64(turns) * (1 + jitter))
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
	l := limits{blocked: t.timeout, conflicts: t.step.Policy.RetryFor, patientTurns: t.pool.hasPatientTurns()}
	for patient := false; ; {
		r, err := t.executeInTurn(ctx, waiting, openAt, patient)
		if patient {
			t.pool.patient.release()
		}
		b, repeatable := errors.AsType[setback](err)
		if !repeatable {
			return r, err
		}
		t.pool.note(t, b.obstacle, b.error)
		pause, again := history.add(b, time.Now(), l, t.pool.blocked(), rand.Float64())
		if !again {
			return r, b.error
		}
		patient = t.pause(waiting, b.obstacle, pause)
		if !patient && waiting.Err() != nil {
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
func (t *transaction) executeInTurn(ctx, waiting context.Context, openAt time.Time, patient bool) (receipt, error) {
	acquired := await(waiting, t.pool.running, nil)
	if !acquired {
		return receipt{}, fmt.Errorf("sqlstep: wait for a connection: %w", context.Cause(waiting))
	}
	defer t.pool.running.release()
	r, err := t.execute(ctx, openAt, patient)
	if err != nil || !r.replicated {
		return r, err
	}
	return r, t.confirm(ctx, r)
}

// pause waits before the next transaction, and reports whether that has a place among the patient ones.
func (t *transaction) pause(ctx context.Context, o obstacle, d time.Duration) (patient bool) {
	switch {
	case o == maybeLocked: // only a transaction without the limit can tell
		return await(ctx, t.pool.patient, nil)
	case o == locked && t.pool.hasPatientTurns():
		return await(ctx, t.pool.patient, time.After(d))
	}
	return await(ctx, nil, time.After(d))
}
