package e2e

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/sqlstep"
	"github.com/troupe-go/troupe/sqlstep/pgxstep"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

const (
	weeks      = 21 * 24 * time.Hour
	errRefused = entity.Error("refused")
	unerased   = `troupe_steps WHERE coalesce(result, run, step) IS NOT NULL`
)

type (
	flow = workflow.Workflow[int, string]
	runs = workflow.Runs[int, string]
	body = func(context.Context, *sql.Tx) (string, error)
)

// insert adds a row, and returns a text with the number of rows.
func insert(ctx context.Context, tx *sql.Tx) (result string, err error) {
	if _, err := tx.ExecContext(ctx, `INSERT INTO effects VALUES ('x')`); err != nil {
		return "", err
	}
	err = tx.QueryRowContext(ctx, `SELECT 'secret ' || count(*) FROM effects`).Scan(&result)
	return result, err
}

func oneStep(f body, options ...entity.Option) *flow {
	return workflow.New("w", func(w workflow.Ctx, _ int) (string, error) { return sqlstep.Do(w, "insert", f, options...) },
		workflow.Codec(sealed{}), workflow.Retention(10*weeks), workflow.StepDefaults(entity.Interruptible()))
}

func join(t testing.TB, db *sql.DB, w *flow) *runs {
	s := newSandbox(t)
	check(sqlstep.Join(t.Context(), s, db))
	return must(w.In(s))
}

func outcome(t testing.TB, r *runs) string {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	result, err := r.Result(ctx, "a")
	if err != nil {
		return err.Error()
	}
	return result
}

func run(t testing.TB, r *runs) string {
	check(r.Start(t.Context(), "a", 0))
	return outcome(t, r)
}

// loseFrom makes the database unreachable from a point on.
func (d *database) loseFrom(point string) {
	var down atomic.Bool
	d.inject(func(at string) error {
		if at == point || down.Load() {
			down.Store(true)
			return errDown
		}
		return nil
	})
}

func TestStepSurvivesACrashAtEachPoint(t *testing.T) {
	for _, point := range []string{"INSERT INTO troupe_steps", "INSERT INTO effects", "UPDATE troupe_steps SET result", "commit", "committed"} {
		t.Run(point, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *database) {
				c := troupetest.New(t, 1, func(n *troupe.Node) (*runs, error) {
					check(sqlstep.Join(t.Context(), n, db.faulty))
					return oneStep(insert, entity.Attempts(1)).Join(n, entity.Sharding{Shards: 1})
				}, withStore(store.NewMemory()))
				reached, killed := make(chan struct{}), make(chan struct{})
				db.inject(func(at string) error {
					if !strings.HasPrefix(at, point) {
						return nil
					}
					db.heal()
					close(reached)
					<-killed
					return errDown
				})
				check(c.App(0).Start(t.Context(), "a", 0))
				<-reached
				c.Kill(0)
				close(killed)
				check(c.Restart(0))
				equal(t, "result", outcome(t, c.App(0)), "secret 1")
				equal(t, "effects", db.count("effects"), 1)
			})
		})
	}
}

// Two sandboxes that start a run at the same simulated time give its step the same key.
func TestTwoExecutionsAtOnceCommitOnce(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		var calls atomic.Int32
		w := oneStep(func(ctx context.Context, tx *sql.Tx) (string, error) {
			calls.Add(1)
			if db.postgres {
				time.Sleep(time.Second) // ends only after the other execution has tried
			}
			return insert(ctx, tx)
		})
		var both sync.WaitGroup
		for _, r := range []*runs{join(t, db.DB, w), join(t, db.faulty, w)} {
			both.Go(func() { equal(t, "result", run(t, r), "secret 1") })
		}
		both.Wait()
		equal(t, "calls", calls.Load(), 1)
		equal(t, "effects", db.count("effects"), 1)
	})
}

func TestUnknownOutcomeOutlastsTheAttemptsAndACancellation(t *testing.T) {
	for effects, c := range []struct{ point, want string }{{"commit", errDown.Error()}, {"committed", "secret 1"}} {
		t.Run(c.point, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *database) {
				r := join(t, db.faulty, oneStep(insert, entity.Attempts(1)))
				db.loseFrom(c.point)
				check(r.Start(t.Context(), "a", 0))
				time.Sleep(time.Second)
				check(r.Cancel(t.Context(), "a"))
				time.Sleep(time.Minute)
				contains(t, must(r.Status(t.Context(), "a")).Pending, "confirm the outcome")
				db.heal()
				contains(t, outcome(t, r), c.want)
				equal(t, "effects", db.count("effects"), effects)
			})
		})
	}
}

func TestFailedStepHasNoEffectUntilARestart(t *testing.T) {
	for name, c := range map[string]struct {
		err    error
		takes  time.Duration
		option entity.Option
		calls  int32
	}{
		"permanent":  {errRefused, 0, entity.Attempts(3), 1},
		"Attempts":   {errDown, 0, entity.Attempts(3), 3},
		"RetryFor":   {errDown, 0, entity.RetryFor(4 * time.Second), 4},
		"RetryAfter": {entity.RetryAfter(5*time.Second, errRefused), 0, entity.RetryFor(4 * time.Second), 2},
		"Timeout":    {errors.New("did not return"), 2 * time.Minute, entity.Attempts(1), 1},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *database) {
				var calls atomic.Int32
				r := join(t, db.faulty, oneStep(func(ctx context.Context, tx *sql.Tx) (string, error) {
					result, err := insert(ctx, tx)
					if call := calls.Add(1); call > c.calls {
						return result, err
					}
					time.Sleep(c.takes)
					return result, c.err
				}, c.option, entity.Timeout(time.Minute)))
				contains(t, run(t, r), c.err.Error())
				time.Sleep(c.takes + 5*time.Second)
				equal(t, "calls", calls.Load(), c.calls)
				equal(t, "effects and unerased rows", db.count("effects")+db.count(unerased), 0)
				must(r.Restart(t.Context(), "a"))
				equal(t, "after a restart", outcome(t, r), "secret 1")
			})
		})
	}
}

func TestLoopsContinueRestartAndAReusedID(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		r := join(t, db.faulty, workflow.New("w", func(w workflow.Ctx, turn int) (string, error) {
			must(workflow.Each(w, "items", []int{1, 2, 3}, 3, func(w workflow.Ctx, _ int) (string, error) {
				return sqlstep.Do(w, "';--\x00", insert)
			}))
			if turn == 0 {
				return "", workflow.Continue(w, 1)
			}
			return sqlstep.Do(w, "last", func(ctx context.Context, tx *sql.Tx) (string, error) {
				caller, _ := entity.Caller[user](ctx)
				result, err := insert(ctx, tx)
				return result + string(caller), err
			})
		}))
		check(r.Start(must(entity.WithCaller(t.Context(), user(" of ada"))), "a", 0))
		equal(t, "first run", outcome(t, r), "secret 7 of ada")
		must(r.Restart(t.Context(), "a", workflow.From("last")))
		equal(t, "restart", outcome(t, r), "secret 8 of ada")
		check(r.Delete(t.Context(), "a"))
		equal(t, "second run", run(t, r), "secret 15")
		time.Sleep(5 * time.Second)
		equal(t, "unerased rows", db.count(unerased), 0)
		time.Sleep(2 * time.Hour)
		equal(t, "rows", db.count("troupe_steps"), 0)
	})
}

func TestUnstoredResultIsKeptForWeeks(t *testing.T) {
	tier.Need(t, tier.Full)
	for _, how := range []string{"stalled", "terminated", "deleted"} {
		t.Run(how, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *database) {
				var broken atomic.Bool
				r := join(t, db.faulty, workflow.New("w", func(w workflow.Ctx, _ int) (string, error) {
					if broken.Load() {
						panic("a bad deployment")
					}
					return sqlstep.Do(w, "insert", insert, entity.Backoff(5*time.Second, 0))
				}, workflow.Codec(sealed{}), workflow.Retention(2*weeks)))
				db.loseFrom("committed")
				check(r.Start(t.Context(), "a", 0))
				time.Sleep(time.Second)
				broken.Store(true)
				db.heal()
				time.Sleep(10 * time.Second)
				equal(t, "status", must(r.Status(t.Context(), "a")).Status, workflow.Stalled)
				if how == "terminated" {
					check(r.Terminate(t.Context(), "a", ""))
				}
				time.Sleep(weeks)
				db.isSealed(t, `SELECT result FROM troupe_steps`)
				broken.Store(false)
				switch how {
				case "deleted":
					check(r.Delete(t.Context(), "a"))
				case "stalled":
					check(r.Retry(t.Context(), "a"))
				default:
					must(r.Restart(t.Context(), "a"))
				}
				if how != "deleted" {
					equal(t, "result", outcome(t, r), "secret 1")
				}
				time.Sleep(5 * time.Second)
				equal(t, "effects", db.count("effects"), 1)
				equal(t, "unerased rows", db.count(unerased), 0)
			})
		})
	}
}

func TestRetryRepeatsAFailedCompensation(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		var fixed atomic.Bool
		r := join(t, db.faulty, workflow.New("w", func(w workflow.Ctx, _ int) (string, error) {
			w.OnFailure("undo", func(w workflow.Ctx) error {
				_, err := sqlstep.Do(w, "refund", func(ctx context.Context, tx *sql.Tx) (string, error) {
					if !fixed.Load() {
						return "", errDown
					}
					return insert(ctx, tx)
				}, entity.Attempts(3))
				return err
			})
			return "", errRefused
		}))
		check(r.Start(t.Context(), "a", 0))
		time.Sleep(10 * time.Second)
		fixed.Store(true)
		check(r.Retry(t.Context(), "a"))
		equal(t, "result", outcome(t, r), "refused")
		equal(t, "effects", db.count("effects"), 1)
	})
}

func TestMistakesStallTheRun(t *testing.T) {
	after := func(f func(*sql.Tx) string) *flow {
		return oneStep(func(ctx context.Context, tx *sql.Tx) (string, error) {
			must(insert(ctx, tx))
			return f(tx), nil
		})
	}
	onBoth(t, func(t *testing.T, db *database) {
		for _, c := range []struct {
			want    string
			w       *flow
			effects int
		}{
			{"cannot be Interruptible", oneStep(insert, entity.Interruptible()), 0},
			{"negative", oneStep(insert, entity.Attempts(-1)), 0},
			{"a bug", after(func(*sql.Tx) string { panic("a bug") }), 0},
			{"limit", after(func(*sql.Tx) string { return strings.Repeat("x", 1<<20) }), 0},
			{"pgx's driver", pgxFlow(0), 0},
			{"committed the transaction itself", after(func(tx *sql.Tx) string { return fmt.Sprint(tx.Commit()) }), 1},
		} {
			s := entity.NewStrictSandbox()
			check(sqlstep.Join(t.Context(), s, db.faulty))
			r := must(c.w.In(s))
			check(r.Start(t.Context(), "a", 0))
			time.Sleep(3 * time.Second)
			status := must(r.Status(t.Context(), "a"))
			equal(t, c.want, status.Status, workflow.Stalled)
			contains(t, status.Error, c.want)
			equal(t, c.want+": effects", db.count("effects"), c.effects)
			s.Close()
		}
	})
}

func pgxFlow(failures int32) *flow {
	var calls atomic.Int32
	return workflow.New("w", func(w workflow.Ctx, _ int) (string, error) {
		return pgxstep.Do(w, "insert", func(ctx context.Context, tx pgx.Tx) (string, error) {
			_, err := tx.Exec(ctx, `INSERT INTO effects VALUES ('x')`)
			call := calls.Add(1)
			if call <= failures {
				err = errDown
			}
			return fmt.Sprint("call ", call), err
		})
	})
}

func TestPgxStepRollsBackAndCommitsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, w := open(t, true), pgxFlow(1)
		var both sync.WaitGroup
		for _, r := range []*runs{join(t, db.DB, w), join(t, db.DB, w)} {
			both.Go(func() { equal(t, "result", run(t, r), "call 2") })
		}
		both.Wait()
		equal(t, "effects", db.count("effects"), 1)
	})
}

func TestStepWaitsAreInWhy(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		c := troupetest.New(t, 1, func(n *troupe.Node) (*runs, error) { return oneStep(insert).Join(n) }, withStore(store.NewMemory()))
		check(c.App(0).Start(t.Context(), "a", 0))
		time.Sleep(time.Minute)
		contains(t, c.Node(0).Why(), "call sqlstep.Join")
		contains(t, sqlstep.Join(t.Context(), c.Node(0), nil), "nil")
		check(sqlstep.Join(t.Context(), c.Node(0), db.faulty))
		contains(t, sqlstep.Join(t.Context(), c.Node(0), db.faulty), "already joined")
		db.inject(func(string) error { return errDown })
		time.Sleep(5 * time.Second)
		contains(t, c.Node(0).Why(), "prune troupe_steps: "+errDown.Error())
		db.heal()
		equal(t, "result", outcome(t, c.App(0)), "secret 1")
		time.Sleep(5 * time.Second)
		equal(t, "waits", fmt.Sprint(c.Node(0).Why().Waits), "[]")
	})
}
