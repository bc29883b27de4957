//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// A nursery is a lab with a child workflow that sleeps for 1,000 hours.
type nursery struct {
	*lab
	flow     *workflow.Workflow[int, int]
	children *workflow.Runs[int, int]
}

func inNursery(t *testing.T, f func(*testing.T, nursery)) {
	inLab(t, func(t *testing.T, l *lab) {
		flow := workflow.New("sleeper", func(w workflow.Ctx, _ int) (int, error) {
			return 0, workflow.Sleep(w, "sleep", 1000*time.Hour)
		})
		f(t, nursery{l, flow, ok(flow.In(l.sandbox))})
	})
}

func (n nursery) child(w workflow.Ctx, id string) error {
	_, err := workflow.Child(w, "child "+id, n.flow, id, 0)
	return err
}

// after returns a function that calls added, if that is not nil, and then waits for the child "c".
func (n nursery) after(added func(workflow.Ctx) error) function {
	return func(w workflow.Ctx) (string, error) {
		if added != nil {
			if err := added(w); err != nil {
				return "", err
			}
		}
		return "", n.child(w, "c")
	}
}

func (n nursery) cancel() {
	equal(n.t, n.Cancel(n.t.Context(), "a"), nil)
}

// expectEnd waits for three hours, and skips the divergence at which the run must have stalled. The run must then
// end with the status, and the children must be cancelled.
func (n nursery) expectEnd(status workflow.Status, children ...string) {
	n.t.Helper()
	time.Sleep(3 * time.Hour)
	n.skip("")
	time.Sleep(time.Hour)
	if run := ok(n.Status(n.t.Context(), "a")); run.Status != status {
		n.t.Errorf("the run is %s (%.120s), want %s", run.Status, run.Error, status)
	}
	for _, id := range children {
		if got := ok(n.children.Status(n.t.Context(), id)).Status; got != workflow.Cancelled {
			n.t.Errorf("the child %q is %s, want cancelled", id, got)
		}
	}
}

// eachIndex returns a function that calls f for the numbers below count.
func eachIndex(count, limit int, f func(w workflow.Ctx, id string) error) function {
	ids := make([]string, count)
	for i := range ids {
		ids[i] = fmt.Sprint(i)
	}
	return func(w workflow.Ctx) (string, error) {
		_, err := workflow.Each(w, "items", ids, limit, func(w workflow.Ctx, id string) (int, error) { return 0, f(w, id) })
		return "", err
	}
}

// All four children are running. With the lower limit, the replay reaches the last two only after
// the first two have ended, so the cancellation must stop those.
func TestACancellationStopsChildrenAfterALoweredLimit(t *testing.T) {
	t.Run("Cancel", func(t *testing.T) {
		inNursery(t, func(_ *testing.T, n nursery) {
			n.start(eachIndex(4, 4, n.child))
			n.deploy(eachIndex(4, 2, n.child))
			n.cancel()
			n.expectEnd(workflow.Cancelled, "0", "1", "2", "3")
		})
	})
	t.Run("Deadline", func(t *testing.T) {
		inNursery(t, func(_ *testing.T, n nursery) {
			n.start(eachIndex(4, 4, n.child), workflow.Deadline(time.Hour))
			n.deploy(eachIndex(4, 2, n.child), workflow.Deadline(time.Hour))
			n.expectEnd(workflow.Failed, "0", "1", "2", "3")
		})
	})
}

// The deployment waits for two running children one after the other. It adds no step.
func TestACancellationStopsChildrenThatAreNowSequential(t *testing.T) {
	inNursery(t, func(_ *testing.T, n nursery) {
		n.start(func(w workflow.Ctx) (string, error) {
			first := workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, n.child(w, "0") })
			secondErr := n.child(w, "1")
			_, firstErr := first.Get(w)
			return "", errors.Join(firstErr, secondErr)
		})
		n.deploy(func(w workflow.Ctx) (string, error) { return "", errors.Join(n.child(w, "0"), n.child(w, "1")) })
		n.cancel()
		n.expectEnd(workflow.Cancelled, "0", "1")
	})
}

func TestACancellationReachesAChildBehindAddedStepsThatTakeNoTime(t *testing.T) {
	for name, added := range map[string]func(nursery, workflow.Ctx) error{
		"a step depends on Now": func(n nursery, w workflow.Ctx) error {
			return n.do(w, "audit "+workflow.Now(w, "today").Format(time.DateOnly))
		},
		"two steps race": func(n nursery, w workflow.Ctx) error {
			ask := func(name string) *workflow.Future[int] {
				return workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, n.do(w, name) })
			}
			both := []*workflow.Future[int]{ask("primary"), ask("mirror")}
			_, err := both[workflow.Race(w, "first", both[0], both[1])].Get(w)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			inNursery(t, func(_ *testing.T, n nursery) {
				n.start(n.after(nil))
				n.deploy(n.after(func(w workflow.Ctx) error { return added(n, w) }))
				n.cancel()
				n.expectEnd(workflow.Cancelled, "c")
			})
		})
	}
}

func TestACancellationReachesAChildBehindAnAddedSweep(t *testing.T) {
	inNursery(t, func(_ *testing.T, n nursery) {
		source := func(context.Context, int) iter.Seq2[int, error] { return func(func(int, error) bool) {} }
		n.start(n.after(nil))
		n.deploy(n.after(func(w workflow.Ctx) error {
			_, err := workflow.Sweep(w, "sweep", source, 1, func(context.Context, int) error { return nil })
			return err
		}))
		n.cancel()
		n.expectEnd(workflow.Cancelled, "c")
	})
}

// The other branch does not change, and the results of the added steps are not used.
func TestAnotherBranchDoesNotHideAChildFromACancellation(t *testing.T) {
	approved := workflow.NewSignal[*int]("approved")
	for name, sibling := range map[string]function{
		"it reads a pointer": func(w workflow.Ctx) (string, error) {
			amount, err := approved.Wait(w, "approval", entity.Forever)
			if err == nil && *amount > 100 {
				err = errDeclined
			}
			return "", err
		},
		"it has 200 items": eachIndex(200, 200, func(w workflow.Ctx, _ string) error {
			if _, err := ping.Wait(w, "wait", entity.Forever); err != nil {
				return err
			}
			_, err := workflow.Step(w, "next", func(context.Context) (int, error) { return 0, nil })
			return err
		}),
	} {
		t.Run(name, func(t *testing.T) {
			inNursery(t, func(_ *testing.T, n nursery) {
				version := func(added func(workflow.Ctx) error) function {
					return func(w workflow.Ctx) (string, error) {
						first, second := workflow.Go(w, sibling), workflow.Go(w, n.after(added))
						_, firstErr := first.Get(w)
						_, secondErr := second.Get(w)
						return "", errors.Join(firstErr, secondErr)
					}
				}
				n.start(version(nil))
				n.deploy(version(func(w workflow.Ctx) error { return errors.Join(n.do(w, "audit"), n.do(w, "score")) }))
				n.cancel()
				n.expectEnd(workflow.Cancelled, "c")
			})
		})
	}
}

// The run has cancelled its child without waiting for it. A restart must resume that child, once
// that has ended.
func TestARestartResumesAChildThatACancelledRunHasPassedOver(t *testing.T) {
	for _, after := range []time.Duration{time.Minute, time.Hour} {
		inLab(t, func(t *testing.T, l *lab) {
			_, child := childWith(l, func(w workflow.Ctx) error {
				w.OnFailure("undo", func(w workflow.Ctx) error { return workflow.Sleep(w, "notice", 10*time.Minute) })
				return inOrder(func(w workflow.Ctx) error { return workflow.Sleep(w, "packing", 30*time.Minute) }, l.doing("ship"))(w)
			})
			order := func(w workflow.Ctx) error {
				_, err := workflow.Child(w, "order", child, "c", 0)
				return err
			}
			l.start(asFunction(order))
			l.deploy(asFunction(inOrder(l.doing("audit"), order)))
			check(l.Cancel(t.Context(), "a"))
			l.skip("")
			time.Sleep(after)
			l.expect(workflow.Cancelled, "")
			if after == time.Minute {
				l.refusesRestart("has not ended")
				time.Sleep(time.Hour)
			}
			ok(l.Restart(t.Context(), "a"))
			time.Sleep(time.Hour)
			l.expect(workflow.Succeeded, "audit ship")
		})
	}
}
