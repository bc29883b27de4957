//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// chargesInALoop charges three times, and then sleeps. undoOf returns the undo of each charge.
func (l *lab) chargesInALoop(undoOf func(i int) body) function {
	return func(w workflow.Ctx) (string, error) {
		for i := range 3 {
			w.Undo(fmt.Sprint("charge", i), undoOf(i))
			if err := l.do(w, fmt.Sprint("charge", i)); err != nil {
				return "", err
			}
		}
		return "", sleepsADay(w)
	}
}

func TestUndosThatShareAStepsNameStallUntilTheNamesDiffer(t *testing.T) {
	const charged = "charge0 charge1 charge2"
	for kind, refund := range map[string]func(l *lab, name string) body{
		"a step": (*lab).doing,
		"a call": func(l *lab, name string) body {
			return inOrder(func(w workflow.Ctx) error {
				_, err := workflow.Call(w, "release for "+name, Reserve, "lamps", -1)
				return err
			}, l.doing(name))
		},
		"an item of Each": func(l *lab, name string) body {
			return func(w workflow.Ctx) error {
				_, err := workflow.Each(w, "all of "+name, []int{0}, 1, func(w workflow.Ctx, _ int) (int, error) { return 0, l.do(w, name) })
				return err
			}
		},
	} {
		t.Run(kind, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				ok(Stocks.In(l.sandbox))
				l.start(l.chargesInALoop(func(int) body { return refund(l, "refund") }))
				check(l.Cancel(t.Context(), "a"))
				for range 3 {
					contains(t, l.expect(workflow.Stalled, charged+" refund").Error, "is used twice")
					contains(t, l.Check(t.Context(), "a"), "is used twice")
					_ = l.Retry(t.Context(), "a") // the next expectation shows a wrong status
				}
				l.expect(workflow.Stalled, charged+" refund")
				// The first charge, which is undone last, must not inherit the refund of the third.
				l.deploy(l.chargesInALoop(func(i int) body { return refund(l, []string{"refund", "refund1", "refund2"}[i]) }))
				_ = l.Retry(t.Context(), "a")
				contains(t, l.expect(workflow.Stalled, charged+" refund").Error, "cannot be replayed")
				l.skip(charged + " refund")
				contains(t, l.expect(workflow.Stalled, charged+" refund refund1").Error, "is used twice")
				l.deploy(l.chargesInALoop(func(i int) body { return refund(l, fmt.Sprint("refund", i)) }))
				_ = l.Retry(t.Context(), "a")
				l.expect(workflow.Cancelled, charged+" refund refund1 refund0")
			})
		})
	}
}

// The added compensation ends between two steps of the undo, and must not be taken for the owner of the first.
func TestAnUndoKeepsItsStepsWhenADeploymentAddsACompensation(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		undo := inOrder(l.doing("refund"), shipFailsOnce(errDeclined), sleepsADay)
		pay := inOrder(func(w workflow.Ctx) error { w.Undo("charge", undo); return nil }, l.doing("charge"))
		fails := func(workflow.Ctx) error { return errDeclined }
		l.start(asFunction(inOrder(pay, fails)))
		l.expect(workflow.Stalled, "charge refund")
		notifies := func(w workflow.Ctx) error { w.OnFailure("notify", inOrder()); return nil }
		l.deploy(asFunction(inOrder(pay, notifies, fails)))
		check(l.Retry(t.Context(), "a"))
		l.expect(workflow.Waiting, "charge refund")
		l.sandbox.Restart()
		time.Sleep(25 * time.Hour)
		l.expect(workflow.Failed, "charge refund")
	})
}

func TestNewKeysRenewsAStepWithoutAnUndoOnlyIfSomethingWasUndone(t *testing.T) {
	declinedCall := func(w workflow.Ctx) error {
		_, err := workflow.Child(w, "order", decliningChild, "d", 0)
		if errors.Is(err, errDeclined) {
			return nil
		}
		return fmt.Errorf("the child was not declined: %w", err)
	}
	for name, c := range map[string]struct {
		undone   bool
		options  []workflow.RestartOption
		wantKeys int
	}{
		"named":              {true, []workflow.RestartOption{workflow.NewKeys("charge")}, 2},
		"from the beginning": {true, []workflow.RestartOption{workflow.NewKeys("charge"), workflow.FromBeginning()}, 2},
		"not named":          {true, []workflow.RestartOption{workflow.NewKeys()}, 1},
		"no option":          {true, nil, 1},
		"nothing undone":     {false, []workflow.RestartOption{workflow.NewKeys("charge")}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				ok(decliningChild.In(l.sandbox))
				var keys []string
				charge := func(w workflow.Ctx) error {
					return writing(w, "charge", func(ctx context.Context) error {
						keys = append(keys, entity.TaskKey(ctx))
						return []error{errors.New("no reply"), nil}[len(keys)-1]
					}, entity.Attempts(1))
				}
				order := inOrder(l.undoOf("order"), declinedCall)
				if c.undone {
					order = l.paired("order")
				}
				l.start(asFunction(inOrder(order, charge)))
				preview := ok(l.Restart(t.Context(), "a", append(c.options, workflow.DryRun())...))
				renews := slices.ContainsFunc(preview, func(s workflow.StepInfo) bool { return s.Name == "charge" && s.Key == "new" })
				equal(t, renews, c.wantKeys == 2)
				ok(l.Restart(t.Context(), "a", c.options...))
				equal(t, l.result(), "<nil>")
				equal(t, len(slices.Compact(keys)), c.wantKeys)
			})
		})
	}
}

var decliningChild = workflow.New("declining", func(workflow.Ctx, int) (int, error) { return 0, errDeclined })

// A seatChain is a chain of runs without undos, whose last child books a seat with an undo and then waits.
type seatChain struct {
	*site
	seats atomic.Int64
}

func newSeatChain(t *testing.T, ancestors int, options ...workflow.Option) *seatChain {
	r := new(seatChain)
	seat := func(w workflow.Ctx, name string, n int64) error {
		return writing(w, name, func(context.Context) error { r.seats.Add(n); return nil })
	}
	flow := workflow.New("leg", func(w workflow.Ctx, _ int) (int, error) {
		w.Undo("book", func(w workflow.Ctx) error { return seat(w, "release", -1) })
		if err := seat(w, "book", 1); err != nil {
			return 0, err
		}
		return 0, workflow.Sleep(w, "boarding", 3*time.Minute)
	})
	flows := []*workflow.Workflow[int, int]{flow}
	for i := range ancestors - 1 {
		flows = append(flows, workflow.New(fmt.Sprint("middle", i), func(w workflow.Ctx, _ int) (int, error) {
			return workflow.Child(w, "child", flows[i], w.ChildID("child"), 0)
		}, options...))
	}
	r.site = newSite(t, 1, func(w workflow.Ctx) (string, error) {
		_, err := workflow.Child(w, "child", flows[len(flows)-1], w.ChildID("child"), 0)
		return "", err
	}, options...)
	r.extra.Store(new(func(n *troupe.Node) (err error) {
		for _, f := range flows {
			_, failed := f.Join(n, few)
			err = errors.Join(err, failed)
		}
		return err
	}))
	r.redeploy()
	return r
}

func TestTheChildOfATerminatedParentWithoutUndosIsStillUndone(t *testing.T) {
	for _, ancestors := range []int{1, 2} {
		for _, then := range []string{"cancel", "terminate again", "finish"} {
			for _, pause := range []time.Duration{0, time.Minute} {
				bubble(t, fmt.Sprintf("%d ancestors/%s/pause %v", ancestors, then, pause), func(t *testing.T) {
					r := newSeatChain(t, ancestors)
					// The commands of one method reach the run before it can replay.
					commands := r.inMethod(func(c entity.Ctx, runs *workflow.Runs[entity.None, string]) error {
						_, err := runs.Restart(c, "a")
						if then == "terminate again" {
							err = errors.Join(err, runs.Terminate(c, "a", ""))
							ok(runs.Restart(c, "a"))
						}
						if then == "finish" {
							return err
						}
						return errors.Join(err, runs.Cancel(c, "a"))
					})
					r.start("a")
					time.Sleep(time.Minute)
					check(r.App(0).Terminate(t.Context(), "a", ""))
					time.Sleep(pause)
					commands("operator")
					time.Sleep(4 * time.Minute)
					want := "cancelled 0"
					if then == "finish" {
						want = "succeeded 1"
					}
					equal(t, fmt.Sprint(r.status("a").Status, " ", r.seats.Load()), want)
					equal(t, len(r.deadLetters()), 0)
				})
			}
		}
	}
}

func TestAJoiningNodeRestartsARunWithUndos(t *testing.T) {
	bubble(t, "joining", func(t *testing.T) {
		l := &lab{t: t}
		s := newSite(t, 2, asFunction(inOrder(l.paired("charge"), shipFailsOnce(errDeclined))))
		l.Runs = s.App(0).Runs
		s.start("a")
		l.expect(workflow.Failed, "charge -charge")
		check(s.Leave(1))
		s.Partition(1) // a join takes no virtual time, so it could otherwise end before the restart begins
		s.extra.Store(new(func(n *troupe.Node) error {
			time.AfterFunc(100*time.Millisecond, s.Heal)
			_, isMember := n.View().SelfMember()
			equal(t, isMember, false)
			_, err := workflow.Managers(n)[0].Restart(t.Context(), "a")
			return err
		}))
		check(s.Restart(1))
		l.expect(workflow.Succeeded, "charge -charge charge")
	})
}

func TestThePreviewListsTheSignalsThatARestartPutsBack(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		waits := func(name string) body {
			return func(w workflow.Ctx) error {
				_, err := ping.Wait(w, name, entity.Forever)
				return err
			}
		}
		child, children := strictChild(l, inOrder(l.paired("book"), waits("ticket")), sameInput)
		l.start(asFunction(inOrder(waits("approval"), l.paired("charge"), waits("webhook"), l.undoOf("child"), child, shipFailsOnce(errDeclined))))
		l.signal(1)
		l.signal(2)
		time.Sleep(time.Minute)
		check(ping.Send(t.Context(), children, "c", 3))
		l.expect(workflow.Failed, "charge book -child -charge")
		var putBack []string
		for _, s := range ok(l.Restart(t.Context(), "a", workflow.DryRun())) {
			if s.Warning == "signal put back" {
				putBack = append(putBack, s.String())
			}
		}
		equal(t, fmt.Sprint(putBack), `[signal "webhook" (ping) signal "child/ticket" (ping)]`)
		equal(t, fmt.Sprint(names(ok(l.Restart(t.Context(), "a")))), "[charge child]")
		l.expect(workflow.Succeeded, "charge book -child -charge charge book")
	})
}

// The child stores its first undo while its parent's termination is still on its way.
func TestARestartSeesAnUndoThatAChildStoresBeforeItsTermination(t *testing.T) {
	bubble(t, "late termination", func(t *testing.T) {
		l := &lab{t: t}
		leg := workflow.New("leg", func(w workflow.Ctx, _ int) (int, error) {
			return 0, inOrder(func(w workflow.Ctx) error { return pause(w, "search", 1500*time.Millisecond) }, l.paired("book"), sleepsADay)(w)
		})
		s := newSite(t, 1, func(w workflow.Ctx) (string, error) {
			_, err := workflow.Child(w, "child", leg, w.ChildID("child"), 0)
			return "", err
		})
		ok(leg.Join(s.Node(0), few))
		l.Runs = s.App(0).Runs
		s.start("a")
		time.Sleep(time.Second)
		s.db.undelivered.Store(true)
		check(l.Terminate(t.Context(), "a", ""))
		time.Sleep(time.Second)
		l.refusesRestart("was terminated", workflow.FromBeginning())
		ok(l.Restart(t.Context(), "a"))
		check(l.Cancel(t.Context(), "a"))
		s.db.undelivered.Store(false)
		time.Sleep(3 * time.Minute)
		l.expect(workflow.Cancelled, "book -book")
	})
}

// childOf returns a step that runs a new workflow as a child. Both have the given name.
func (l *lab) childOf(name string, f body, options ...workflow.Option) body {
	child := workflow.New(name, func(w workflow.Ctx, _ int) (int, error) { return 0, f(w) }, options...)
	ok(child.In(l.sandbox))
	return func(w workflow.Ctx) error {
		_, err := workflow.Child(w, name, child, w.ChildID(name), 0)
		return err
	}
}

func TestAResumedChildThatHasLostARaceIsStillUndone(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		slowUndo := func(w workflow.Ctx) error { w.Undo("book", inOrder(sleepsADay, l.doing("-book"))); return nil }
		waits := func(d time.Duration) body { return func(w workflow.Ctx) error { return workflow.Sleep(w, "wait", d) } }
		leg := l.childOf("leg", inOrder(slowUndo, l.doing("book"), waits(time.Hour)))
		l.start(func(w workflow.Ctx) (string, error) {
			workflow.Race(w, "race", workflow.Go(w, asFunction(leg)), workflow.Go(w, asFunction(waits(time.Second))))
			return "", sleepsADay(w)
		})
		check(l.Terminate(t.Context(), "a", ""))
		time.Sleep(time.Minute)
		ok(l.Restart(t.Context(), "a"))
		time.Sleep(25 * time.Hour)
		l.expect(workflow.Succeeded, "book -book")
	})
}

// quotes returns a step whose result is q.
func quotes[Q any](q Q) body {
	return func(w workflow.Ctx) error {
		_, err := workflow.Step(w, "quote", func(context.Context) (Q, error) { return q, nil })
		return err
	}
}

// Check reports a stored field that the code lacks. That is no divergence, so it changes no restart.
func TestARemovedFieldDoesNotChangeARestart(t *testing.T) {
	before, after := quotes(struct{ Price, Tax int }{1, 2}), quotes(struct{ Price int }{1})
	t.Run("a saga that had diverged", func(t *testing.T) {
		inLab(t, func(t *testing.T, l *lab) {
			l.start(asFunction(inOrder(before, l.paired("book"), sleepsADay)))
			l.deploy(asFunction(l.doing("other")))
			time.Sleep(25 * time.Hour)
			l.expect(workflow.Stalled, "book")
			check(l.Terminate(t.Context(), "a", ""))
			l.deploy(asFunction(inOrder(after, l.paired("book"), sleepsADay)))
			ok(l.Restart(t.Context(), "a"))
			l.expect(workflow.Succeeded, "book")
		})
	})
	t.Run("the parent of a saga", func(t *testing.T) {
		inLab(t, func(t *testing.T, l *lab) {
			child, _ := strictChild(l, inOrder(l.paired("book"), sleepsADay), sameInput)
			l.start(asFunction(inOrder(before, child)))
			check(l.Terminate(t.Context(), "a", ""))
			l.deploy(asFunction(inOrder(after, child)))
			ok(l.Restart(t.Context(), "a"))
			equal(t, fmt.Sprint(names(ok(l.Status(t.Context(), "a")).Pending)), "[child]")
			check(l.Cancel(t.Context(), "a"))
			l.expect(workflow.Cancelled, "book -book")
		})
	})
}
