//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func asFunction(f body) function { return func(w workflow.Ctx) (string, error) { return "", f(w) } }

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

// The debit is under way at the deployment, so the run has not stored its refund. A cancelled run
// must neither execute the added step nor end without that refund.
func TestACancelledRunStallsAtAStepThatWasAddedBeforeACall(t *testing.T) {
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
					l.deploy(p.run(inOrder(l.doing("audit"), l.doing("score"), b.paying("debit", "fee"))))
					check(l.Cancel(t.Context(), "a"))
					b.open.Store(true)
					b.expect(l, workflow.Stalled, p.copies, 0)

					l.deploy(p.run(b.paying("debit", "fee")))
					check(l.Retry(t.Context(), "a"))
					b.expect(l, workflow.Cancelled, p.copies, p.copies)
				})
			})
		}
	}
}

// In these cases the function gets back to its debit in spite of the cancellation.
func TestACancelledRunThatReachesItsCallDoesNotStall(t *testing.T) {
	t.Run("the error of the added step is ignored", func(t *testing.T) {
		inLab(t, func(t *testing.T, l *lab) {
			b := newClosedBank(l)
			l.start(asFunction(b.paying("debit")))
			l.deploy(asFunction(inOrder(func(w workflow.Ctx) error { _ = l.do(w, "notify"); return nil }, b.paying("debit"))))
			check(l.Cancel(t.Context(), "a"))
			b.open.Store(true)
			b.expect(l, workflow.Cancelled, 1, 1)
		})
	})
	t.Run("a stored compensation follows the added step", func(t *testing.T) {
		inLab(t, func(t *testing.T, l *lab) {
			b := newClosedBank(l)
			order := inOrder(func(w workflow.Ctx) error { l.undo(w, "release"); return nil }, b.paying("debit"))
			l.start(asFunction(order))
			l.deploy(asFunction(inOrder(l.doing("audit"), order)))
			check(l.Cancel(t.Context(), "a"))
			l.skip("")
			b.open.Store(true)
			time.Sleep(time.Hour)
			l.expect(workflow.Cancelled, "audit release")
			equal(t, b.refunds.Load(), 1)
		})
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
		l.skip("")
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
						b.expect(l, workflow.Stalled, 1, 0)
					}
					check(l.Cancel(t.Context(), "a"))
					b.open.Store(true)
					b.expect(l, workflow.Stalled, 1, 0)
					check(l.Retry(t.Context(), "a"))
					contains(t, l.expect(workflow.Stalled, "").Error, `not reached the stored steps ["debit"]`)

					l.deploy(asFunction(b.paying("debit")))
					check(l.Retry(t.Context(), "a"))
					b.expect(l, workflow.Cancelled, 1, 1)
				})
			})
		}
	}
}

// Whether the new code undoes the stored call is not known, so the run stalls until it gets back to that.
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
				b.expect(l, workflow.Stalled, 0, 0)
				l.deploy(asFunction(call))
				b.open.Store(true)
				check(l.Retry(t.Context(), "a"))
				b.expect(l, workflow.Succeeded, 1, 0)
			})
		})
	}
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

// The added step never returns 0, so the function may loop or divide by its result.
func TestACancellationInventsNoResult(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		b := newClosedBank(l)
		l.start(asFunction(b.paying("debit")))
		l.deploy(func(w workflow.Ctx) (string, error) {
			size, err := workflow.Step(w, "batch size", func(context.Context) (int, error) { return 2, nil })
			if err != nil {
				return "", err
			}
			equal(t, size, 2)
			return "", b.paying("debit")(w)
		})
		check(l.Cancel(t.Context(), "a"))
		b.expect(l, workflow.Stalled, 0, 0)
	})
}
