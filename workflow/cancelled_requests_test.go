//go:build full || acceptance

package workflow_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// A closedBank applies no debit until it is opened, so a call to it stays under way.
type closedBank struct {
	open            atomic.Bool
	debits, refunds atomic.Int64
	method          entity.Op[int, int, int]
}

func newClosedBank(l *lab) *closedBank {
	b := new(closedBank)
	accounts := entity.Stored[int]("account")
	b.method = entity.Method(accounts, "debit", func(*int, entity.Ctx, int) (int, error) {
		if !b.open.Load() {
			return 0, entity.ErrTemporary
		}
		return int(b.debits.Add(1)), nil
	})
	ok(accounts.In(l.sandbox))
	return b
}

// debit makes the same call under any name, and registers its refund once it has the result.
func (b *closedBank) debit(w workflow.Ctx, name string) error {
	if _, err := workflow.Call(w, name, b.method, "ann", 10); err != nil {
		return err
	}
	w.OnFailure("undo "+name, func(w workflow.Ctx) error {
		return writing(w, "refund "+name, func(context.Context) error {
			b.refunds.Add(1)
			return nil
		})
	})
	return nil
}

func (b *closedBank) expect(l *lab, status workflow.Status, debits, refunds int64) {
	l.t.Helper()
	time.Sleep(time.Hour)
	l.expect(status, "")
	if b.debits.Load() != debits || b.refunds.Load() != refunds {
		l.t.Errorf("got %d debits and %d refunds, want %d and %d", b.debits.Load(), b.refunds.Load(), debits, refunds)
	}
}

// A placement runs a body in a branch of a workflow.
type placement struct {
	name   string
	copies int64 // of the body that run at once
	run    func(body func(workflow.Ctx) error) function
}

func branchOf(w workflow.Ctx, body func(workflow.Ctx) error) *workflow.Future[int] {
	return workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, body(w) })
}

var placements = []placement{
	{"Go", 1, func(body func(workflow.Ctx) error) function {
		return func(w workflow.Ctx) (string, error) {
			_, err := branchOf(w, body).Get(w)
			return "", err
		}
	}},
	{"Each", 2, func(body func(workflow.Ctx) error) function {
		return func(w workflow.Ctx) (string, error) { // the third item has not begun at the cancellation
			_, err := workflow.Each(w, "items", make([]int, 3), 2, func(w workflow.Ctx, _ int) (int, error) { return 0, body(w) })
			return "", err
		}
	}},
	{"Race", 1, func(body func(workflow.Ctx) error) function {
		return func(w workflow.Ctx) (string, error) {
			branches := []*workflow.Future[int]{sleepIn(w, "timeout", 24*time.Hour), branchOf(w, body)}
			_, err := branches[workflow.Race(w, "race", branches[0], branches[1])].Get(w)
			return "", err
		}
	}},
	{"the loser of a Race", 1, func(body func(workflow.Ctx) error) function {
		return func(w workflow.Ctx) (string, error) {
			workflow.Race(w, "race", sleepIn(w, "timeout", time.Second), branchOf(w, body))
			return "", workflow.Sleep(w, "rest", 24*time.Hour)
		}
	}},
}

// childWith deploys a child workflow that runs body.
func childWith(l *lab, body func(workflow.Ctx) error) (*workflow.Runs[int, int], childFlow) {
	child := workflow.New("payment", func(w workflow.Ctx, _ int) (int, error) { return 0, body(w) })
	return ok(child.In(l.sandbox)), child
}

// paying makes the named debits, and then waits to be cancelled.
func (b *closedBank) paying(names ...string) func(workflow.Ctx) error {
	return func(w workflow.Ctx) error {
		for _, name := range names {
			if err := b.debit(w, name); err != nil {
				return err
			}
		}
		return workflow.Sleep(w, "packing", 24*time.Hour)
	}
}

func TestACancelledBranchStallsAtARenamedCall(t *testing.T) {
	for _, p := range placements {
		for _, cancelFirst := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s,cancelled first %t", p.name, cancelFirst), func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					b := newClosedBank(l)
					l.start(p.run(b.paying("debit")))
					if cancelFirst {
						check(l.Cancel(t.Context(), "a"))
						time.Sleep(time.Minute)
					}
					l.deploy(p.run(b.paying("charge")))
					check(l.Cancel(t.Context(), "a"))
					b.open.Store(true)
					b.expect(l, workflow.Stalled, p.copies, 0)

					l.deploy(p.run(b.paying("debit")))
					check(l.Retry(t.Context(), "a"))
					b.expect(l, workflow.Cancelled, p.copies, p.copies)
				})
			})
		}
	}
}

func TestACancelledChildStallsAtARenamedCall(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		b := newClosedBank(l)
		_, child := childWith(l, b.paying("debit"))
		l.start(func(w workflow.Ctx) (string, error) {
			_, err := workflow.Child(w, "pay", child, "c", 0)
			return "", err
		})
		check(l.Cancel(t.Context(), "a"))
		time.Sleep(time.Minute)
		children, _ := childWith(l, b.paying("charge"))
		l.sandbox.Restart()
		b.open.Store(true)
		b.expect(l, workflow.Waiting, 1, 0)
		contains(t, ok(children.Status(t.Context(), "c")).Error, `not reached the stored steps ["debit"]`)

		children, _ = childWith(l, b.paying("debit"))
		l.sandbox.Restart()
		check(children.Retry(t.Context(), "c"))
		b.expect(l, workflow.Cancelled, 1, 1)
	})
}

func TestACancelledRunStallsAtARenamedChild(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		b := newClosedBank(l)
		_, child := childWith(l, func(w workflow.Ctx) error { return b.debit(w, "debit") })
		order := func(name string) function {
			return func(w workflow.Ctx) (string, error) {
				if _, err := workflow.Child(w, name, child, w.ChildID(name), 0); err != nil {
					return "", err
				}
				l.undo(w, "refund")
				return "", workflow.Sleep(w, "packing", time.Hour)
			}
		}
		l.start(order("pay"))
		l.deploy(order("collect"))
		check(l.Cancel(t.Context(), "a"))
		b.open.Store(true)
		b.expect(l, workflow.Stalled, 1, 0)

		l.deploy(order("pay"))
		check(l.Retry(t.Context(), "a"))
		l.expect(workflow.Cancelled, "refund")
		equal(t, b.debits.Load(), 1)
	})
}

// The code does not change, so a call that equals a stored one is a second call. The cancellation
// stops it, and the first call is refunded.
func TestEqualCallsDoNotStallACancelledRun(t *testing.T) {
	for _, p := range placements {
		for _, names := range [][]string{{"deposit", "fee"}, {"fee 1", "fee 2"}} {
			t.Run(fmt.Sprint(p.name, ",", names[0]), func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					b := newClosedBank(l)
					l.start(p.run(b.paying(names...)))
					check(l.Cancel(t.Context(), "a"))
					time.Sleep(time.Minute)
					l.sandbox.Restart()
					b.open.Store(true)
					b.expect(l, workflow.Cancelled, p.copies, p.copies)
				})
			})
		}
	}
}
