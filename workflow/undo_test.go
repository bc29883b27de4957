//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/workflow"
)

// shipFailsOnce is a step whose first execution ends with err.
func shipFailsOnce(err error) body {
	var failed atomic.Bool
	return func(w workflow.Ctx) error {
		return writing(w, "ship", func(context.Context) error {
			if failed.Swap(true) {
				return nil
			}
			return err
		}, entity.Attempts(1))
	}
}

func sleepsADay(w workflow.Ctx) error { return workflow.Sleep(w, "day", 24*time.Hour) }

// strictChild returns a step "child", whose run has the ID "c".
func strictChild(l *lab, f body, input func() int) (body, *workflow.Runs[int, int]) {
	child := workflow.New("child", func(w workflow.Ctx, _ int) (int, error) { return 0, f(w) })
	return func(w workflow.Ctx) error {
		_, err := workflow.Child(w, "child", child, "c", input())
		return err
	}, ok(child.In(l.sandbox))
}

func sameInput() int { return 0 }

func TestAMisplacedUndoStallsBeforeTheNextEffect(t *testing.T) {
	for name, c := range map[string]struct {
		next func(*lab) body
		want string
	}{
		"another name": {func(l *lab) body { return l.doing("other") }, "must directly precede"},
		"no step":      {func(*lab) body { return inOrder() }, "must directly precede"},
		"a sleep":      {func(*lab) body { return sleepsADay }, "must directly precede"},
		"two undos":    {func(l *lab) body { return l.paired("day") }, "must directly precede"},
		"another branch": {func(l *lab) body {
			return func(w workflow.Ctx) error {
				_, err := workflow.Go(w, asFunction(l.doing("day"))).Get(w)
				return err
			}
		}, "must directly precede"},
		"a sweep": {func(*lab) body {
			return func(w workflow.Ctx) error {
				_, err := workflow.Sweep(w, "day", Stocks.IDs(""), 1, func(context.Context, string) error { return nil })
				return err
			}
		}, "precedes a Sweep"},
		"a key outside the undo": {func(l *lab) body { return func(w workflow.Ctx) error { return l.do(w, w.UndoKey()) } }, "UndoKey needs"},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				l.start(asFunction(inOrder(l.undoOf("day"), c.next(l))))
				contains(t, l.expect(workflow.Stalled, "").Error, c.want)
			})
		})
	}
}

func TestAStepThatHasNotBegunIsNotUndone(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		limit := entity.NewLimit("bank", entity.Rate(1, time.Hour))
		check(limit.In(l.sandbox))
		limited := func(name string) body {
			return inOrder(l.undoOf(name), func(w workflow.Ctx) error {
				return writing(w, name, func(context.Context) error { return nil }, limit.For("a"))
			})
		}
		unsendable := func(w workflow.Ctx) error {
			_, err := workflow.Call(w, "call", Reserve, "", 1)
			is(t, err, store.ErrBadArgument)
			return nil
		}
		l.start(asFunction(inOrder(l.undoOf("call"), unsendable, limited("first"), limited("second"))))
		equal(t, ok(l.Inspect(t.Context(), "a")).Steps[0].Undo, "owed")
		l.deploy(asFunction(inOrder(limited("first"), limited("renamed"))))
		check(l.Cancel(t.Context(), "a"))
		l.expect(workflow.Cancelled, "-first")
		steps := ok(l.Inspect(t.Context(), "a")).Steps
		equal(t, steps[0].Undo+", "+steps[1].Undo, "done, not needed")
	})
}

func TestARestartRepeatsOnlyWhatWasUndoneOrVouchedFor(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(asFunction(inOrder(l.doing("greet"), l.paired("charge"), l.doing("mail"), shipFailsOnce(errDeclined))))
		l.refusesRestart(`would repeat step "mail"`)
		l.refusesRestart(`dry run from "charge"`, workflow.From("ship"))
		l.refusesRestart("of a compensation", workflow.From("-charge"))
		equal(t, len(ok(l.Restart(t.Context(), "a", workflow.From("charge")))), 2)
		l.expect(workflow.Succeeded, "greet charge mail -charge charge mail")
		l.refusesRestart("whose Undo has not run", workflow.From("charge"))
		l.refusesRestart("whose Undo has not run", workflow.FromBeginning())
		ok(l.Restart(t.Context(), "a", workflow.From("mail")))
		l.expect(workflow.Succeeded, "greet charge mail -charge charge mail mail")
	})
}

func TestOtherCompensationsDoNotSwitchOffTheRulesOfUndo(t *testing.T) {
	for _, register := range []func(workflow.Ctx, string, func(workflow.Ctx) error){workflow.Ctx.OnFailure, workflow.Ctx.Finally} {
		inLab(t, func(t *testing.T, l *lab) {
			unlocks := func(w workflow.Ctx) error { register(w, "release", l.doing("unlock")); return nil }
			l.start(asFunction(inOrder(l.doing("lock"), unlocks, l.paired("charge"), shipFailsOnce(errors.New("no reply")), sleepsADay)))
			l.refusesRestart(`would keep step "lock"`)
			l.refusesRestart(`would keep step "lock"`, workflow.From("charge"))
			l.refusesRestart("NewKeys", workflow.FromBeginning())
			equal(t, ok(l.Restart(t.Context(), "a", workflow.FromBeginning(), workflow.DryRun()))[2].Key, "same")
			ok(l.Restart(t.Context(), "a", workflow.FromBeginning(), workflow.NewKeys()))
			l.expect(workflow.Waiting, "lock charge -charge unlock lock charge")
			l.refusesRestart("has not ended", workflow.FromBeginning())
		})
	}
}

func TestADivergedAndTerminatedRunWithUndosCanStillEnd(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		child, _ := strictChild(l, inOrder(l.paired("book"), sleepsADay), sameInput)
		trip := func(name string) function { return asFunction(inOrder(l.paired(name), l.undoOf("child"), child)) }
		l.start(trip("charge"))
		l.deploy(trip("pay"))
		check(l.Cancel(t.Context(), "a"))
		l.expect(workflow.Stalled, "charge book")
		l.refusesRestart("has not ended")
		check(l.Terminate(t.Context(), "a", ""))
		ok(l.Restart(t.Context(), "a"))
		l.expect(workflow.Stalled, "charge book")
		check(l.Terminate(t.Context(), "a", ""))
		l.deploy(trip("charge"))
		l.refusesRestart("was terminated", workflow.FromBeginning())
		ok(l.Restart(t.Context(), "a"))
		l.expect(workflow.Cancelled, "charge book -book -charge")
	})
}

func TestAParentCannotVouchForAChildsStepWithAnUndo(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		child, children := strictChild(l, l.paired("book"), sameInput)
		l.start(asFunction(inOrder(child, shipFailsOnce(errDeclined))))
		l.refusesRestart("has succeeded as a child", workflow.FromBeginning())
		_, err := children.Restart(t.Context(), "c", workflow.FromBeginning())
		is(t, err, workflow.ErrCannotRestart)
		ok(l.Restart(t.Context(), "a"))
		l.expect(workflow.Succeeded, "book")
	})
}

func TestATerminatedChildMustEndBeforeItsParentRestarts(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		child, children := strictChild(l, inOrder(l.paired("book"), sleepsADay), sameInput)
		l.start(asFunction(inOrder(l.undoOf("child"), child)))
		check(children.Terminate(t.Context(), "c", ""))
		l.expect(workflow.Failed, "book")
		l.refusesRestart("restart that child first")
		ok(children.Restart(t.Context(), "c"))
		check(children.Cancel(t.Context(), "c"))
		l.expect(workflow.Failed, "book -book")
		ok(l.Restart(t.Context(), "a"))
		l.expect(workflow.Waiting, "book -book book")
	})
}

// No preview can foresee a child's next input, so the child itself refuses to repeat its mail.
func TestAnotherInputDoesNotRepeatAChildsSuccess(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var input atomic.Int64
		child, _ := strictChild(l, inOrder(l.doing("mail"), l.paired("book"), shipFailsOnce(errDeclined)), func() int { return int(input.Load()) })
		l.start(asFunction(inOrder(l.undoOf("child"), child)))
		input.Add(1)
		ok(l.Restart(t.Context(), "a"))
		contains(t, l.expect(workflow.Failed, "mail book -book").Error, `would repeat step "mail"`)
		ok(l.Restart(t.Context(), "a", workflow.FromBeginning()))
		l.expect(workflow.Succeeded, "mail book -book mail book")
	})
}

func TestAChargeThatIsRenamedInItsFirstAttemptStalls(t *testing.T) {
	bubble(t, "graceful", func(t *testing.T) {
		var charges atomic.Int64
		pay := func(name string) function {
			return func(w workflow.Ctx) (string, error) {
				w.OnFailure("refund", func(workflow.Ctx) error { return nil })
				return workflow.Step(w, name, func(ctx context.Context) (string, error) {
					charges.Add(1)
					<-ctx.Done()
					return "", ctx.Err()
				}, entity.Timeout(time.Hour))
			}
		}
		s := newSite(t, 1, pay("charge"))
		s.start("a")
		time.Sleep(time.Second)
		s.flow.Store(declare(pay("pay")))
		s.redeploy()
		time.Sleep(time.Minute)
		equal(t, fmt.Sprint(s.status("a").Status, " ", charges.Load()), "stalled 1")
	})
}

func TestACancelledRunEndsBeforeAStepThatWasOnlyRetried(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		read := func(w workflow.Ctx) error {
			return writing(w, "read", func(context.Context) error { return entity.RetryAfter(time.Hour, errors.New("busy")) })
		}
		pay := func(w workflow.Ctx) error { l.undo(w, "refund"); return l.do(w, "charge") }
		l.start(asFunction(inOrder(read, pay)))
		l.deploy(asFunction(inOrder(l.doing("audit"), read, pay)))
		check(l.Cancel(t.Context(), "a"))
		l.expect(workflow.Cancelled, "")
	})
}

// sweepsTwoItems has the effects "1" and "2". Its second item is declined once.
func (l *lab) sweepsTwoItems() body {
	var declined atomic.Bool
	source := func(_ context.Context, after int) iter.Seq2[int, error] {
		return func(yield func(int, error) bool) {
			for item := after + 1; item <= 2; item++ {
				if more := yield(item, nil); !more {
					return
				}
			}
		}
	}
	return func(w workflow.Ctx) error {
		_, err := workflow.Sweep(w, "sweep", source, 1, func(_ context.Context, item int) error {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.effects = append(l.effects, fmt.Sprint(item))
			if item == 1 || declined.Load() {
				return nil
			}
			declined.Store(true)
			return errDeclined
		})
		return err
	}
}

func TestRetryRepeatsTheItemsThatHaveFailedACompensation(t *testing.T) {
	for name, register := range map[string]func(workflow.Ctx, string, func(workflow.Ctx) error){
		"charge": workflow.Ctx.Undo, "refund": workflow.Ctx.OnFailure,
	} {
		inLab(t, func(t *testing.T, l *lab) {
			sweep := l.sweepsTwoItems()
			declares := func(w workflow.Ctx) error { register(w, name, sweep); return nil }
			l.start(asFunction(inOrder(declares, l.doing("charge"), sleepsADay)))
			check(l.Cancel(t.Context(), "a"))
			l.expect(workflow.Stalled, "charge 1 2")
			equal(t, l.Check(t.Context(), "a"), nil)
			check(l.Retry(t.Context(), "a"))
			l.expect(workflow.Cancelled, "charge 1 2 2")
		})
	}
}

func TestARunWithUndosRestartsAtTheItemsThatHaveFailedIt(t *testing.T) {
	for name, c := range map[string]struct {
		next func(*lab) body
		want string // the effects, or "" for a refusal
	}{
		"an undone step": {func(l *lab) body { return l.paired("charge") }, "1 2 charge -charge 2 charge"},
		"a mail":         {func(l *lab) body { return inOrder(l.doing("mail"), l.paired("charge")) }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				sweep := l.sweepsTwoItems()
				l.start(func(w workflow.Ctx) (string, error) {
					failed := sweep(w)
					return "", errors.Join(failed, c.next(l)(w))
				})
				if c.want == "" {
					l.refusesRestart(`would repeat step "mail"`)
					return
				}
				ok(l.Restart(t.Context(), "a"))
				l.expect(workflow.Succeeded, c.want)
			})
		})
	}
}
