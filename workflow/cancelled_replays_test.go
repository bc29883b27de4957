//go:build full || acceptance

package workflow_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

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

func asFunction(f body) function { return func(w workflow.Ctx) (string, error) { return "", f(w) } }

func (l *lab) doing(name string) body { return func(w workflow.Ctx) error { return l.do(w, name) } }

func quietStep(name string) body { return func(w workflow.Ctx) error { return pause(w, name, 0) } }

// addedWaits are the waits that a deployment can put before a stored step.
var addedWaits = map[string]body{
	"sleep": func(w workflow.Ctx) error { return workflow.Sleep(w, "pause", 48*time.Hour) },
	"signal": func(w workflow.Ctx) error {
		_, err := ping.Wait(w, "approval", entity.Forever)
		return err
	},
	"race": func(w workflow.Ctx) error {
		first := sleepIn(w, "first", 48*time.Hour)
		workflow.Race(w, "either", first, sleepIn(w, "second", 72*time.Hour))
		_, err := first.Get(w)
		return err
	},
}

// The debit is under way at the deployment, so the run has not stored its refund.
func TestACancelledRunGetsBackToACallBehindAddedSteps(t *testing.T) {
	direct := placement{"the function", 1, asFunction}
	for _, p := range append([]placement{direct}, placements...) {
		for _, cancelFirst := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s,cancelled first %t", p.name, cancelFirst), func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					b := newClosedBank(l)
					l.start(p.run(b.paying("debit")))
					if cancelFirst {
						check(l.Cancel(t.Context(), "a"))
						time.Sleep(time.Minute)
					}
					l.deploy(p.run(inOrder(quietStep("audit"), quietStep("score"), b.paying("debit", "fee"))))
					check(l.Cancel(t.Context(), "a"))
					time.Sleep(time.Minute)
					b.open.Store(true)
					b.expect(l, workflow.Cancelled, p.copies, p.copies)
				})
			})
		}
	}
}

// The added step has failed once and is stored, so a cancellation would normally interrupt it.
func TestACancelledRunFinishesAnAddedStepBeforeACall(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		b := newClosedBank(l)
		added := func(w workflow.Ctx) error {
			return writing(w, "review", func(ctx context.Context) error {
				if entity.TaskAttempt(ctx) == 1 {
					return entity.RetryAfter(20*time.Minute, entity.ErrTemporary)
				}
				return nil
			}, entity.Interruptible())
		}
		l.start(asFunction(b.paying("debit")))
		l.deploy(asFunction(inOrder(added, b.paying("debit"))))
		check(l.Wake(t.Context(), "a"))
		time.Sleep(time.Minute)
		check(l.Cancel(t.Context(), "a"))
		b.open.Store(true)
		b.expect(l, workflow.Cancelled, 1, 1)
	})
}

func TestACancellationReachesAChildBehindAnAddedStep(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		b := newClosedBank(l)
		b.open.Store(true)
		_, child := childWith(l, b.paying("debit"))
		pay := func(w workflow.Ctx) error {
			_, err := workflow.Child(w, "pay", child, "c", 0)
			return err
		}
		l.start(asFunction(pay))
		l.deploy(asFunction(inOrder(quietStep("audit"), pay)))
		check(l.Cancel(t.Context(), "a"))
		b.expect(l, workflow.Cancelled, 1, 1)
	})
}

// A cancellation does not sit out a wait, so the run cannot get back to its debit.
func TestACancelledRunStallsAtAnAddedWaitBeforeACall(t *testing.T) {
	for _, name := range []string{"sleep", "signal", "race", "child"} {
		for _, waitsFirst := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s,waits first %t", name, waitsFirst), func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					b := newClosedBank(l)
					wait := addedWaits[name]
					if name == "child" {
						_, child := childWith(l, addedWaits["sleep"])
						wait = func(w workflow.Ctx) error {
							_, err := workflow.Child(w, "review", child, "c", 0)
							return err
						}
					}
					l.start(asFunction(b.paying("debit")))
					l.deploy(asFunction(inOrder(wait, b.paying("debit"))))
					if waitsFirst { // the debit's result wakes the run
						b.open.Store(true)
						b.expect(l, workflow.Waiting, 1, 0)
					}
					check(l.Cancel(t.Context(), "a"))
					b.open.Store(true)
					b.expect(l, workflow.Stalled, 1, 0)
					check(l.Retry(t.Context(), "a"))
					contains(t, l.expect(workflow.Stalled, "").Error, `before the stored step "debit"`)

					l.deploy(asFunction(b.paying("debit")))
					check(l.Retry(t.Context(), "a"))
					b.expect(l, workflow.Cancelled, 1, 1)
				})
			})
		}
	}
}

// Going on would undo nothing in these cases, so the cancellation stops the first new step.
func TestACancelledRunExecutesNoNewStepWithoutWorkToUndo(t *testing.T) {
	for _, name := range []string{"the call is removed", "it has no compensation", "only other steps have one", "a wait is added"} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				b := newClosedBank(l)
				call := func(w workflow.Ctx) error {
					_, err := workflow.Call(w, "debit", b.method, "ann", 10)
					return err
				}
				undoable := func(name string) body {
					return inOrder(l.doing(name), func(w workflow.Ctx) error { l.undo(w, "undo "+name); return nil })
				}
				l.start(asFunction(call))
				l.deploy(asFunction(map[string]body{
					"the call is removed":       inOrder(undoable("new bank"), l.doing("ship")),
					"it has no compensation":    inOrder(l.doing("audit"), call),
					"only other steps have one": inOrder(undoable("reserve"), call, undoable("ship")),
					"a wait is added":           inOrder(addedWaits["signal"], undoable("reserve"), call, undoable("ship")),
				}[name]))
				check(l.Cancel(t.Context(), "a"))
				b.expect(l, workflow.Cancelled, 0, 0)
			})
		})
	}
}

// The trial gives the added step the result false. Its real result leads away from the debit.
func TestACancellationAppliesOnceAnAddedStepLeadsElsewhere(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		b := newClosedBank(l)
		l.start(asFunction(b.paying("debit")))
		l.deploy(func(w workflow.Ctx) (string, error) {
			flag, err := workflow.Step(w, "flag", func(context.Context) (bool, error) { return true, nil })
			if flag || err != nil {
				return "", cmp.Or(err, l.do(w, "new bank"))
			}
			return "", b.paying("debit")(w)
		})
		check(l.Cancel(t.Context(), "a"))
		b.expect(l, workflow.Cancelled, 0, 0)
	})
}

// A branch stops storing its steps after 100 in a row were cancelled, so each replay meets those as
// new ones. The code does not change, and they must not be taken for a later call under another name.
func TestAnUnstoredCallIsNotTakenForARenamedOne(t *testing.T) {
	call := func(b *closedBank, w workflow.Ctx, name string) error {
		_, err := workflow.Call(w, name, b.method, "ann", 10)
		return err
	}
	poll := func(b *closedBank, w workflow.Ctx) *workflow.Future[int] {
		return branchOf(w, func(w workflow.Ctx) error {
			for i := range 60 {
				_ = call(b, w, fmt.Sprint("poll ", i))
				_, _ = ping.Wait(w, fmt.Sprint("pause ", i), time.Hour)
			}
			return nil
		})
	}
	finish := func(b *closedBank, w workflow.Ctx) error {
		return errors.Join(call(b, w, "final"), workflow.Sleep(w, "rest", 30*time.Minute))
	}
	t.Run("it has lost a race", func(t *testing.T) {
		inLab(t, func(_ *testing.T, l *lab) {
			b := newClosedBank(l)
			b.open.Store(true)
			l.start(func(w workflow.Ctx) (string, error) {
				poller := poll(b, w)
				workflow.Race(w, "race", poller, sleepIn(w, "timeout", time.Second))
				_, _ = poller.Get(w)
				return "", finish(b, w)
			})
			l.sandbox.Restart()
			b.expect(l, workflow.Succeeded, 2, 0)
		})
	})
	t.Run("the run is cancelled", func(t *testing.T) {
		inLab(t, func(t *testing.T, l *lab) {
			b := newClosedBank(l)
			b.open.Store(true)
			l.start(func(w workflow.Ctx) (string, error) {
				w.OnFailure("undo", func(w workflow.Ctx) error { return finish(b, w) })
				_, _ = poll(b, w).Get(w)
				return "", workflow.Sleep(w, "work", time.Hour)
			})
			check(l.Cancel(t.Context(), "a"))
			time.Sleep(time.Minute)
			l.sandbox.Restart()
			b.expect(l, workflow.Cancelled, 2, 0)
		})
	})
}

// Each case deploys its added code before a debit that is under way, and then cancels the run.
func TestACancelledRunExecutesOnlyTheAddedStepsThatItNeeds(t *testing.T) {
	for name, c := range map[string]struct {
		added   func(*lab) body
		effects string
	}{
		"its error is ignored": {func(l *lab) body {
			return func(w workflow.Ctx) error { _ = l.do(w, "notify"); return nil }
		}, ""},
		"it is in another branch": {func(l *lab) body {
			return func(w workflow.Ctx) error { branchOf(w, l.doing("notify")); return l.do(w, "audit") }
		}, "audit"},
		"its name depends on Now": {func(l *lab) body {
			return func(w workflow.Ctx) error { return l.do(w, workflow.Now(w, "today").Format("2006")) }
		}, "2000"},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				b := newClosedBank(l)
				l.start(asFunction(b.paying("debit")))
				l.deploy(asFunction(inOrder(c.added(l), b.paying("debit"))))
				check(l.Cancel(t.Context(), "a"))
				b.open.Store(true)
				time.Sleep(time.Hour)
				l.expect(workflow.Cancelled, c.effects)
				equal(t, b.refunds.Load(), 1)
			})
		})
	}
}

// Each goes on after a cancelled item, so only the last item needs its added step.
func TestACancelledRunExecutesNoAddedStepOfAnotherItem(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		b := newClosedBank(l)
		version := func(added body) function {
			return eachIndex(5, 1, func(w workflow.Ctx, id string) error {
				if id == "4" {
					return inOrder(added, b.paying("debit"))(w)
				}
				return inOrder(quietStep("work"), added)(w)
			})
		}
		l.start(version(inOrder()))
		l.deploy(version(l.doing("mail")))
		check(l.Cancel(t.Context(), "a"))
		b.open.Store(true)
		time.Sleep(time.Hour)
		l.expect(workflow.Cancelled, "mail")
		equal(t, b.refunds.Load(), 1)
	})
}

func TestACancelledRunDoesNotReplayForEachAddedStep(t *testing.T) {
	const rounds = 100
	inLab(t, func(t *testing.T, l *lab) {
		b := newClosedBank(l)
		var replays atomic.Int64
		version := func(names ...string) function {
			steps := []body{func(workflow.Ctx) error { replays.Add(1); return nil }}
			for i := range rounds {
				for _, name := range names {
					steps = append(steps, quietStep(fmt.Sprint(name, " ", i)))
				}
			}
			return asFunction(inOrder(append(steps, b.paying("debit"))...))
		}
		l.start(version("work"))
		l.deploy(version("audit", "work"))
		replays.Store(0)
		check(l.Cancel(t.Context(), "a"))
		b.open.Store(true)
		b.expect(l, workflow.Cancelled, 1, 1)
		if got := replays.Load(); got > 20 {
			t.Errorf("the function has begun %d times, want at most 20", got)
		}
	})
}

// The added step never returns 0, so the loop ends in every real execution. Its sleep stands for
// an endless loop, which would stop the test's clock.
func TestATrialThatHangsDoesNotStopACancellation(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		b, hangs := newClosedBank(l), set()
		l.start(asFunction(b.paying("debit")))
		l.deploy(func(w workflow.Ctx) (string, error) {
			size, err := workflow.Step(w, "batch size", func(context.Context) (int, error) { return 2, nil })
			if err != nil {
				return "", err
			}
			for size == 0 && hangs.Load() {
				time.Sleep(time.Second)
			}
			return "", b.paying("debit")(w)
		})
		check(l.Cancel(t.Context(), "a"))
		b.expect(l, workflow.Cancelled, 0, 0)
		hangs.Store(false)
		time.Sleep(time.Minute)
	})
}
