//go:build full || acceptance

package e2e

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/sqlstep"
	"github.com/troupe-go/troupe/workflow"
)

// failsFor returns a function that fails until a time has passed.
func failsFor(d time.Duration) body {
	until := time.Now().Add(d)
	return func(ctx context.Context, tx *sql.Tx) (string, error) {
		result, err := insert(ctx, tx)
		if time.Now().Before(until) {
			return "", entity.RetryAfter(time.Hour, errDown)
		}
		return result, err
	}
}

// cancelAfter starts a run and cancels it. It returns the run a second later.
func cancelAfter(t *testing.T, r *runs, d time.Duration) workflow.Run {
	check(r.Start(t.Context(), "a", 0))
	time.Sleep(d)
	check(r.Cancel(t.Context(), "a"))
	time.Sleep(time.Second)
	return must(r.Status(t.Context(), "a"))
}

func TestCancellationEndsAnInterruptibleStepBetweenAttempts(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		r := join(t, db.faulty, oneStep(failsFor(3*time.Hour)))
		equal(t, "status", cancelAfter(t, r, 90*time.Minute).Status, workflow.Cancelled)
		_, err := r.Result(t.Context(), "a")
		equal(t, "may have had its effect", errors.Is(err, workflow.ErrInterrupted), false)
		equal(t, "fences", db.count(`troupe_steps WHERE NOT applied`), 1)
		time.Sleep(3 * time.Hour)
		equal(t, "effects", db.count("effects"), 0)
		must(r.Restart(t.Context(), "a"))
		equal(t, "after a restart", outcome(t, r), "secret 1")
	})
}

func TestCancellationWaitsForOtherSteps(t *testing.T) {
	for name, w := range map[string]func(body) *flow{
		"Uninterruptible": func(f body) *flow { return oneStep(f, entity.Uninterruptible()) },
		"no default": func(f body) *flow {
			return workflow.New("w", func(w workflow.Ctx, _ int) (string, error) { return sqlstep.Do(w, "insert", f) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := open(t, false)
				r := join(t, db.faulty, w(failsFor(3*time.Hour)))
				equal(t, "finished", cancelAfter(t, r, 90*time.Minute).Status.Finished(), false)
				time.Sleep(2 * time.Hour)
				equal(t, "result", outcome(t, r), "secret 1")
			})
		})
	}
}

func TestCancellationLetsAnAttemptEnd(t *testing.T) {
	for want, end := range map[string]error{"secret 1": nil, "workflow: cancelled": entity.RetryAfter(time.Hour, errDown), "refused": errRefused} {
		t.Run(want, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *database) {
				r := join(t, db.faulty, oneStep(func(ctx context.Context, tx *sql.Tx) (string, error) {
					time.Sleep(time.Minute)
					return must(insert(ctx, tx)), end
				}))
				equal(t, "status", cancelAfter(t, r, time.Second).Status, workflow.Running)
				contains(t, outcome(t, r), want)
				equal(t, "committed", db.count("effects") == 1, end == nil)
			})
		})
	}
}

// The step must find its commit, and must not ask the database in a tight loop.
func TestCancelledStepWaitsForItsOutcome(t *testing.T) {
	for effects, c := range []struct{ point, want string }{{"commit", "workflow: cancelled"}, {"committed", "secret 1"}} {
		t.Run(c.point, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *database) {
				s := newSandbox(t)
				check(sqlstep.Join(t.Context(), s, db.faulty))
				r := must(oneStep(insert).In(s))
				db.loseFrom(c.point)
				cancelAfter(t, r, 5*time.Second)
				s.Restart()
				time.Sleep(time.Minute)
				pending := must(r.Status(t.Context(), "a")).Pending
				if len(pending) != 1 || pending[0].Failures > 10 {
					t.Errorf("got %+v, want one step with a few failures", pending)
				}
				db.heal()
				contains(t, outcome(t, r), c.want)
				equal(t, "effects", db.count("effects"), effects)
			})
		})
	}
}

func TestDeadlineAndLostRaceEndAnInterruptibleStep(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		f := failsFor(3 * time.Hour)
		step := func(w workflow.Ctx) (string, error) { return sqlstep.Do(w, "insert", f) }
		r := join(t, db.faulty, workflow.New("w", func(w workflow.Ctx, race int) (string, error) {
			if race == 0 {
				return step(w)
			}
			timer := workflow.Go(w, func(w workflow.Ctx) (string, error) { return "timer", workflow.Sleep(w, "timer", time.Minute) })
			return fmt.Sprint(workflow.Race(w, "race", workflow.Go(w, step), timer)), nil
		}, workflow.StepDefaults(entity.Interruptible()), workflow.Deadline(2*time.Minute)))
		startAll(t, r, 0, 1)
		equal(t, "race", outcomes(t, r, 1, 1), "map[1:1]")
		contains(t, outcomes(t, r, 0, 0), workflow.ErrDeadline.Error())
		time.Sleep(4 * time.Hour)
		equal(t, "effects", db.count("effects"), 0)
	})
}

func TestCancellationEndsTheWaitsOfAStep(t *testing.T) {
	for _, wait := range []string{"conflict", "connection", "permit"} {
		t.Run(wait, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db, s := open(t, true), newSandbox(t)
				limit := entity.NewLimit("slow", entity.Rate(1, time.Hour))
				var calls atomic.Int32
				var options []entity.Option
				if wait == "permit" {
					options = append(options, limit.For(""))
				}
				check(errors.Join(limit.In(s), sqlstep.Join(t.Context(), s, db.faulty)))
				r := must(oneStep(func(ctx context.Context, tx *sql.Tx) (string, error) {
					calls.Add(1)
					_, err := tx.ExecContext(ctx, raise(map[string]string{"conflict": "40001", "permit": "23505"}[wait]))
					return "", err
				}, options...).In(s))
				var taken []*sql.Conn
				for wait == "connection" && len(taken) < 4 {
					taken = append(taken, must(db.faulty.Conn(t.Context())))
				}
				cancelAfter(t, r, 10*time.Second)
				before := calls.Load()
				for _, conn := range taken {
					check(conn.Close())
				}
				got := outcome(t, r)
				equal(t, fmt.Sprint("cancelled: ", got), strings.HasSuffix(got, "workflow: cancelled"), true)
				equal(t, "later calls", calls.Load(), before)
			})
		})
	}
}

// A faultyCodec cannot decode a step's result until it is mended.
type faultyCodec struct {
	sealed
	mended atomic.Bool
}

func (c *faultyCodec) Decode(data []byte, into any) error {
	err := c.sealed.Decode(data, into)
	if text, is := into.(*string); is && *text != "" && !c.mended.Load() {
		return errors.New("a bug")
	}
	return err
}

func TestCancellationDoesNotSkipACommittedStep(t *testing.T) {
	for _, option := range []entity.Option{entity.Uninterruptible(), entity.Interruptible()} {
		synctest.Test(t, func(t *testing.T) {
			db, codec := open(t, false), new(faultyCodec)
			r := join(t, db.faulty, workflow.New("w", func(w workflow.Ctx, _ int) (string, error) {
				if _, err := sqlstep.Do(w, "debit", insert); err != nil {
					return "", err
				}
				w.OnFailure("undo", func(w workflow.Ctx) error { _, err := sqlstep.Do(w, "refund", insert); return err })
				return "", workflow.Sleep(w, "packing", time.Hour)
			}, workflow.Codec(codec), workflow.StepDefaults(option)))
			equal(t, "status", cancelAfter(t, r, time.Minute).Status, workflow.Stalled)
			codec.mended.Store(true)
			equal(t, "retry", r.Retry(t.Context(), "a"), nil)
			contains(t, outcome(t, r), "cancelled")
			equal(t, "the debit and the refund", db.count("effects"), 2)
		})
	}
}

func TestCancellationEndsAStalledStepThatHasNotCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := open(t, false)
		r := join(t, db.faulty, oneStep(func(ctx context.Context, tx *sql.Tx) (string, error) {
			return strings.Repeat(must(insert(ctx, tx)), entity.MaxTaskData), nil
		}, entity.Uninterruptible()))
		equal(t, "status", cancelAfter(t, r, time.Minute).Status, workflow.Cancelled)
		equal(t, "effects", db.count("effects"), 0)
	})
}
