//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// reportsOutcome returns an undo that has the outcome of its step as an effect. It reads the outcome
// in the undo itself, and again inside a step of a branch, after a replay.
func reportsOutcome[R any](l *lab) body {
	describe := func(w workflow.Ctx) string {
		result, outcome, err := workflow.UndoOutcome[R](w)
		return fmt.Sprintf("%v, %v, %v", result, outcome, err)
	}
	return func(w workflow.Ctx) error {
		outside := describe(w)
		inside, err := workflow.Go(w, func(w workflow.Ctx) (string, error) {
			return workflow.Step(w, "describe", func(context.Context) (string, error) { return describe(w), nil })
		}).Get(w)
		equal(l.t, inside, outside)
		return errors.Join(err, l.do(w, inside))
	}
}

func TestAnUndoGetsTheOutcomeOfItsStep(t *testing.T) {
	lost := errors.New("no reply")
	for name, c := range map[string]struct {
		attempts []error
		want     string
	}{
		"a success":                  {[]error{nil}, "receipt, succeeded, <nil>"},
		"a success after a retry":    {[]error{lost, nil}, "receipt, succeeded, <nil>"},
		"a refusal":                  {[]error{fmt.Errorf("bank: %w", errDeclined)}, ", rejected, bank: declined"},
		"a permanent error":          {[]error{entity.Permanent(errors.New("no such card"))}, ", rejected, no such card"},
		"no more attempts":           {[]error{lost, lost}, ", outcome unknown, no reply"},
		"a refusal after lost reply": {[]error{lost, errDeclined}, ", outcome unknown, declined"},
		"a permanent timeout":        {[]error{entity.Permanent(context.DeadlineExceeded)}, ", outcome unknown, context deadline exceeded"},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				l.start(func(w workflow.Ctx) (string, error) {
					w.Undo("charge", reportsOutcome[string](l))
					_, err := workflow.Step(w, "charge", func(ctx context.Context) (string, error) {
						return "receipt", c.attempts[entity.TaskAttempt(ctx)-1]
					}, entity.Attempts(2))
					return "", errors.Join(err, errors.New("no carrier"))
				})
				l.expect(workflow.Failed, c.want)
			})
		})
	}
}

func TestTheOutcomeOfAnInterruptedStepIsUnknown(t *testing.T) {
	for name, c := range map[string]struct {
		interrupt func(*site)
		status    workflow.Status
		want      string
	}{
		"by a cancellation": {
			func(s *site) { check(s.App(0).Cancel(s.t.Context(), "a")) },
			workflow.Cancelled, fmt.Sprint(workflow.ErrCancelled, "; ", workflow.ErrInterrupted),
		},
		"by a deployment": {(*site).redeploy, workflow.Failed, "declined"},
		"by a crash": {func(s *site) {
			s.Kill(0)
			check(s.Restart(0))
		}, workflow.Failed, "declined"},
		"by a termination": {func(s *site) {
			check(s.App(0).Terminate(s.t.Context(), "a", ""))
			ok(s.App(0).Restart(s.t.Context(), "a"))
		}, workflow.Failed, "declined"},
	} {
		bubble(t, name, func(t *testing.T) {
			var attempts atomic.Int64
			l := &lab{t: t}
			s := newSite(t, 1, func(w workflow.Ctx) (string, error) {
				w.Undo("charge", reportsOutcome[string](l))
				return workflow.Step(w, "charge", func(ctx context.Context) (string, error) {
					if attempt := attempts.Add(1); attempt > 1 {
						return "", errDeclined
					}
					<-ctx.Done()
					return "", ctx.Err()
				}, entity.Timeout(time.Hour), entity.Interruptible())
			})
			s.start("a")
			time.Sleep(time.Second)
			c.interrupt(s)
			l.Runs = s.App(0).Runs
			l.expect(c.status, ", outcome unknown, "+c.want)
		})
	}
}

func TestAnUndoGetsTheStoredResultOfEachKindOfStep(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		ok(Stocks.In(l.sandbox))
		seats := workflow.New("seats", func(_ workflow.Ctx, row int) ([]int, error) { return []int{row, 2}, nil })
		ok(seats.In(l.sandbox))
		reports := func(name string, describe func(workflow.Ctx) any) body {
			return func(w workflow.Ctx) error { return l.do(w, fmt.Sprint(name, "=", describe(w))) }
		}
		anyResult := func(w workflow.Ctx) any {
			result, outcome, err := workflow.UndoOutcome[any](w)
			equal(t, fmt.Sprint(outcome, " ", err), "succeeded <nil>")
			return result
		}
		l.start(func(w workflow.Ctx) (string, error) {
			w.Undo("call", reports("call", anyResult))
			ok(workflow.Call(w, "call", Reserve, "lamps", 7))
			w.Undo("child", reports("child", anyResult))
			clear(ok(workflow.Child(w, "child", seats, w.ChildID("child"), 1)))
			ok(workflow.Each(w, "items", []int{3, 4}, 1, func(w workflow.Ctx, n int) (int, error) {
				w.Undo("step", reports("step", anyResult))
				prices := ok(workflow.Step(w, "step", func(context.Context) (map[string]int, error) { return map[string]int{"a": n}, nil }))
				prices["b"] = 0 // the undo must not see that
				return 0, nil
			}))
			return "", errDeclined
		})
		l.expect(workflow.Failed, "step=map[a:4] step=map[a:3] child=[1 2] call=7")
	})
}

func TestAMisuseOfUndoOutcomeStallsTheRunUntilItIsFixed(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		paying := func(undo body) function {
			return func(w workflow.Ctx) (string, error) {
				w.Undo("charge", undo)
				ok(workflow.Step(w, "charge", func(context.Context) (string, error) { return "receipt", nil }))
				return "", errDeclined
			}
		}
		l.start(paying(reportsOutcome[int](l)))
		contains(t, l.expect(workflow.Stalled, "").Error, "a result of type int, but the step returns string")
		l.deploy(paying(reportsOutcome[string](l)))
		check(l.Retry(t.Context(), "a"))
		l.expect(workflow.Failed, "receipt, succeeded, <nil>")
	})
	inLab(t, func(t *testing.T, l *lab) {
		l.start(asFunction(reportsOutcome[string](l)))
		contains(t, l.expect(workflow.Stalled, "").Error, "UndoOutcome needs")
	})
}
