package steps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/entities/work"
	runfunction "github.com/troupe-go/troupe/internal/workflows/function"
	"github.com/troupe-go/troupe/internal/workflows/runhook"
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
}

func newStep(w workflow.Ctx, name string, result erased.Type, options []entity.Option, transact Transactor, f function) *step {
	return &step{Step: runhook.Describe(runfunction.Ctx(w), name, result, options), transact: transact, f: f}
}

func (s *step) attempt(ctx context.Context, into any) error {
	pool := poolOf(s.Node).Load()
	if pool == nil {
		return errors.New("sqlstep: this node has no database; call sqlstep.Join on every node")
	}
	a := work.AttemptOf(ctx)
	data, err := s.try(ctx, &transaction{
		step: s, pool: pool, key: a.Key, number: a.Number, f: s.f, timeout: s.Policy.Timeout, stopping: cmp.Or(a.Stopping, context.Background()),
	})
	if err != nil {
		return err
	}
	err = codecwait.Retry(ctx, a.Stuck, func() error {
		_, err := s.Codec.Decode(data, into)
		return err
	})
	if codecwait.Is(err) { // the next attempt finds the result
		return err
	} else if err != nil {
		return Stall(fmt.Errorf("decode the result in troupe_steps: %w", err))
	}
	return nil
}

func (s *step) try(ctx context.Context, t *transaction) ([]byte, error) {
	_, mayRun := retry(s.Policy, s.Tried, t.number-1, 0)
	switch cancelled := cmp.Or(context.Cause(t.stopping), s.Cancelled); {
	case cancelled != nil && !mayRun:
		return giveUp(ctx, t, fmt.Errorf("%w; %w", cancelled, s.Tried.Err))
	case cancelled != nil:
		return giveUp(ctx, t, cancelled)
	case !mayRun:
		return giveUp(ctx, t, s.Tried.Err)
	}
	data, err := t.commit(ctx)
	if err == nil || stalls(err) || errors.Is(ctx.Err(), context.Canceled) {
		return data, err
	}
	if t.stopping.Err() != nil && !entity.IsPermanent(err) {
		return giveUp(ctx, t, context.Cause(t.stopping))
	}
	now := time.Now()
	s.Tried = runhook.Attempts{Began: cmp.Or(s.Tried.Began, t.began, now), Ended: now, Err: err}
	if delay, again := retry(s.Policy, s.Tried, t.number, rand.Float64()); again {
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
func giveUp(ctx context.Context, t *transaction, cause error) ([]byte, error) {
	data, err := t.fence().commit(ctx)
	switch {
	case stalls(err):
		return nil, err
	case err != nil: // only the texts, because a permanent cause would end the step
		return nil, fmt.Errorf("%.150s (waiting for the database to confirm the outcome: %s)", cause.Error(), err.Error())
	case data == nil:
		return nil, entity.Permanent(cause)
	}
	return data, nil
}

// encode returns the bytes of a result, which are not nil.
func (s *step) encode(result any) ([]byte, error) {
	data, err := s.Codec.Append(nil, result)
	if codecwait.Is(err) {
		return nil, err
	}
	if err == nil && len(data) > entity.MaxTaskData {
		err = fmt.Errorf("sqlstep: %w: result of %d bytes, limit %d", persist.ErrTooLarge, len(data), entity.MaxTaskData)
	}
	if err != nil {
		return nil, Stall(err)
	}
	return append([]byte{}, data...), nil
}
