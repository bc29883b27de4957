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
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// try is a step that is listed as an effect, and fails with errDeclined while broken is set.
func (l *lab) try(w workflow.Ctx, name string, broken *atomic.Bool) error {
	_, err := workflow.Step(w, name, func(context.Context) (int, error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if broken.Load() {
			l.effects = append(l.effects, "!"+name)
			return 0, errDeclined
		}
		l.effects = append(l.effects, name)
		return 0, nil
	})
	return err
}

func set() *atomic.Bool {
	b := new(atomic.Bool)
	b.Store(true)
	return b
}

func TestRetryRepeatsOnlyWhatStalledTheRun(t *testing.T) {
	for name, report := range map[string]func(error) error{
		"returned": func(err error) error { return err },
		"as text":  func(err error) error { return errors.New("mail: " + err.Error()) },
		"replaced": func(error) error { return errors.New("no mail") },
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				broken := set()
				l.start(func(w workflow.Ctx) (string, error) {
					w.OnFailure("refund", func(w workflow.Ctx) error {
						if l.try(w, "card", broken) != nil {
							check(l.do(w, "voucher"))
						}
						if err := l.try(w, "mail", broken); err != nil {
							return report(err)
						}
						return nil
					})
					return "", errDeclined
				})
				l.expect(workflow.Stalled, "!card voucher !mail")
				check(l.Retry(t.Context(), "a"))
				l.expect(workflow.Stalled, "!card voucher !mail !mail")
				broken.Store(false)
				check(l.Retry(t.Context(), "a"))
				l.expect(workflow.Failed, "!card voucher !mail !mail mail")
			})
		})
	}
}

func TestRetryRepeatsAChildThatStalledTheRun(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		broken, keys := set(), map[string]bool{}
		refund := workflow.New("refund", func(w workflow.Ctx, _ int) (int, error) {
			check(l.do(w, "look up"))
			return workflow.Step(w, "pay", func(ctx context.Context) (int, error) {
				keys[entity.TaskKey(ctx)] = true
				if broken.Load() {
					return 0, errDeclined
				}
				return 0, nil
			})
		})
		ok(refund.In(l.sandbox))
		l.start(func(w workflow.Ctx) (string, error) {
			w.OnFailure("undo", func(w workflow.Ctx) error {
				_, err := workflow.Child(w, "refund", refund, "r", 0)
				return err
			})
			return "", errDeclined
		})
		l.expect(workflow.Stalled, "look up")
		broken.Store(false)
		check(l.Retry(t.Context(), "a"))
		l.expect(workflow.Failed, "look up")
		equal(t, len(keys), 2)
	})
}

func TestLimitsHoldAfterACancellation(t *testing.T) {
	tier.Need(t, tier.Full)
	for _, where := range []string{"function", "compensation"} {
		t.Run(where, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				l.start(func(w workflow.Ctx) (string, error) {
					w.OnFailure("spin", func(w workflow.Ctx) error {
						for i := 0; ; i++ {
							lost := sleepIn(w, fmt.Sprint("undo ", i), time.Hour)
							workflow.Race(w, fmt.Sprint("race ", i), workflow.Go(w, func(workflow.Ctx) (int, error) { return 0, nil }), lost)
						}
					})
					for i := 0; ; i++ {
						if err := workflow.Sleep(w, fmt.Sprint("sleep ", i), time.Hour); err != nil && where == "compensation" {
							return "", err
						}
					}
				})
				check(l.Cancel(t.Context(), "a"))
				contains(t, l.expect(workflow.Stalled, "").Error, "exceeds a run's limit")
				if stored := len(ok(l.Steps(t.Context(), "a"))); stored > map[string]int{"function": 10_000, "compensation": 20_001}[where] {
					t.Errorf("it has stored %d steps", stored)
				}
				check(l.Terminate(t.Context(), "a", ""))
			})
		})
	}
}

func TestCancellationGetsPastAValueThatIsTooLarge(t *testing.T) {
	for _, how := range []string{"step", "step after the cancellation", "result"} {
		t.Run(how, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				var attempts atomic.Int32
				large := strings.Repeat("x", 2<<20)
				l.start(func(w workflow.Ctx) (string, error) {
					l.undo(w, "undo")
					text, err := workflow.Step(w, "step", func(context.Context) (string, error) {
						attempts.Add(1)
						if how == "step after the cancellation" {
							time.Sleep(90 * time.Second)
						} else if how == "result" {
							return "", nil
						}
						return large, nil
					})
					return text + large, err
				})
				check(l.Cancel(t.Context(), "a"))
				l.expect(workflow.Cancelled, "undo")
				equal(t, attempts.Load(), 1)
			})
		})
	}
}

func TestNoStepBeginsAfterACancellationThatAStoppingNodeHasSeen(t *testing.T) {
	tier.Need(t, tier.Full)
	for _, how := range []string{"leave", "crash"} {
		bubble(t, how, func(t *testing.T) {
			var second atomic.Int32
			s := newSite(t, 2, func(w workflow.Ctx) (string, error) {
				w.OnFailure("undo", func(w workflow.Ctx) error { return pause(w, "slow undo", time.Minute) })
				ok(workflow.Step(w, "first", func(ctx context.Context) (int, error) {
					select {
					case <-ctx.Done(): // it returns as the node leaves
					case <-time.After(10 * time.Second):
					}
					return 0, nil
				}))
				_, err := workflow.Step(w, "second", func(context.Context) (int32, error) { return second.Add(1), nil })
				return "", err
			})
			const count = 8
			for i := range count {
				s.start(fmt.Sprint(i))
				synctest.Wait()
				check(s.App(0).Cancel(t.Context(), fmt.Sprint(i)))
			}
			if how == "leave" {
				check(s.Leave(1))
			} else {
				time.Sleep(10*time.Second + time.Millisecond)
				s.Kill(1)
				check(s.Restart(1))
			}
			for i := range count {
				equal(t, s.result(fmt.Sprint(i)), workflow.ErrCancelled.Error())
			}
			equal(t, second.Load(), 0)
		})
	}
}

func TestNoStepBeginsAfterACancellationBesideOneThatRetries(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(func(w workflow.Ctx) (string, error) {
			l.undo(w, "undo")
			workflow.Go(w, func(w workflow.Ctx) (int, error) {
				return workflow.Step(w, "retries", func(context.Context) (int, error) { return 0, errors.New("busy") }, entity.RetryFor(3*time.Minute))
			})
			check(pause(w, "slow", 2*time.Minute))
			return "", l.do(w, "too late")
		})
		check(l.Cancel(t.Context(), "a"))
		time.Sleep(5 * time.Minute)
		l.expect(workflow.Cancelled, "undo")
	})
}

func TestAParentStopsOnlyAChildThatNobodyElseWants(t *testing.T) {
	for _, how := range []string{"cancel", "terminate"} {
		t.Run(how, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				ctx := t.Context()
				child := workflow.New("child", func(w workflow.Ctx, _ int) (int, error) { return ping.Wait(w, "wait", entity.Forever) })
				children := ok(child.In(l.sandbox))
				parents := ok(workflow.New("parent", func(w workflow.Ctx, id string) (int, error) {
					check(workflow.Detach(w, "detach", child, "detached "+w.ID(), 0))
					return workflow.Child(w, "child", child, id, 0)
				}).In(l.sandbox))
				stop, want := parents.Cancel, workflow.Cancelled
				if how == "terminate" {
					stop, want = func(ctx context.Context, id string) error { return parents.Terminate(ctx, id, "") }, workflow.Terminated
				}
				check(children.Start(ctx, "started before", 0))
				for id, child := range map[string]string{"a": "shared", "b": "shared", "c": "shared", "d": "started before", "e": "started after", "f": "wanted", "g": "wanted"} {
					check(parents.Start(ctx, id, child))
				}
				time.Sleep(time.Minute)
				check(children.Start(ctx, "started after", 0))
				for _, id := range []string{"a", "b", "d", "e", "f"} {
					check(stop(ctx, id))
					time.Sleep(time.Second)
					equal(t, ok(parents.Status(ctx, id)).Status, want)
				}
				for _, id := range []string{"shared", "started before", "started after", "wanted", "detached a"} {
					equal(t, ok(children.Status(ctx, id)).Status, workflow.Waiting)
				}
				check(ping.Send(ctx, children, "wanted", 7))
				equal(t, ok(parents.Result(ctx, "g")), 7)
				check(stop(ctx, "c"))
				time.Sleep(time.Second)
				equal(t, ok(children.Status(ctx, "shared")).Status, want)
			})
		})
	}
}

func TestCancellationEndsAWaitForATypeThatNoMemberHas(t *testing.T) {
	tier.Need(t, tier.Full)
	for _, how := range []string{"child", "call", "detach", "removed child", "terminated"} {
		bubble(t, how, func(t *testing.T) {
			var effects atomic.Int32
			absent := workflow.New("absent", func(w workflow.Ctx, _ int) (int32, error) {
				if how == "removed child" {
					if err := workflow.Sleep(w, "sleep", time.Hour); err != nil {
						return 0, err
					}
				}
				return workflow.Step(w, "step", func(context.Context) (int32, error) { return effects.Add(1), nil })
			})
			counters := entity.Stored[int]("counter")
			count := entity.Method(counters, "count", func(*int, entity.Ctx, int) (int32, error) { return effects.Add(1), nil })
			join := func(n *troupe.Node) error {
				_, err := absent.Join(n, few)
				_, other := counters.Join(n, few)
				return errors.Join(err, other)
			}
			s := newSite(t, 2, func(w workflow.Ctx) (_ string, err error) {
				switch how {
				case "call":
					_, err = workflow.Each(w, "calls", make([]int, 300), 300, func(w workflow.Ctx, _ int) (int32, error) {
						return workflow.Call(w, "wait", count, "x", 0)
					})
				case "detach":
					err = workflow.Detach(w, "wait", absent, "x", 0)
				default:
					_, err = workflow.Child(w, "wait", absent, "x", 0)
				}
				return "", err
			})
			if how == "removed child" {
				s.extra.Store(&join)
				s.redeploy()
			}
			s.start("a")
			time.Sleep(10 * time.Second)
			if how == "removed child" {
				s.extra.Store(nil)
				s.redeploy()
			}
			contains(t, ok(s.App(0).Inspect(t.Context(), "a")).Pending[0], "no member has")
			if how == "terminated" {
				check(s.App(0).Terminate(t.Context(), "a", ""))
			} else {
				check(s.App(0).Cancel(t.Context(), "a"))
			}
			time.Sleep(10 * time.Second)
			equal(t, s.status("a").Status, map[bool]workflow.Status{false: workflow.Cancelled, true: workflow.Terminated}[how == "terminated"])
			s.extra.Store(&join)
			s.redeploy()
			time.Sleep(time.Minute)
			equal(t, effects.Load(), 0)
			equal(t, len(s.deadLetters()), 0)
		})
	}
}

func TestCancellationWaitsForACalleeOnAnotherMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := entity.Stored[int]("slow")
		call := entity.Method(slow, "call", func(*int, entity.Ctx, int) (int, error) { time.Sleep(20 * time.Second); return 7, nil })
		s := newSite(t, 2, func(w workflow.Ctx) (string, error) {
			n, err := workflow.Call(w, "call", call, w.ID(), 0)
			return fmt.Sprint(n), err
		})
		s.extra.Store(new(func(n *troupe.Node) error { _, err := slow.Join(n, few); return err }))
		s.redeploy()
		s.extra.Store(nil)
		check(s.Leave(0))
		check(s.Restart(0)) // without the type
		time.Sleep(time.Minute)
		for i := range 8 {
			s.start(fmt.Sprint(i))
			time.Sleep(time.Second)
			check(s.App(0).Cancel(t.Context(), fmt.Sprint(i)))
		}
		for i := range 8 {
			equal(t, s.result(fmt.Sprint(i)), "7<nil>")
		}
	})
}

func TestInterruptibleSteps(t *testing.T) {
	tier.Need(t, tier.Full)
	for _, cause := range []string{"cancel", "race", "deadline"} {
		for _, state := range []string{"running", "backing off", "not begun", "succeeding", "uninterruptible"} {
			t.Run(cause+" "+state, func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) { testInterruption(t, l, cause, state) })
			})
		}
	}
}

func testInterruption(t *testing.T, l *lab, cause, state string) {
	var attempts, ended atomic.Int64
	var seen atomic.Value
	began, options := time.Now(), []entity.Option{entity.Backoff(time.Hour, time.Hour)}
	if state == "uninterruptible" {
		options = append(options, entity.Uninterruptible())
	}
	charge := func(w workflow.Ctx) (int, error) {
		if state == "not begun" {
			_ = workflow.Sleep(w, "before", time.Hour)
		}
		n, err := workflow.Step(w, "charge", func(ctx context.Context) (int, error) {
			attempts.Add(1)
			if state == "backing off" {
				return 0, errors.New("busy")
			}
			select {
			case <-ctx.Done():
			case <-time.After(5 * time.Minute):
			}
			if state == "running" {
				return 0, ctx.Err()
			}
			return 7, nil
		}, options...)
		ended.CompareAndSwap(0, int64(time.Since(began)))
		seen.Store(fmt.Sprint(n, errors.Is(err, workflow.ErrCancelled), errors.Is(err, workflow.ErrInterrupted)))
		return n, err
	}
	deadline := map[bool]time.Duration{true: 90 * time.Second}[cause == "deadline"]
	l.start(func(w workflow.Ctx) (string, error) {
		w.OnFailure("refund", func(w workflow.Ctx) error { return errors.Join(pause(w, "slow", 10*time.Second), l.do(w, "undo")) })
		if cause == "race" {
			workflow.Race(w, "race", workflow.Go(w, charge), sleepIn(w, "limit", 90*time.Second))
			return "", errDeclined
		}
		_, _ = charge(w)
		return "", l.do(w, "too late")
	}, workflow.StepDefaults(entity.Interruptible()), workflow.Deadline(deadline))
	time.Sleep(30 * time.Second)
	if cause == "cancel" {
		check(l.Cancel(t.Context(), "a"))
	}
	time.Sleep(2 * time.Hour)
	l.expect(map[bool]workflow.Status{true: workflow.Cancelled, false: workflow.Failed}[cause == "cancel"], "undo")
	_, err := l.Result(t.Context(), "a")
	equal(t, errors.Is(err, workflow.ErrDeadline), cause == "deadline")
	want := map[string]string{"running": "0 true true", "backing off": "0 true true", "not begun": "0 true false"}[state]
	equal(t, seen.Load(), any(map[bool]string{true: "7 false false", false: want}[want == ""]))
	equal(t, attempts.Load(), map[bool]int64{true: 0, false: 1}[state == "not begun"])
	equal(t, time.Duration(ended.Load()).Truncate(time.Second), map[bool]time.Duration{true: 5 * time.Minute, false: 90 * time.Second}[state == "uninterruptible"])
}

func TestDeadlineHoldsForARunThatExecutesLate(t *testing.T) {
	tier.Need(t, tier.Full)
	inLab(t, func(t *testing.T, l *lab) {
		f := func(w workflow.Ctx) (string, error) {
			if err := workflow.Sleep(w, "sleep", 30*time.Minute); err != nil {
				return "", errors.New("the sleep was due before the deadline")
			}
			return "", l.do(w, "too late")
		}
		l.start(f, workflow.Deadline(time.Hour), workflow.Version(1))
		l.deploy(f)
		time.Sleep(2 * time.Hour)
		l.deploy(f, workflow.Version(1))
		contains(t, l.expect(workflow.Failed, "").Error, workflow.ErrDeadline.Error())
	})
}

func TestFinallyRunsAfterEveryEnd(t *testing.T) {
	for end, want := range map[workflow.Status]string{workflow.Succeeded: "unlock unlock", workflow.Failed: "unlock undo unlock", workflow.Cancelled: "unlock undo unlock", workflow.Terminated: "unlock"} {
		t.Run(string(end), func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				l.start(func(w workflow.Ctx) (string, error) {
					w.Finally("finally", func(w workflow.Ctx) error {
						return errors.Join(workflow.Sleep(w, "grace", 5*time.Second), l.do(w, "unlock"))
					})
					l.undo(w, "undo")
					n, err := ping.Wait(w, "wait", entity.Forever)
					if err == nil {
						err = []error{workflow.Continue(w, none), nil, errDeclined}[n]
					}
					return "", err
				})
				l.signal(0)
				equal(t, l.expect(workflow.Waiting, "unlock").Continued, 1)
				switch end {
				case workflow.Cancelled:
					check(l.Cancel(t.Context(), "a"))
				case workflow.Terminated:
					check(l.Terminate(t.Context(), "a", ""))
				case workflow.Failed:
					l.signal(2)
				default:
					l.signal(1)
				}
				l.expect(end, want)
			})
		})
	}
}

func TestDeadlineIsRecognizedThroughAChild(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		child := workflow.New("child", func(w workflow.Ctx, _ int) (string, error) { return "", workflow.Sleep(w, "sleep", entity.Forever) })
		ok(child.In(l.sandbox))
		l.start(func(w workflow.Ctx) (string, error) { return workflow.Child(w, "child", child, "c", 0) }, workflow.Deadline(time.Hour))
		_, err := l.Result(t.Context(), "a")
		is(t, err, workflow.ErrDeadline)
	})
}

// An unreadableStore can fail to load entities.
type unreadableStore struct {
	*store.Memory
	failing atomic.Bool
}

func (s *unreadableStore) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	if s.failing.Load() {
		return nil, errors.New("the journal cannot be read")
	}
	return s.Memory.Load(ctx, r, queries)
}

func TestTerminateReportsThatItHasNotWithdrawnARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &unreadableStore{Memory: store.NewMemory()}
		c := troupetest.New(t, 1, func(n *troupe.Node) (testRuns, error) {
			return declare(func(w workflow.Ctx) (string, error) {
				_, err := workflow.Call(w, "call", Reserve, "x", 1)
				return "", err
			}).Join(n, few)
		}, sharedStore(db))
		runs := c.App(0)
		check(runs.Start(t.Context(), "a", none))
		time.Sleep(5 * time.Second)
		db.failing.Store(true)
		contains(t, runs.Terminate(t.Context(), "a", ""), "were not withdrawn")
		db.failing.Store(false)
		is(t, runs.Terminate(t.Context(), "a", ""), workflow.ErrFinished)
		stocks := ok(Stocks.Join(c.Node(0), few))
		time.Sleep(time.Minute)
		equal(t, ok(Reserve(t.Context(), stocks, "x", 0)), 0)
	})
}
