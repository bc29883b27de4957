//go:build full || acceptance

package workflow_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/workflow"
)

func waitsForPing(w workflow.Ctx) error {
	_, err := ping.Wait(w, "wait", entity.Forever)
	return err
}

func declines(workflow.Ctx) error { return errDeclined }

func TestARenamedStepStallsItsRunWithoutAnyOption(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(asFunction(inOrder(l.doing("charge"), waitsForPing)))
		l.deploy(asFunction(inOrder(l.doing("charge card"), waitsForPing)))
		l.signal(0)
		l.expect(workflow.Stalled, "charge")
		l.refusesRestart("accept the difference with Skip")
	})
}

func TestASkipKeepsTheUndosOfARunWhoseStepWasRemoved(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(asFunction(inOrder(l.paired("charge"), l.doing("mail"), waitsForPing)))
		l.deploy(asFunction(inOrder(l.paired("charge"), waitsForPing)))
		check(l.Cancel(t.Context(), "a"))
		l.expect(workflow.Stalled, "charge mail")
		equal(t, l.differences(), "[{mail passed over}]")
		l.skip("charge mail")
		l.expect(workflow.Cancelled, "charge mail -charge")
	})
}

// The first skip accepts the step, and the run keeps owing its undo. Giving that up is a second decision.
func TestASkipGivesUpOnlyACompensationThatItHasNamed(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(asFunction(inOrder(l.paired("book"), l.paired("charge"), waitsForPing)))
		l.deploy(asFunction(inOrder(l.paired("book"), waitsForPing, declines)))
		l.signal(0)
		l.expect(workflow.Stalled, "book charge")
		equal(t, l.differences(), "[{charge passed over}]")
		l.skip("book charge")
		l.expect(workflow.Stalled, "book charge")
		equal(t, l.differences(), "[{troupe.undo charge not registered}]")
		l.skip("book charge")
		l.expect(workflow.Failed, "book charge -book")
	})
}

func TestASkipKeepsTheParentAndTheDeadline(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		limit := workflow.Deadline(time.Hour)
		child, _ := l.child("child", func(w workflow.Ctx, _ int) (int, error) { return 7, inOrder(l.doing("old"), waitsForPing)(w) }, limit)
		l.start(quoting(new(atomic.Int32), child))
		_, children := l.child("child", func(w workflow.Ctx, _ int) (int, error) { return 7, waitsForPing(w) }, limit)
		l.sandbox.Restart()
		check(children.Wake(t.Context(), "c"))
		time.Sleep(time.Minute)
		deadline := ok(children.Status(t.Context(), "c")).Deadline
		ok(children.Skip(t.Context(), "c"))
		equal(t, ok(children.Status(t.Context(), "c")).Deadline, deadline)
		check(ping.Send(t.Context(), children, "c", 0))
		equal(t, l.result(), "7<nil>")
	})
}

func TestSkipRefusesARunThatHasNotDiverged(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		skip := func(id string, options ...workflow.RestartOption) error {
			_, err := l.Skip(t.Context(), id, options...)
			return err
		}
		l.start(asFunction(inOrder(waitsForPing, func(workflow.Ctx) error { panic("boom") })))
		is(t, skip("a"), workflow.ErrNotStalled)
		l.signal(0)
		l.expect(workflow.Stalled, "")
		is(t, skip("a"), workflow.ErrNotDiverged)
		is(t, skip("a", workflow.DryRun()), workflow.ErrNotDiverged)
		is(t, skip("a", workflow.From("wait")), store.ErrBadArgument)
		is(t, skip("b"), workflow.ErrNotFound)
	})
}

func TestACancelledRunThatHasDivergedEndsIfItOwesNothing(t *testing.T) {
	for status, options := range map[workflow.Status][]workflow.Option{workflow.Cancelled: nil, workflow.Failed: {workflow.Deadline(time.Hour)}} {
		inLab(t, func(t *testing.T, l *lab) {
			l.start(asFunction(inOrder(l.doing("old"), waitsForPing)), options...)
			l.deploy(asFunction(inOrder(l.paired("new"), waitsForPing)), options...)
			check(l.Wake(t.Context(), "a"))
			l.expect(workflow.Stalled, "old")
			if options == nil {
				check(l.Cancel(t.Context(), "a"))
			}
			time.Sleep(time.Hour)
			contains(t, l.expect(status, "old").Divergence, `["old" "wait"]`)
		})
	}
}

func TestAStalledRunGoesBackToTheStepWhoseResultMakesItPanic(t *testing.T) {
	for name, c := range map[string]struct {
		before, between func(*lab) body
		refusal, want   string
	}{
		"no compensation":   {want: "ship"},
		"an earlier undo":   {before: func(l *lab) body { return l.paired("book") }, want: "book ship"},
		"a later undo":      {between: func(l *lab) body { return l.paired("book") }, refusal: "would lose its compensation"},
		"a later OnFailure": {between: func(l *lab) body { return func(w workflow.Ctx) error { l.undo(w, "x"); return nil } }, refusal: "would lose its compensation"},
		"a call that is open": {between: func(l *lab) body {
			b := newClosedBank(l)
			return func(w workflow.Ctx) error {
				workflow.Go(w, asFunction(b.paying("debit")))
				return workflow.Sleep(w, "moment", time.Second)
			}
		}, refusal: "may be under way"},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				var count atomic.Int32
				before, between := inOrder(), inOrder()
				if c.before != nil {
					before = c.before(l)
				}
				if c.between != nil {
					between = c.between(l)
				}
				l.start(func(w workflow.Ctx) (string, error) {
					check(before(w))
					offers := ok(workflow.Step(w, "search", func(context.Context) ([]string, error) { return make([]string, count.Load()), nil }))
					check(between(w))
					return offers[0], l.do(w, "ship")
				})
				equal(t, ok(l.Status(t.Context(), "a")).Status, workflow.Stalled)
				count.Store(1)
				if c.refusal != "" {
					l.refusesRestart(c.refusal, workflow.From("search"))
					return
				}
				l.refusesRestart("use Retry")
				ok(l.Restart(t.Context(), "a", workflow.From("search")))
				equal(t, l.result(), "<nil>")
				contains(t, strings.Join(l.executed(), " "), c.want)
			})
		})
	}
}

func TestATerminatedRunListsAllThatItOwes(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var key atomic.Value
		ok(Stocks.In(l.sandbox))
		l.start(func(w workflow.Ctx) (string, error) {
			w.Finally("unlock", l.doing("unlock"))
			l.undo(w, "notify")
			w.Undo("reserve", l.doing("release"))
			ok(workflow.Call(w, "reserve", Reserve, "bolt", 1))
			w.Undo("charge", l.doing("refund"))
			check(writing(w, "charge", func(ctx context.Context) error { key.Store(entity.TaskKey(ctx)); return nil }))
			return "", waitsForPing(w)
		})
		equal(t, len(ok(l.Inspect(t.Context(), "a")).Owed), 0)
		check(l.Terminate(t.Context(), "a", ""))
		equal(t, fmt.Sprint(ok(l.Inspect(t.Context(), "a")).Owed), fmt.Sprintf("[{Undo charge %s} {Undo reserve } {OnFailure on notify } {Finally unlock }]", key.Load()))
	})
}

func TestASkipWarnsOfWhatACancelledRunMayLose(t *testing.T) {
	for name, c := range map[string]struct {
		stored                 func(*lab) body
		problem, preview, want string
	}{
		"an OnFailure after a child": {
			stored: func(l *lab) body {
				refunds := func(w workflow.Ctx) error { w.OnFailure("refund", l.doing("repay")); return nil }
				return inOrder(l.childOf("pay", inOrder(sleepsADay, l.doing("charge"))), refunds)
			},
			problem: `the effect of "pay" will stay uncompensated`, preview: "{pay may stay uncompensated}", want: "charge repay",
		},
		"the rest of a WithoutCancel": {
			stored: func(l *lab) body {
				return withoutCancel(inOrder(l.childOf("pay", inOrder(sleepsADay, l.doing("charge"))), l.doing("bill")))
			},
			problem: `the WithoutCancel around "pay" will stay unfinished`, preview: "{pay may stay unfinished}", want: "charge bill",
		},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				stored := inOrder(c.stored(l), waitsForPing)
				l.start(asFunction(stored))
				l.deploy(asFunction(inOrder(addedWaits["sleep"], stored)))
				time.Sleep(25 * time.Hour)
				check(l.Cancel(t.Context(), "a"))
				contains(t, l.expect(workflow.Stalled, "charge").Error, c.problem)
				contains(t, l.differences(), c.preview)
				l.deploy(asFunction(stored))
				check(l.Retry(t.Context(), "a"))
				l.expect(workflow.Cancelled, c.want)
			})
		})
	}
}
