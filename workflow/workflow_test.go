package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/workflow"
)

const errDeclined = entity.Error("declined")

var (
	none = entity.None{}
	ping = workflow.NewSignal[int]("ping")
)

type function = func(workflow.Ctx) (string, error)

// A lab runs the versions of one workflow in a Sandbox, and lists the steps that were executed.
type lab struct {
	*workflow.Runs[entity.None, string]
	t       *testing.T
	sandbox *entity.Sandbox

	mu      sync.Mutex
	effects []string
}

func inLab(t *testing.T, f func(*testing.T, *lab)) {
	synctest.Test(t, func(t *testing.T) {
		l := &lab{t: t, sandbox: entity.NewStrictSandbox()}
		defer l.sandbox.Close()
		f(t, l)
		equal(t, fmt.Sprint(l.sandbox.DeadLetters()), "[]")
	})
}

func ok[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func contains(t *testing.T, got any, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("got %.300q, want it to contain %q", fmt.Sprint(got), want)
	}
}

func (l *lab) deploy(f function, options ...workflow.Option) {
	l.Runs = ok(workflow.New("test", func(w workflow.Ctx, _ entity.None) (string, error) { return f(w) }, options...).In(l.sandbox))
	l.sandbox.Restart()
}

func (l *lab) start(f function, options ...workflow.Option) {
	l.deploy(f, options...)
	equal(l.t, l.Start(l.t.Context(), "a", none), nil)
	time.Sleep(time.Minute)
}

func (l *lab) do(w workflow.Ctx, name string) error {
	_, err := workflow.Step(w, name, func(context.Context) (entity.None, error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.effects = append(l.effects, name)
		return none, nil
	})
	return err
}

// executed returns the names of the steps that have run so far.
func (l *lab) executed() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.effects)
}

func (l *lab) undo(w workflow.Ctx, name string) {
	w.OnFailure("on "+name, func(w workflow.Ctx) error { return l.do(w, name) })
}

func (l *lab) expect(status workflow.Status, effects string) workflow.Run {
	l.t.Helper()
	time.Sleep(time.Minute)
	run := ok(l.Status(l.t.Context(), "a"))
	l.mu.Lock()
	defer l.mu.Unlock()
	if got := strings.Join(l.effects, " "); run.Status != status || got != effects {
		l.t.Errorf("the run is %+v with the effects %q; want %s with %q", run, got, status, effects)
	}
	for _, s := range []workflow.Status{workflow.Running, workflow.Waiting, workflow.Stalled, workflow.Succeeded, workflow.Failed, workflow.Cancelled} {
		listed := false
		for e, err := range l.List(l.t.Context(), s, 0) {
			listed = listed || ok(e, err).ID == "a"
		}
		equal(l.t, listed, s == run.Status)
	}
	return run
}

func (l *lab) result() string { return fmt.Sprint(l.Result(l.t.Context(), "a")) }

func (l *lab) signal(n int) { equal(l.t, ping.Send(l.t.Context(), l.Runs, "a", n), nil) }

type body = func(workflow.Ctx) error

func inOrder(bodies ...body) body {
	return func(w workflow.Ctx) error {
		for _, f := range bodies {
			if err := f(w); err != nil {
				return err
			}
		}
		return nil
	}
}

func (l *lab) doing(name string) body { return func(w workflow.Ctx) error { return l.do(w, name) } }

// undoOf declares the undo of a step, which has the effect "-NAME".
func (l *lab) undoOf(name string) body {
	return func(w workflow.Ctx) error {
		w.Undo(name, l.doing("-"+name))
		return nil
	}
}

func (l *lab) paired(name string) body { return inOrder(l.undoOf(name), l.doing(name)) }

func (l *lab) refusesRestart(why string, options ...workflow.RestartOption) {
	l.t.Helper()
	_, err := l.Restart(l.t.Context(), "a", options...)
	is(l.t, err, workflow.ErrCannotRestart)
	contains(l.t, err, why)
}

// skip expects that the run stalls with the given effects, and follows the advice of its error.
func (l *lab) skip(effects string) {
	l.t.Helper()
	contains(l.t, l.expect(workflow.Stalled, effects).Error, "accept the difference with Skip")
	ok(l.Skip(l.t.Context(), "a"))
}

func TestSignalsAreKeptInOrderAndTimeoutsAreFinal(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.deploy(func(w workflow.Ctx) (seen string, _ error) {
			_ = workflow.Sleep(w, "sleep", time.Hour)
			for i := range 5 {
				n, err := ping.Wait(w, fmt.Sprint("wait ", i), 24*time.Hour)
				seen += fmt.Sprint(n, errors.Is(err, workflow.ErrTimeout), " ")
			}
			return seen, nil
		})
		equal(t, ping.Send(t.Context(), l.Runs, "a", 0), error(workflow.ErrNotFound))
		equal(t, l.Start(t.Context(), "a", none), nil)
		l.signal(1)
		time.Sleep(time.Minute)
		l.signal(2)
		time.Sleep(20 * time.Hour)
		contains(t, l.expect(workflow.Waiting, "").Pending, `[signal "wait 2" (ping) until 2000-01-02T01:00:00Z]`)
		l.signal(3)
		time.Sleep(25 * time.Hour)
		l.signal(4)
		equal(t, l.result(), "1 false 2 false 3 false 0 true 4 false <nil>")
		equal(t, ping.Send(t.Context(), l.Runs, "a", 0), error(workflow.ErrFinished))
	})
}

func TestNoWakeUpIsLost(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		const signals = 300
		l.start(func(w workflow.Ctx) (string, error) {
			for i := range signals {
				if n, err := ping.Wait(w, fmt.Sprint(i), entity.Forever); n != i || err != nil {
					return "", fmt.Errorf("signal %d is %d: %w", i, n, err)
				}
			}
			return "all", nil
		})
		for i := range signals {
			for range i % 40 { // lands at every point of the suspension
				runtime.Gosched()
			}
			l.signal(i)
		}
		l.expect(workflow.Succeeded, "")
	})
}

func TestStartIsIdempotentAndRunsExpire(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		runs := ok(workflow.New("echo", func(w workflow.Ctx, n int) (int, error) { return n, l.do(w, "step") }, workflow.Retention(time.Hour)).In(l.sandbox))
		for _, n := range []int{1, 2} {
			for range 2 {
				equal(t, runs.Start(t.Context(), "a", n), nil)
				equal(t, ok(runs.Result(t.Context(), "a")), n)
			}
			equal(t, runs.Start(t.Context(), "a", 9), error(workflow.ErrOtherInput))
			time.Sleep(5 * time.Hour) // it is also purged
			_, err := runs.Result(t.Context(), "a")
			equal(t, err, error(workflow.ErrNotFound))
			for e, err := range runs.List(t.Context(), workflow.Succeeded, 0) {
				t.Errorf("an expired run is listed: %v, %v", e, err)
			}
		}
		equal(t, len(l.executed()), 2)
	})
}

func TestDeploymentAddsRemovesAndReordersSteps(t *testing.T) {
	for _, cancel := range []bool{false, true} {
		inLab(t, func(t *testing.T, l *lab) {
			version := func(names ...string) function {
				return func(w workflow.Ctx) (string, error) {
					for _, name := range names {
						if err := l.do(w, name); err != nil {
							return "", err
						}
						if name == "charge" {
							l.undo(w, "refund")
						}
					}
					_, err := ping.Wait(w, "wait", entity.Forever)
					return fmt.Sprint(w.Version()), err
				}
			}
			l.start(version("a", "b", "removed", "charge"), workflow.Version(1))
			if l.deploy(version("b", "added", "a", "charge"), workflow.Version(2)); cancel {
				equal(t, l.Cancel(t.Context(), "a"), nil)
				l.skip("a b removed charge")
				l.expect(workflow.Cancelled, "a b removed charge added refund")
				return
			}
			l.signal(0)
			l.skip("a b removed charge")
			l.expect(workflow.Succeeded, "a b removed charge added")
			equal(t, l.result(), "1<nil>")
		})
	}
}

func TestFaultyCodeStallsUntilItIsFixed(t *testing.T) {
	tier.Need(t, tier.Full)
	step := func(w workflow.Ctx, name string) (string, error) {
		return workflow.Step(w, name, func(context.Context) (string, error) { return "text", nil })
	}
	for want, broken := range map[string]function{
		"panicked: boom": func(workflow.Ctx) (string, error) { panic("boom") },
		`step "new": panicked`: func(w workflow.Ctx) (string, error) {
			return workflow.Step(w, "new", func(context.Context) (string, error) { panic("boom") })
		},
		`decode the stored result of "first"`: func(w workflow.Ctx) (string, error) {
			_, err := workflow.Step(w, "first", func(context.Context) (int, error) { return 0, nil })
			return "", err
		},
		"used twice":           func(w workflow.Ctx) (string, error) { _, _ = step(w, "first"); return step(w, "first") },
		"but is now a sleep":   func(w workflow.Ctx) (string, error) { return "", workflow.Sleep(w, "first", 0) },
		"no longer registered": func(workflow.Ctx) (string, error) { return "", errDeclined },
		"inside a step": func(w workflow.Ctx) (string, error) {
			return workflow.Step(w, "outer", func(context.Context) (string, error) { return step(w, "inner") })
		},
		"too large": func(w workflow.Ctx) (string, error) {
			return workflow.Step(w, "new", func(context.Context) (string, error) { return strings.Repeat("x", 2<<20), nil })
		},
		"wait for each other": func(w workflow.Ctx) (string, error) {
			var self *workflow.Future[string]
			self = workflow.Go(w, func(w workflow.Ctx) (string, error) { return self.Get(w) })
			return self.Get(w)
		},
		"the options of a step": func(w workflow.Ctx) (string, error) {
			return workflow.Step(w, "new", func(context.Context) (string, error) { return "", nil }, entity.Parallel(2))
		},
	} {
		t.Run(want, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				good := func(w workflow.Ctx) (string, error) {
					text, _ := step(w, "first")
					l.undo(w, "undo")
					_, err := ping.Wait(w, "wait", entity.Forever)
					return text, err
				}
				l.start(good)
				equal(t, l.Retry(t.Context(), "a"), error(workflow.ErrNotStalled))
				if inPlaceOfFirst := strings.Contains(want, `"first"`) || want == "but is now a sleep"; inPlaceOfFirst {
					l.deploy(broken)
				} else {
					l.deploy(func(w workflow.Ctx) (string, error) {
						ok(step(w, "first"))
						if want != "no longer registered" {
							l.undo(w, "undo")
						}
						ok(ping.Wait(w, "wait", time.Hour))
						return broken(w)
					})
				}
				l.signal(0)
				contains(t, l.expect(workflow.Stalled, "").Error, want)
				_, err := l.Replay(t.Context(), "replay", ok(l.Export(t.Context(), "a")))
				contains(t, err, want)
				l.deploy(good)
				equal(t, l.Retry(t.Context(), "a"), nil)
				if stored := len(ok(l.Steps(t.Context(), "a"))); stored > 2 { // the faulty code has stored a step of its own
					l.skip("")
				}
				equal(t, l.result(), "text<nil>")
				equal(t, ok(l.Replay(t.Context(), "again", ok(l.Export(t.Context(), "a")))).Status, workflow.Succeeded)
				l.deploy(func(w workflow.Ctx) (string, error) {
					_, err := good(w)
					return "other", err
				})
				_, err = l.Replay(t.Context(), "changed", ok(l.Export(t.Context(), "a")))
				contains(t, err, "another result")
				l.deploy(func(w workflow.Ctx) (string, error) {
					text, _ := good(w)
					_, err := ping.Wait(w, "new wait", entity.Forever)
					return text, err
				})
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				_, err = l.Replay(ctx, "longer", ok(l.Export(ctx, "a")))
				contains(t, err, "its replay is waiting")
			})
		})
	}
}

func TestStepIsRetriedUnderOneKeyAndKeepsItsError(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var keys []string
		var answers []bool
		type private struct{ error }
		l.start(func(w workflow.Ctx) (string, error) {
			_, err := workflow.Step(w, "flaky", func(ctx context.Context) (int, error) {
				keys = append(keys, entity.TaskKey(ctx))
				return 0, private{fmt.Errorf("attempt %d: %w", entity.TaskAttempt(ctx), context.DeadlineExceeded)}
			}, entity.Attempts(4), entity.Backoff(time.Hour, time.Hour))
			_, declined := workflow.Step(w, "declined", func(context.Context) (int, error) { return 0, fmt.Errorf("bank: %w", errDeclined) })
			answers = append(answers, errors.Is(declined, errDeclined), errors.As(err, new(private)))
			return err.Error(), workflow.Sleep(w, "sleep", time.Hour)
		})
		contains(t, l.expect(workflow.Waiting, "").Pending, "attempt 1")
		contains(t, l.result(), "attempt 4")
		equal(t, len(keys), 4)
		equal(t, len(slices.Compact(keys)), 1)
		equal(t, fmt.Sprint(answers), "[true false true false]")
		equal(t, ok(l.Steps(t.Context(), "a"))[0].Failures, 3)
	})
}

func TestBranchesDoNotWaitForEachOther(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(func(w workflow.Ctx) (string, error) {
			var all []*workflow.Future[int]
			shared := 0
			for i, d := range []time.Duration{72 * time.Hour, 0, time.Hour} {
				all = append(all, workflow.Go(w, func(w workflow.Ctx) (int, error) {
					shared++
					return i, errors.Join(workflow.Sleep(w, fmt.Sprint("sleep ", i), d), l.do(w, fmt.Sprint(i)))
				}))
			}
			workflow.Go(w, func(w workflow.Ctx) (int, error) { return ping.Wait(w, "abandoned", entity.Forever) })
			first := workflow.Race(w, "race", workflow.Go(w, all[0].Get), workflow.Go(w, all[2].Get))
			return fmt.Sprint(first, ok(all[0].Get(w)), ok(all[1].Get(w)), shared), nil
		})
		l.expect(workflow.Waiting, "1")
		time.Sleep(time.Hour)
		l.expect(workflow.Waiting, "1 2")
		equal(t, l.result(), "1 0 1 3<nil>")
	})
}

func TestSuspensionCannotBeSwallowed(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var turns atomic.Int32
		before := runtime.NumGoroutine()
		l.start(func(w workflow.Ctx) (string, error) {
			defer func() { _ = l.do(w, "deferred") }()
			for done := false; !done; {
				func() {
					defer func() { _ = recover() }()
					turns.Add(1)
					done = workflow.Sleep(w, "sleep", time.Hour) == nil
				}()
			}
			return "", nil
		})
		l.expect(workflow.Waiting, "")
		for i := range 300 {
			equal(t, l.Start(t.Context(), fmt.Sprint(i), none), nil)
		}
		time.Sleep(time.Minute)
		equal(t, turns.Load(), 301)
		if extra := runtime.NumGoroutine() - before; extra > 50 {
			t.Errorf("suspended runs have %d goroutines", extra)
		}
	})
}

func TestStepThatHasBegunFinishesBeforeTheCancellation(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var failing atomic.Bool
		failing.Store(true)
		l.start(func(w workflow.Ctx) (string, error) {
			l.undo(w, "first")
			if _, err := workflow.Step(w, "slow", func(ctx context.Context) (int, error) {
				time.Sleep(5 * time.Minute)
				return 0, ctx.Err()
			}); err != nil {
				return "", err
			}
			w.OnFailure("fragile", func(w workflow.Ctx) error {
				_, err := workflow.Step(w, "refund", func(context.Context) (int, error) {
					if failing.Load() {
						return 0, errDeclined
					}
					return 0, nil
				})
				return err
			})
			l.undo(w, "last")
			return "", l.do(w, "too late")
		})
		contains(t, l.expect(workflow.Running, "").Pending, `step "slow"`)
		equal(t, l.Cancel(t.Context(), "a"), nil)
		time.Sleep(5 * time.Minute)
		contains(t, l.expect(workflow.Stalled, "last").Error, `compensation "fragile" failed: declined`)
		failing.Store(false)
		equal(t, l.Retry(t.Context(), "a"), nil)
		l.expect(workflow.Cancelled, "last first")
		equal(t, l.result(), workflow.ErrCancelled.Error())
		equal(t, l.Cancel(t.Context(), "a"), error(workflow.ErrFinished))
	})
}

func TestNoChildStartsAfterACancellationDuringAStep(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		child := workflow.New("child", func(workflow.Ctx, int) (string, error) { return "ran", nil })
		children := ok(child.In(l.sandbox))
		l.start(func(w workflow.Ctx) (string, error) {
			if _, err := workflow.Step(w, "slow", func(context.Context) (int, error) {
				time.Sleep(5 * time.Minute)
				return 0, nil
			}); err != nil {
				return "", err
			}
			return workflow.Child(w, "too late", child, "c", 0)
		})
		l.expect(workflow.Running, "")
		equal(t, l.Cancel(t.Context(), "a"), nil)
		time.Sleep(5 * time.Minute)
		l.expect(workflow.Cancelled, "")
		_, err := children.Status(t.Context(), "c")
		equal(t, errors.Is(err, workflow.ErrNotFound), true)
	})
}

func TestCancellingAStalledRunBeginsNoNewStep(t *testing.T) {
	for where, want := range map[string]string{"function": "undo", "step": "mail undo"} {
		t.Run(where, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				version := func(bug string) function {
					return func(w workflow.Ctx) (string, error) {
						if l.undo(w, "undo"); bug == "function" {
							panic("boom")
						} else if bug == "step" { // it has begun, so it must finish
							return workflow.Step(w, "mail", func(context.Context) (string, error) { panic("boom") })
						}
						return "", errors.Join(l.do(w, "mail"), l.do(w, "print"))
					}
				}
				l.start(version(where))
				equal(t, l.Cancel(t.Context(), "a"), nil)
				l.expect(workflow.Stalled, "")
				l.deploy(version(""))
				equal(t, l.Retry(t.Context(), "a"), nil)
				l.expect(workflow.Cancelled, want)
			})
		})
	}
}

func TestEarlySignalCanBeRepeatedWithItsKey(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.deploy(func(w workflow.Ctx) (string, error) {
			first, _ := ping.Wait(w, "first", time.Hour)
			_, err := ping.Wait(w, "second", time.Hour)
			return fmt.Sprint(first, errors.Is(err, workflow.ErrTimeout)), nil
		})
		keyed := entity.WithKey(t.Context(), "k")
		equal(t, ping.Send(keyed, l.Runs, "a", 7), error(workflow.ErrNotFound))
		equal(t, l.Start(t.Context(), "a", none), nil)
		equal(t, ping.Send(keyed, l.Runs, "a", 7), nil)
		equal(t, ping.Send(keyed, l.Runs, "a", 7), nil)
		equal(t, l.result(), "7 true<nil>")
	})
}

func TestChildren(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		child := workflow.New("child", func(w workflow.Ctx, d time.Duration) (string, error) {
			if l.undo(w, "undo "+w.ID()); d < 0 {
				return "", errDeclined
			}
			return w.ID(), workflow.Sleep(w, "sleep", d)
		})
		ok(child.In(l.sandbox))
		var seen string
		l.start(func(w workflow.Ctx) (string, error) {
			seen = ""
			for i, c := range []struct {
				id string
				d  time.Duration
			}{{"x", time.Hour}, {"x", time.Hour}, {"x", 0}, {"y", -1}, {"", 0}} {
				id, err := workflow.Child(w, fmt.Sprint(i), child, c.id, c.d)
				seen += fmt.Sprint(id, errors.Is(err, workflow.ErrOtherInput), errors.Is(err, errDeclined), err != nil, ";")
			}
			return workflow.Child(w, "long", child, "z", 1000*time.Hour)
		})
		time.Sleep(2 * time.Hour)
		contains(t, l.expect(workflow.Waiting, "undo y").Pending, `child "long" (workflow.child/z)`)
		equal(t, l.Cancel(t.Context(), "a"), nil)
		l.expect(workflow.Cancelled, "undo y undo z")
		equal(t, seen, "xfalse false false;xfalse false false;true false true;false true true;false false true;")
	})
}

func TestEntitiesAndRemindersStartRunsWithTheirCommit(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		nightly := workflow.New("nightly", func(w workflow.Ctx, _ int) (int, error) { return ping.Wait(w, "wait", time.Hour) })
		runs, clocks := ok(nightly.In(l.sandbox)), entity.Stored[int]("clock")
		tick := entity.Method(clocks, "tick", func(_ *int, c entity.Ctx, id string) (int, error) {
			if err := errors.Join(nightly.On(c).Start(c, id, 0), ping.Send(c, nightly.On(c), id, 7)); err != nil || id == "rejected" {
				return 0, errors.Join(err, errDeclined)
			}
			return 0, nil
		})
		set := entity.Method(clocks, "set", func(_ *int, c entity.Ctx, id string) (int, error) {
			tick.Remind(c, "tick", deliver.After(time.Hour), id)
			return 0, nil
		})
		client := ok(clocks.In(l.sandbox))
		ok(set(t.Context(), client, "c", "reminded"))
		_, err := tick(t.Context(), client, "c", "rejected")
		equal(t, errors.Is(err, errDeclined), true)
		time.Sleep(61 * time.Minute)
		equal(t, ok(runs.Result(t.Context(), "reminded")), 7)
		_, err = runs.Status(t.Context(), "rejected")
		equal(t, err, error(workflow.ErrNotFound))
	})
}

func TestLimitsOfARun(t *testing.T) {
	tier.Need(t, tier.Full)
	inLab(t, func(t *testing.T, l *lab) {
		l.start(func(w workflow.Ctx) (string, error) {
			var large []*workflow.Future[[]byte]
			for i := range 8 { // more than one commit or reply may hold
				large = append(large, workflow.Go(w, func(w workflow.Ctx) ([]byte, error) {
					return workflow.Step(w, fmt.Sprint("large ", i), func(context.Context) ([]byte, error) { return make([]byte, 900<<10), nil })
				}))
			}
			for _, f := range large {
				equal(t, len(ok(f.Get(w))), 900<<10)
			}
			l.undo(w, "undo")
			for i := 0; ; i++ {
				if _, err := workflow.Step(w, fmt.Sprint(i), func(context.Context) (int, error) { return i, nil }); err != nil {
					return "", err
				}
			}
		})
		contains(t, l.expect(workflow.Stalled, "").Error, `step "9992" exceeds a run's limit`)
		equal(t, l.Cancel(t.Context(), "a"), nil)
		l.expect(workflow.Cancelled, "undo")
	})
}

func FuzzReplay(f *testing.F) {
	sandbox := entity.NewStrictSandbox()
	f.Cleanup(sandbox.Close)
	reviews := ok(Review.In(sandbox))
	check(errors.Join(reviews.Start(f.Context(), "a", none), Approved.Send(f.Context(), reviews, "a", "ann")))
	ok(reviews.Result(f.Context(), "a"))
	f.Add(ok(reviews.Export(f.Context(), "a")))
	var runs atomic.Int64
	f.Fuzz(func(t *testing.T, data []byte) {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if run, err := reviews.Replay(ctx, fmt.Sprint(runs.Add(1)), data); ctx.Err() != nil || strings.Contains(run.Error, "panicked") {
			t.Errorf("replay: %+v, %v", run, err)
		}
	})
}
