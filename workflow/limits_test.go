//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func TestAttemptsTakeConstantSpace(t *testing.T) {
	for name, backoff := range map[string]time.Duration{"in memory": time.Second, "suspended": 3 * time.Second} {
		bubble(t, name, func(t *testing.T) {
			broken, keys := set(), make([]string, 4)
			s := newSite(t, 1, func(w workflow.Ctx) (string, error) {
				first := ok(ping.Wait(w, "before", entity.Forever))
				ok(workflow.Each(w, "steps", []int{0, 1, 2, 3}, 4, func(w workflow.Ctx, i int) (int, error) {
					return workflow.Step(w, "step", func(ctx context.Context) (int, error) {
						if keys[i] != "" && keys[i] != entity.TaskKey(ctx) {
							t.Error("the key has changed")
						}
						keys[i] = entity.TaskKey(ctx)
						if broken.Load() {
							return 0, fmt.Errorf("attempt %d", entity.TaskAttempt(ctx))
						}
						return 0, nil
					}, entity.Backoff(backoff, backoff))
				}))
				return fmt.Sprint(first, ok(ping.Wait(w, "after", 0))), nil
			})
			s.start("a")
			check(errors.Join(ping.Send(t.Context(), s.App(0), "a", 1), ping.Send(t.Context(), s.App(0), "a", 2)))
			result := make(chan string)
			go func() { result <- s.result("a") }()
			for range 10 {
				time.Sleep(time.Minute)
				if stored := len(s.events("a")); stored > 400 {
					t.Fatalf("%d events are stored", stored)
				}
			}
			steps := ok(s.App(0).Inspect(t.Context(), "a")).Steps
			retried := steps[len(steps)-1].Retried
			equal(t, fmt.Sprint(len(retried), " ", retried[0].Error, " ", retried[4].Number >= int(10*time.Minute/backoff)), "5 attempt 1 true")
			broken.Store(false)
			equal(t, <-result, "1 2<nil>")
		})
	}
}

func TestErrorsOfAStepAreClassifiedByTheirWholeTree(t *testing.T) {
	cause := errors.New("cause")
	for _, c := range []struct {
		err  error
		want string // when the attempts begin
	}{
		{fmt.Errorf("%w: %w", errDeclined, cause), "[0s]"},
		{errors.Join(cause, fmt.Errorf("bank: %w", errDeclined)), "[0s]"},
		{fmt.Errorf("%w: %w", errDeclined, entity.ErrTemporary), "[0s 1m0s]"},
		{entity.RetryAfter(time.Hour, errDeclined), "[0s 1h0m0s]"},
		{entity.Permanent(entity.RetryAfter(time.Hour, cause)), "[0s]"},
	} {
		inLab(t, func(t *testing.T, l *lab) {
			var attempts []time.Duration
			began := time.Now()
			l.start(func(w workflow.Ctx) (string, error) {
				return workflow.Step(w, "step", func(context.Context) (string, error) {
					attempts = append(attempts, time.Since(began).Round(time.Minute))
					return "", c.err
				}, entity.Attempts(2), entity.Backoff(time.Minute, time.Minute))
			})
			equal(t, l.result(), c.err.Error())
			equal(t, fmt.Sprint(attempts), c.want)
		})
	}
}

func TestOnlyTheRunThatKillsItsProcessStalls(t *testing.T) {
	for _, after := range []time.Duration{time.Second, 40 * time.Second} {
		bubble(t, after.String(), func(t *testing.T) {
			kills := make(chan struct{})
			s := newSite(t, 1, func(w workflow.Ctx) (string, error) {
				if w.ID() != "poison" {
					return "", pause(w, "step", time.Minute)
				}
				return workflow.Step(w, "step", func(ctx context.Context) (string, error) {
					time.Sleep(after)
					kills <- struct{}{}
					<-ctx.Done()
					return "", ctx.Err()
				})
			})
			for i := range 20 {
				s.start(fmt.Sprint(i))
			}
			s.start("poison")
			for quiet := false; !quiet; {
				select {
				case <-kills:
					s.Kill(0)
					check(s.Restart(0))
				case <-time.After(25 * time.Minute):
					quiet = true
				}
			}
			contains(t, s.status("poison").Error, "the process ended during each of the last 10 executions")
			for i := range 20 {
				equal(t, s.status(fmt.Sprint(i)).Status, workflow.Succeeded)
			}
		})
	}
}

func TestBusyRunsTakeTurns(t *testing.T) {
	for name, turn := range map[string]func(w workflow.Ctx, i int) error{
		"sleeps": func(w workflow.Ctx, i int) error { return workflow.Sleep(w, fmt.Sprint(i), time.Second) },
		"steps":  func(w workflow.Ctx, i int) error { return pause(w, fmt.Sprint(i), time.Second) },
		"turns": func(w workflow.Ctx, _ int) error {
			return errors.Join(pause(w, "step", time.Second), workflow.Continue(w, none))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				l.deploy(func(w workflow.Ctx) (_ string, err error) {
					for i := 0; err == nil && w.ID() != "a"; i++ {
						err = turn(w, i)
					}
					return "", err
				}, workflow.Parallel(4))
				for i := range 4 {
					check(l.Start(t.Context(), fmt.Sprint(i), none))
				}
				time.Sleep(time.Second)
				began := time.Now()
				check(l.Start(t.Context(), "a", none))
				equal(t, l.result(), "<nil>")
				equal(t, time.Since(began) < 10*time.Second, true)
			})
		})
	}
}

func blockOn(c chan struct{}) { <-c }

func TestABranchThatBlocksIsNamedAndStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		s := newSite(t, 1, func(w workflow.Ctx) (string, error) {
			check(pause(w, "step", time.Second))
			workflow.Go(w, func(workflow.Ctx) (int, error) { blockOn(release); return 0, nil })
			return "done", workflow.Sleep(w, "sleep", time.Second)
		})
		s.start("a")
		const stack = "chan receive in workflow_test.blockOn (limits_test.go:"
		time.Sleep(10 * time.Second)
		contains(t, s.why(), `whose code blocks outside a step; the first is "a": a branch has reached no step for 5 s: `+stack)
		time.Sleep(time.Minute)
		equal(t, s.status("a").Status, workflow.Stalled)
		contains(t, s.why(), `1 stalled run; the first is "a": a branch has reached no step for 30 s: `+stack)
		equal(t, len(ok(s.App(0).Steps(t.Context(), "a"))), 1)
		close(release)
		check(s.App(0).Retry(t.Context(), "a"))
		equal(t, s.result("a"), "done<nil>")
	})
}

func TestNoInternalLimitStallsARun(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		const calls = 1000
		id, stocks := strings.Repeat("x", 2000), ok(Stocks.In(l.sandbox))
		large := workflow.New("large", func(w workflow.Ctx, _ int) ([]byte, error) {
			return make([]byte, 900<<10), workflow.Sleep(w, "sleep", time.Minute)
		})
		ok(large.In(l.sandbox))
		l.deploy(func(w workflow.Ctx) (string, error) {
			ok(workflow.Each(w, "calls", make([]int, calls), calls, func(w workflow.Ctx, _ int) (int, error) { return workflow.Call(w, "call", Reserve, "s", 1) }))
			results, err := workflow.Each(w, "parents", make([]int, 6), 6, func(w workflow.Ctx, _ int) ([]byte, error) {
				return workflow.Child(w, "child", large, "shared", 0)
			})
			return fmt.Sprint(len(results[5])), err
		})
		check(l.Start(t.Context(), id, none))
		time.Sleep(time.Hour)
		run := ok(l.Status(t.Context(), id))
		equal(t, fmt.Sprint(run.Status, run.Error, " ", ok(Reserve(t.Context(), stocks, "s", 0))), "succeeded 1000")
	})
}

func TestALongRunIsNotReplayedForEachTurn(t *testing.T) {
	for _, how := range []string{"signals", "sleeps"} {
		bubble(t, how, func(t *testing.T) {
			const turns = 150
			var executed atomic.Int32
			s := newSite(t, 1, func(w workflow.Ctx) (string, error) {
				for i := range turns {
					executed.Add(1)
					if how == "sleeps" {
						check(workflow.Sleep(w, fmt.Sprint(i), time.Minute))
					} else if n := ok(ping.Wait(w, fmt.Sprint(i), entity.Forever)); n != i {
						return "", fmt.Errorf("signal %d is %d", i, n)
					}
				}
				return "", nil
			})
			s.start("a")
			var executedBefore, loadedBefore int64
			for i := range turns {
				time.Sleep(time.Minute)
				if how == "signals" {
					check(ping.Send(t.Context(), s.App(0), "a", i))
				}
				if i == 50 {
					executedBefore, loadedBefore = int64(executed.Load()), s.db.loaded.Load()
				}
			}
			equal(t, s.result("a"), "<nil>")
			if executed, loaded := int64(executed.Load())-executedBefore, s.db.loaded.Load()-loadedBefore; executed > 100 || loaded > 0 {
				t.Errorf("the last 100 turns have executed %d and read %d events", executed, loaded)
			}
		})
	}
}

func TestACachedRunGetsNewCodeAndSurvivesAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		version := func(name string) function {
			return func(w workflow.Ctx) (string, error) {
				for i := range 110 {
					check(pause(w, fmt.Sprint(i), time.Microsecond))
				}
				first, second := ok(ping.Wait(w, "first", entity.Forever)), ok(ping.Wait(w, "second", entity.Forever))
				return fmt.Sprint(name, first, second), nil
			}
		}
		s := newSite(t, 2, version("old"))
		check(s.Leave(1))
		for i := range 8 {
			s.start(fmt.Sprint(i))
		}
		signalAll := func(n int) {
			time.Sleep(15 * time.Second)
			for i := range 8 {
				check(ping.Send(t.Context(), s.App(0), fmt.Sprint(i), n))
			}
		}
		check(s.Restart(1)) // which takes some shards
		signalAll(1)
		check(s.Leave(1))
		signalAll(2)
		for i := range 8 {
			equal(t, s.result(fmt.Sprint(i)), "old1 2<nil>")
		}

		l := &lab{t: t, sandbox: entity.NewStrictSandbox()}
		defer l.sandbox.Close()
		l.start(version("old"))
		l.signal(1)
		synctest.Wait()
		l.deploy(version("new"))
		l.signal(2)
		equal(t, l.result(), "new1 2<nil>")
	})
}

func TestContinueHasConstantSizeAndLosesNoSignal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const turns = 900
		keys := map[string]bool{}
		loop := workflow.New("test", func(w workflow.Ctx, next int) (int, error) {
			if next == 0 {
				check(workflow.Sleep(w, "backlog", time.Minute))
			}
			if n := ok(ping.Wait(w, "wait", entity.Forever)); n != next {
				return 0, fmt.Errorf("signal %d is %d", next, n)
			}
			ok(workflow.Step(w, "step", func(ctx context.Context) (int, error) { keys[entity.TaskKey(ctx)] = true; return 0, nil }))
			if next == turns-1 {
				return next, nil
			}
			return 0, workflow.Continue(w, next+1)
		})
		parent := workflow.New("parent", func(w workflow.Ctx, _ int) (int, error) { return workflow.Child(w, "child", loop, "a", 0) })
		s := newSite(t, 1, func(workflow.Ctx) (string, error) { return "", nil })
		var loops, parents *workflow.Runs[int, int]
		s.flow.Store(nil)
		s.extra.Store(new(func(n *troupe.Node) (err error) {
			loops = ok(loop.Join(n, few))
			parents, err = parent.Join(n, few)
			return err
		}))
		s.redeploy()
		check(parents.Start(t.Context(), "p", 0))
		time.Sleep(time.Second)
		for i := range turns {
			if i == 600 { // the first are a backlog
				time.Sleep(2 * time.Minute)
				check(loops.Start(t.Context(), "a", 0))
				is(t, loops.Start(t.Context(), "a", 600), workflow.ErrOtherInput)
			}
			check(ping.Send(t.Context(), loops, "a", i))
		}
		equal(t, ok(parents.Result(t.Context(), "p")), turns-1)
		equal(t, len(keys), turns)
		equal(t, ok(loops.Status(t.Context(), "a")).Continued, turns-1)
		if stored, written := len(s.events("a")), s.db.written.Load(); stored > 700 || written > 12*turns {
			t.Errorf("%d events are stored, and %d were written", stored, written)
		}
	})
}

func TestCancellationEndsALoopThatIgnoresIt(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(func(w workflow.Ctx) (string, error) {
			l.undo(w, "undo")
			_ = workflow.Sleep(w, "sleep", 7*time.Second)
			return "", workflow.Continue(w, none)
		})
		check(l.Cancel(t.Context(), "a"))
		l.expect(workflow.Cancelled, "undo")
	})
}

func TestEachKeepsItsLimitOverACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running, most, undone atomic.Int32
		s := newSite(t, 1, func(w workflow.Ctx) (string, error) {
			squares, err := workflow.Each(w, "items", []int{1, 2, 3, 4, 5, 6, 7, 8}, 3, func(w workflow.Ctx, n int) (int, error) {
				w.OnFailure("undo", func(w workflow.Ctx) error {
					_, err := workflow.Step(w, "count", func(context.Context) (int32, error) { return undone.Add(1), nil })
					return err
				})
				return workflow.Step(w, "square", func(ctx context.Context) (int, error) {
					most.Store(max(most.Load(), running.Add(1)))
					defer running.Add(-1)
					select {
					case <-time.After(time.Duration(n) * time.Second):
					case <-ctx.Done():
						return 0, ctx.Err()
					}
					return n * n, map[int]error{2: errDeclined}[n]
				})
			})
			return "", fmt.Errorf("%v %w", squares, err)
		})
		s.start("a")
		time.Sleep(4500 * time.Millisecond)
		s.Kill(0)
		check(s.Restart(0))
		equal(t, s.result("a"), "[1 0 9 16 25 36 49 64] items/1: declined")
		equal(t, fmt.Sprint(most.Load(), undone.Load()), "3 8")
	})
}
