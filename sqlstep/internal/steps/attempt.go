package steps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/appsql"
	"github.com/troupe-go/troupe/internal/erased"
	"github.com/troupe-go/troupe/internal/runhook"
	"github.com/troupe-go/troupe/internal/work"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/workflow"
)

// A function is the application's. It returns a pointer to its result.
type function func(ctx context.Context, tx any) (any, error)

// A step decides the retries of one call of Do.
type step struct {
	runhook.Step
	transact Transactor
	f        function

	mu sync.Mutex // guards Tried, because an attempt that ignores its timeout overlaps the next
}

func newStep(w workflow.Ctx, name string, result erased.Type, options []entity.Option, transact Transactor, f function) *step {
	return &step{Step: runhook.Workflow.Step(w, name, result, options), transact: transact, f: f}
}

var errUnfinished = errors.New("sqlstep: the function did not return: it ignored its timeout, or lacked a dependency")

func (s *step) attempt(ctx context.Context, into any) error {
	db := databaseOf(s.Node).Load()
	if db == nil {
		return errors.New("sqlstep: this node has no database; call sqlstep.Join on every node")
	}
	a := work.AttemptOf(ctx)
	data, err := s.try(ctx, transaction{s, *db, a.Key, a.Number})
	if err != nil {
		return err
	}
	if _, err := s.Codec.Decode(data, into); err != nil {
		return Stall(fmt.Errorf("decode the result in troupe_steps: %w", err))
	}
	return nil
}

func (s *step) try(ctx context.Context, t transaction) ([]byte, error) {
	tried := s.tried()
	if _, again := retry(s.Policy, tried, t.number-1, 0); !again {
		return giveUp(ctx, t, tried.Err)
	}
	s.record(errUnfinished)
	data, err := t.commit(ctx, s.f)
	if _, stalls := errors.AsType[stallError](err); err == nil || stalls || errors.Is(ctx.Err(), context.Canceled) {
		return data, err
	}
	s.record(err)
	if delay, again := retry(s.Policy, s.tried(), t.number, rand.Float64()); again {
		return nil, entity.RetryAfter(delay, err)
	}
	return giveUp(ctx, t, err)
}

// retry decides whether and when the function runs after a number of failures.
func retry(p work.Policy, tried runhook.Attempts, failures int, jitter float64) (after time.Duration, again bool) {
	if tried.Err == nil {
		return 0, true
	}
	after, again = p.Retry(failures, tried.Ended.Sub(tried.Began), jitter)
	return cmp.Or(work.DelayOf(tried.Err), after), again && !entity.IsPermanent(tried.Err)
}

// giveUp returns the result of an attempt that has committed after all. Otherwise it makes sure that
// none will, and ends the step with cause.
func giveUp(ctx context.Context, t transaction, cause error) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), appsql.Timeout) // the attempt may have timed out
	defer cancel()
	data, err := t.commit(ctx, nil)
	switch _, stalls := errors.AsType[stallError](err); {
	case stalls:
		return nil, err
	case err != nil: // only the texts, because a permanent cause would end the step
		return nil, fmt.Errorf("%.150s (waiting for the database to confirm the outcome: %s)", cause.Error(), err.Error())
	case data == nil:
		return nil, entity.Permanent(cause)
	}
	return data, nil
}

func (s *step) tried() runhook.Attempts {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.Tried
}

func (s *step) record(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	s.Tried = runhook.Attempts{Began: cmp.Or(s.Tried.Began, now), Ended: now, Err: err}
}

// encode returns the bytes of a result, which are not nil.
func (s *step) encode(result any) ([]byte, error) {
	data, err := s.Codec.Append(nil, result)
	if err == nil && len(data) > entity.MaxTaskData {
		err = fmt.Errorf("%w: result of %d bytes, limit %d", persist.ErrTooLarge, len(data), entity.MaxTaskData)
	}
	if err != nil {
		return nil, Stall(err)
	}
	return append([]byte{}, data...), nil
}
