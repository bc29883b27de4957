//go:build full || acceptance

package workflow_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// A refundBank counts charges and refunds. While it is closed, no refund gets its result. It
// applies a step once for each idempotency key.
type refundBank struct {
	l        *lab
	closed   atomic.Bool
	credit   entity.Op[int, int, int]
	accounts *entity.Client[int]
	child    childFlow

	mu               sync.Mutex
	keys             map[string]int
	charges, refunds int
	receipt          atomic.Int64 // the number of the refund whose result the compensation has got last
}

// refundKinds are the ways in which a compensation can be in the middle of a refund.
var refundKinds = []string{"call", "queued call", "detach", "retried step", "first attempt", "exhausted step", "child", "child with a fixed ID"}

func newRefundBank(l *lab) *refundBank {
	b := &refundBank{l: l, keys: map[string]int{}}
	b.closed.Store(true)
	accounts := entity.Stored[int]("account")
	b.credit = entity.Method(accounts, "credit", func(_ *int, _ entity.Ctx, amount int) (int, error) {
		if b.closed.Load() {
			return 0, entity.ErrTemporary
		}
		if amount == 0 {
			return 0, nil
		}
		return b.apply(&b.refunds, ""), nil
	})
	b.accounts = ok(accounts.In(l.sandbox))
	b.child = workflow.New("refund", func(w workflow.Ctx, _ int) (int, error) {
		for i := 0; b.closed.Load() || i == 0; i++ {
			if err := workflow.Sleep(w, fmt.Sprint("wait ", i), 10*time.Minute); err != nil {
				return 0, err
			}
		}
		return workflow.Step(w, "pay", func(ctx context.Context) (int, error) { return b.apply(&b.refunds, entity.TaskKey(ctx)), nil })
	})
	return b
}

// apply counts an effect unless its key is known, and returns its number.
func (b *refundBank) apply(count *int, key string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if key == "" || b.keys[key] == 0 {
		*count++
		b.keys[key] = *count
	}
	return b.keys[key]
}

// charge is a step that has its effect, and then returns err.
func (b *refundBank) charge(w workflow.Ctx, err error) error {
	return writing(w, "charge", func(ctx context.Context) error {
		b.apply(&b.charges, entity.TaskKey(ctx))
		return err
	}, entity.Attempts(1))
}

// refund returns a compensation of one of the refundKinds.
func (b *refundBank) refund(kind string) func(workflow.Ctx) error {
	if kind != "detach" { // a Detach stays without a result until its workflow is joined
		ok(b.child.In(b.l.sandbox))
	}
	attempt := func(ctx context.Context) (int, error) {
		number := b.apply(&b.refunds, entity.TaskKey(ctx))
		if !b.closed.Load() {
			return number, nil
		}
		if kind == "first attempt" {
			<-ctx.Done()
		}
		return 0, errors.New("the answer is lost")
	}
	return func(w workflow.Ctx) (err error) {
		var number int
		switch kind {
		case "call":
			number, err = workflow.Call(w, "refund", b.credit, "ann", 1)
		case "queued call":
			workflow.Go(w, func(w workflow.Ctx) (int, error) { return workflow.Call(w, "blocker", b.credit, "ann", 0) })
			check(workflow.Sleep(w, "pause", time.Second))
			number, err = workflow.Call(w, "refund", b.credit, "ann", 1)
		case "detach":
			err = workflow.Detach(w, "refund", b.child, w.ChildID("refund"), 0)
		case "child":
			number, err = workflow.Child(w, "refund", b.child, w.ChildID("refund"), 0)
		case "child with a fixed ID":
			number, err = workflow.Child(w, "refund", b.child, "c", 0)
		case "exhausted step":
			number, err = workflow.Step(w, "refund", attempt, entity.Attempts(1))
		default:
			number, err = workflow.Step(w, "refund", attempt, entity.Timeout(30*time.Minute))
		}
		b.receipt.Store(int64(number))
		return err
	}
}

func (b *refundBank) restart(options ...workflow.RestartOption) {
	ok(b.l.Restart(b.l.t.Context(), "a", options...))
	time.Sleep(time.Minute)
}

// open lets the refunds finish.
func (b *refundBank) open(kind string) {
	b.closed.Store(false)
	if kind == "detach" {
		ok(b.child.In(b.l.sandbox))
	}
	_ = b.l.Retry(b.l.t.Context(), "a") // only an exhausted step has stalled the run
	time.Sleep(3 * time.Hour)
}

// expect checks the totals, and that the run has got the result of the last refund.
func (b *refundBank) expect(kind string, status workflow.Status, charges, refunds int) {
	b.l.t.Helper()
	b.l.expect(status, "")
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.charges != charges || b.refunds != refunds {
		b.l.t.Errorf("got %d charges and %d refunds, want %d and %d", b.charges, b.refunds, charges, refunds)
	}
	if kind != "detach" {
		equal(b.l.t, b.receipt.Load(), int64(refunds))
	}
}

func forEachRefund(t *testing.T, name string, f func(b *refundBank, kind string)) {
	for _, kind := range refundKinds {
		t.Run(name+","+kind, func(t *testing.T) {
			inLab(t, func(_ *testing.T, l *lab) { f(newRefundBank(l), kind) })
		})
	}
}

func TestEachRepeatedChargeGetsItsOwnRefund(t *testing.T) {
	for name, from := range map[string]workflow.RestartOption{"beginning": workflow.FromBeginning(), "charge": workflow.From("charge")} {
		for restarts := 1; restarts <= 2; restarts++ {
			forEachRefund(t, fmt.Sprintf("%d from %s", restarts, name), func(b *refundBank, kind string) {
				refund := b.refund(kind)
				b.l.start(func(w workflow.Ctx) (string, error) {
					check(b.charge(w, nil))
					w.OnFailure("undo", refund)
					return "", errDeclined
				}, strict)
				for range restarts {
					b.restart(from)
				}
				b.open(kind)
				b.expect(kind, workflow.Failed, restarts+1, restarts+1)
			})
		}
	}
	forEachRefund(t, "Finally", func(b *refundBank, kind string) {
		refund := b.refund(kind)
		b.l.start(func(w workflow.Ctx) (string, error) {
			w.Finally("undo", refund)
			return "", b.charge(w, nil)
		})
		b.restart(workflow.From("charge"))
		b.open(kind)
		b.expect(kind, workflow.Succeeded, 2, 2)
	})
	forEachRefund(t, "the old refund ends first", func(b *refundBank, kind string) {
		refund := b.refund(kind)
		b.l.start(func(w workflow.Ctx) (string, error) {
			check(b.charge(w, nil))
			w.OnFailure("undo", refund)
			return "", cmp.Or(workflow.Sleep(w, "packing", time.Hour), error(errDeclined))
		})
		time.Sleep(time.Hour)
		b.restart(workflow.FromBeginning())
		b.open(kind)
		b.expect(kind, workflow.Failed, 2, 2)
	})
	forEachRefund(t, "NewKeys", func(b *refundBank, kind string) {
		refund := b.refund(kind)
		b.l.start(func(w workflow.Ctx) (string, error) {
			w.OnFailure("undo", refund)
			return "", b.charge(w, errors.New("no answer"))
		})
		b.restart(workflow.NewKeys("charge"))
		b.open(kind)
		b.expect(kind, workflow.Failed, 2, 2)
	})
	forEachRefund(t, "NewKeys says that the refund is not for the failed step", func(b *refundBank, kind string) {
		refund := b.refund(kind)
		b.l.start(func(w workflow.Ctx) (string, error) {
			check(b.charge(w, nil))
			w.OnFailure("undo", refund)
			return "", writing(w, "ship", func(context.Context) error { return errors.New("no answer") }, entity.Attempts(1))
		})
		b.restart(workflow.FromBeginning(), workflow.NewKeys())
		b.open(kind)
		b.expect(kind, workflow.Failed, 2, 2)
	})
	forEachRefund(t, "only the second restart renews the key", func(b *refundBank, kind string) {
		refund, lost := b.refund(kind), set()
		b.l.start(func(w workflow.Ctx) (string, error) {
			w.OnFailure("undo", refund)
			if lost.Load() {
				return "", b.charge(w, errors.New("no answer"))
			}
			return "", cmp.Or(b.charge(w, nil), workflow.Sleep(w, "packing", time.Hour), error(errDeclined))
		}, strict)
		lost.Store(false)
		b.restart()
		b.restart(workflow.FromBeginning())
		b.open(kind)
		b.expect(kind, workflow.Failed, 2, 2)
	})
}

// A restart that causes no second charge must cause no second refund.
func TestARefundUnderWayIsNotRepeatedWithoutItsCharge(t *testing.T) {
	forEachRefund(t, "the restart stays in the compensations", func(b *refundBank, kind string) {
		refund := b.refund(kind)
		b.l.start(func(w workflow.Ctx) (string, error) {
			check(b.charge(w, nil))
			w.OnFailure("undo", refund)
			return "", errDeclined
		})
		b.restart(workflow.From("refund"))
		b.open(kind)
		b.expect(kind, workflow.Failed, 1, 1)
	})
	for name, options := range map[string][]workflow.RestartOption{"default": nil, "beginning": {workflow.FromBeginning()}, "chosen": {workflow.NewKeys()}} {
		forEachRefund(t, "the charge keeps its key,"+name, func(b *refundBank, kind string) {
			refund := b.refund(kind)
			b.l.start(func(w workflow.Ctx) (string, error) {
				w.OnFailure("undo", refund)
				return "", b.charge(w, errors.New("no answer"))
			}, strict)
			b.restart(options...)
			b.restart(options...)
			b.open(kind)
			b.expect(kind, workflow.Failed, 1, 1)
		})
	}
	for _, quoteFirst := range []bool{true, false} {
		forEachRefund(t, fmt.Sprint("a quote is repeated too,", quoteFirst), func(b *refundBank, kind string) {
			refund := b.refund(kind)
			b.l.start(func(w workflow.Ctx) (string, error) {
				if quoteFirst {
					check(pause(w, "quote", 0))
				}
				w.OnFailure("undo", refund)
				if !quoteFirst {
					check(pause(w, "quote", 0))
				}
				return "", b.charge(w, errors.New("no answer"))
			}, strict)
			b.restart(workflow.FromBeginning())
			b.open(kind)
			b.expect(kind, workflow.Failed, 1, 1)
		})
	}
	forEachRefund(t, "a failed child is resumed", func(b *refundBank, kind string) {
		refund := b.refund(kind)
		payment := workflow.New("payment", func(w workflow.Ctx, _ int) (int, error) {
			return 0, b.charge(w, errors.New("no answer"))
		})
		ok(payment.In(b.l.sandbox))
		b.l.start(func(w workflow.Ctx) (string, error) {
			w.OnFailure("undo", refund)
			_, err := workflow.Child(w, "pay", payment, w.ChildID("pay"), 0)
			return "", err
		})
		b.restart()
		b.open(kind)
		b.l.expect(workflow.Failed, "")
		equal(b.l.t, b.refunds, b.charges)
	})
	forEachRefund(t, "only another item is repeated", func(b *refundBank, kind string) {
		refund := b.refund(kind)
		b.l.start(func(w workflow.Ctx) (string, error) {
			_, err := workflow.Each(w, "items", []bool{false, true}, 1, func(w workflow.Ctx, paid bool) (int, error) {
				if !paid {
					return 0, pause(w, "gift", 0)
				}
				w.OnFailure("undo", refund)
				return 0, b.charge(w, errors.New("no answer"))
			})
			return "", err
		})
		b.restart(workflow.FromBeginning())
		b.open(kind)
		b.expect(kind, workflow.Failed, 1, 1)
	})
	forEachRefund(t, "the charge was made before the run", func(b *refundBank, kind string) {
		refund := b.refund(kind)
		b.l.start(func(w workflow.Ctx) (string, error) {
			w.OnFailure("undo", refund)
			_, err := ping.Wait(w, "approval", time.Second)
			return "", err
		}, strict)
		b.restart()
		b.open(kind)
		b.expect(kind, workflow.Failed, 0, 1)
	})
}

// The restarted function does not reach the refund unless it fails again.
func TestARefundUnderWayIsNoDivergenceAfterARestart(t *testing.T) {
	forEachRefund(t, "strict", func(b *refundBank, kind string) {
		refund, broken := b.refund(kind), set()
		b.l.start(func(w workflow.Ctx) (string, error) {
			w.OnFailure("undo", refund)
			if broken.Load() {
				return "", errDeclined
			}
			return "", workflow.Sleep(w, "packing", time.Hour)
		}, strict)
		broken.Store(false)
		b.restart()
		b.open(kind)
		b.l.expect(workflow.Succeeded, "")
	})
}

// After a success, a Finally does not wait for a later OnFailure. A restart that kept the charge
// would refund it twice.
func TestARestartKeepsNoStepThatARunningFinallyMayUndo(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		b := newRefundBank(l)
		refund := b.refund("call")
		l.start(func(w workflow.Ctx) (string, error) {
			w.Finally("undo", refund)
			check(cmp.Or(b.charge(w, nil), pause(w, "ship", time.Second)))
			l.undo(w, "recall")
			return "", nil
		})
		_, err := l.Restart(t.Context(), "a", workflow.From("ship"))
		contains(t, err, `compensation "undo" has run`)
		b.open("call")
		b.expect("call", workflow.Succeeded, 1, 1)
	})
}

// The second refund waits for the first in the same child. The second restart, or the termination
// before it, takes that request back, so the child must remember that it has not served it.
func TestAQueuedRefundSurvivesARestartOfItsCompensation(t *testing.T) {
	terminate := func(b *refundBank) {
		check(b.l.Terminate(b.l.t.Context(), "a", "stuck"))
		time.Sleep(time.Minute)
	}
	for name, before := range map[string]func(*refundBank){
		"directly":            func(*refundBank) {},
		"twice":               func(b *refundBank) { b.restart(workflow.From("refund")) },
		"after a termination": terminate,
		"after the first has ended": func(b *refundBank) {
			terminate(b)
			b.open("child")
		},
		"after a compaction of the child": func(b *refundBank) {
			terminate(b)
			children := ok(b.child.In(b.l.sandbox))
			for range 1000 { // each replay adds events, until a compaction replaces the log
				check(children.Wake(b.l.t.Context(), "c"))
				time.Sleep(10 * time.Millisecond)
			}
			b.l.sandbox.Restart()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(_ *testing.T, l *lab) {
				b := newRefundBank(l)
				refund := b.refund("child with a fixed ID")
				l.start(func(w workflow.Ctx) (string, error) {
					check(b.charge(w, nil))
					w.OnFailure("undo", refund)
					return "", errDeclined
				})
				b.restart(workflow.FromBeginning())
				before(b)
				b.restart(workflow.From("refund"))
				b.open("child")
				b.expect("child", workflow.Failed, 2, 2)
			})
		})
	}
}

// The second refund has begun, so a restart of the compensation resumes it, and starts no third.
func TestARepeatedRefundThatHasBegunIsOnlyResumed(t *testing.T) {
	inLab(t, func(_ *testing.T, l *lab) {
		b := newRefundBank(l)
		child := workflow.New("repayment", func(w workflow.Ctx, _ int) (int, error) {
			number, err := workflow.Step(w, "pay", func(ctx context.Context) (int, error) { return b.apply(&b.refunds, entity.TaskKey(ctx)), nil })
			return number, cmp.Or(err, workflow.Sleep(w, "settle", time.Hour))
		})
		ok(child.In(l.sandbox))
		l.start(func(w workflow.Ctx) (string, error) {
			check(b.charge(w, nil))
			w.OnFailure("undo", func(w workflow.Ctx) error {
				number, err := workflow.Child(w, "refund", child, "c", 0)
				b.receipt.Store(int64(number))
				return err
			})
			return "", errDeclined
		})
		b.restart(workflow.FromBeginning())
		b.restart(workflow.From("refund"))
		time.Sleep(time.Hour)
		b.restart(workflow.From("refund"))
		b.open("child")
		b.expect("child", workflow.Failed, 2, 2)
	})
}
