//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/workflow"
)

// A brokenCallee has a run that charges, and then calls a method that fails until it is mended.
type brokenCallee struct {
	*site
	mended           atomic.Bool
	charges, refunds atomic.Int64
}

func newBrokenCallee(t *testing.T, via string, fail func(entity.Ctx) error, options ...entity.Option) *brokenCallee {
	b, depots := new(brokenCallee), entity.Stored[int]("depot", options...)
	ship := entity.Method(depots, "ship", func(n *int, c entity.Ctx, _ int) (int, error) {
		*n++
		if !b.mended.Load() {
			return 0, fail(c)
		}
		return *n, nil
	})
	forward := func(_ *int, c entity.Ctx, _ int) (int, error) {
		return ship(entity.Repeatable(c), depots.On(c), "other", 0)
	}
	ops := map[string]entity.Op[int, int, int]{
		"method": ship, "nested call": entity.Method(depots, "forward", forward), "transaction": entity.Transaction(depots, "transact", forward),
	}
	b.site = newSite(t, 2, func(w workflow.Ctx) (string, error) {
		check(writing(w, "charge", func(context.Context) error { b.charges.Add(1); return nil }))
		w.OnFailure("refund", func(w workflow.Ctx) error {
			return writing(w, "pay back", func(context.Context) error { b.refunds.Add(1); return nil })
		})
		beside := workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, pause(w, "pack", 70*time.Second) })
		n, err := workflow.Call(w, "ship", ops[via], "depot", 0)
		_, failed := beside.Get(w)
		return fmt.Sprint(n), errors.Join(err, failed)
	})
	b.extra.Store(new(func(n *troupe.Node) error { _, err := depots.Join(n, few); return err }))
	b.redeploy()
	b.start("a")
	return b
}

func (b *brokenCallee) wantShipped() {
	b.t.Helper()
	equal(b.t, fmt.Sprint(b.result("a"), " ", b.charges.Load(), b.refunds.Load(), b.deadLetters()), "1<nil> 1 0 []")
}

func TestACallWaitsForTheEndOfAnOutage(t *testing.T) {
	for name, fail := range map[string]func(entity.Ctx) error{
		"ErrTemporary":    func(entity.Ctx) error { return entity.ErrTemporary },
		"hanging service": func(c entity.Ctx) error { <-c.Done(); return c.Err() },
		"missing Provide": func(c entity.Ctx) error { return entity.Get[error](c) },
	} {
		for _, via := range []string{"method", "nested call", "transaction"} {
			bubble(t, name+"/"+via, func(t *testing.T) {
				b := newBrokenCallee(t, via, fail)
				time.Sleep(8 * time.Minute)
				b.redeploy()
				b.mended.Store(true)
				b.wantShipped()
			})
		}
	}
}

func TestOnlyADecisionFailsACall(t *testing.T) {
	outage := func(entity.Ctx) error { return fmt.Errorf("the carrier reports a panic: %w", entity.ErrTemporary) }
	bubble(t, "Attempts", func(t *testing.T) {
		b := newBrokenCallee(t, "method", outage, entity.Attempts(3))
		equal(t, b.result("a"), "the callee has given the request up after 3 attempts: the carrier reports a panic: temporary failure")
		equal(t, b.refunds.Load(), int64(1))
	})
	bubble(t, "operator", func(t *testing.T) {
		b := newBrokenCallee(t, "method", func(entity.Ctx) error { panic("bug") })
		time.Sleep(10 * time.Second)
		check(inbox.Of(b.Node(0)).SetAside(t.Context(), "depot", "depot"))
		contains(t, b.result("a"), "set aside by an operator")
		equal(t, b.refunds.Load(), int64(1))
	})
	bubble(t, "an outage beyond RetryFor", func(t *testing.T) {
		b := newBrokenCallee(t, "method", func(entity.Ctx) error { return entity.ErrTemporary }, entity.RetryFor(time.Minute))
		time.Sleep(3 * time.Minute)
		b.mended.Store(true)
		check(b.App(0).Retry(t.Context(), "a"))
		b.wantShipped()
	})
	bubble(t, "a rollback removes the method", func(t *testing.T) {
		b := newBrokenCallee(t, "method", outage)
		newer := b.extra.Swap(new(func(n *troupe.Node) error { _, err := entity.Stored[int]("depot").Join(n, few); return err }))
		b.redeploy()
		time.Sleep(20 * time.Minute)
		b.mended.Store(true)
		b.extra.Store(newer)
		b.redeploy()
		b.wantShipped()
	})
}

func TestAChildThatCannotStartStallsItsParent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		child := workflow.New("child", func(workflow.Ctx, int) (string, error) { return "done", nil })
		s := newSite(t, 1, func(w workflow.Ctx) (string, error) {
			_, _ = workflow.Sweep(w, "all", numbersTo(1), 1, func(context.Context, int) error { return errDeclined })
			return workflow.Child(w, "child", child, "c", 0)
		})
		ok(workflow.JoinRetired(s.Node(0), "child", few))
		s.start("a")
		time.Sleep(2 * time.Minute)
		equal(t, s.status("a").Status, workflow.Stalled)
		wantItems(t, s.App(0).Manager, 0, 0, 1, 0) // the stall keeps the sweep's failures
		s.extra.Store(new(func(n *troupe.Node) error { _, err := child.Join(n, few); return err }))
		s.redeploy()
		check(s.App(0).Retry(t.Context(), "a"))
		equal(t, s.result("a"), "done<nil>")
	})
}

func TestACalleesPanicStallsTheRun(t *testing.T) {
	bug := func(entity.Ctx) error { panic("bug") }
	for _, via := range []string{"method", "nested call", "transaction"} {
		bubble(t, via, func(t *testing.T) {
			b := newBrokenCallee(t, via, bug)
			for _, mended := range []bool{false, true} {
				time.Sleep(2 * time.Minute)
				equal(t, b.status("a").Status, workflow.Stalled)
				contains(t, b.status("a").Error, `call "ship" to `)
				b.redeploy()
				b.mended.Store(mended)
				check(b.App(0).Retry(t.Context(), "a"))
			}
			b.wantShipped()
		})
	}
	bubble(t, "cancelled", func(t *testing.T) {
		b := newBrokenCallee(t, "method", bug)
		time.Sleep(2 * time.Minute)
		check(b.App(0).Cancel(t.Context(), "a"))
		contains(t, b.result("a"), workflow.ErrCancelled.Error())
		equal(t, b.refunds.Load(), int64(1))
	})
	bubble(t, "terminated", func(t *testing.T) {
		b := newBrokenCallee(t, "method", bug)
		time.Sleep(10 * time.Second)
		check(b.App(0).Terminate(t.Context(), "a", ""))
		time.Sleep(2 * time.Minute)
		equal(t, b.status("a").Status, workflow.Terminated)
		b.mended.Store(true)
		ok(b.App(0).Restart(t.Context(), "a"))
		b.wantShipped()
	})
	bubble(t, "RetryFor", func(t *testing.T) {
		b := newBrokenCallee(t, "method", bug, entity.RetryFor(entity.Forever))
		time.Sleep(3 * time.Minute)
		b.mended.Store(true)
		b.wantShipped()
	})
}

func TestCallsThatPanicInBranchesAreAppliedOnceAfterARetry(t *testing.T) {
	type call = func(workflow.Ctx, string) (int, error)
	for want, body := range map[string]func(workflow.Ctx, call) (any, error){
		"[1 1 1]<nil>": func(w workflow.Ctx, ship call) (any, error) {
			return workflow.Each(w, "all", []string{"x", "y", "z"}, 3, ship)
		},
		"1<nil>": func(w workflow.Ctx, ship call) (any, error) {
			slow := workflow.Go(w, func(w workflow.Ctx) (int, error) { return ship(w, "x") })
			winner := workflow.Race(w, "race", slow, sleepIn(w, "timeout", time.Second))
			return winner, workflow.Sleep(w, "later", 3*time.Minute)
		},
		errDeclined.Error(): func(w workflow.Ctx, ship call) (any, error) { //nolint:unparam // the table fixes the signature
			w.OnFailure("undo", func(w workflow.Ctx) error { _, err := ship(w, "x"); return err })
			return nil, errDeclined
		},
	} {
		bubble(t, want, func(t *testing.T) {
			depots, mended := entity.Stored[int]("depot"), time.Now().Add(2*time.Minute)
			ship := entity.Method(depots, "ship", func(n *int, _ entity.Ctx, _ int) (int, error) {
				if time.Now().Before(mended) {
					panic("bug")
				}
				*n++
				return *n, nil
			})
			s := newSite(t, 1, func(w workflow.Ctx) (string, error) {
				result, err := body(w, func(w workflow.Ctx, id string) (int, error) { return workflow.Call(w, "ship", ship, id, 0) })
				return fmt.Sprint(result), err
			})
			ok(depots.Join(s.Node(0), few))
			s.start("a")
			time.Sleep(2 * time.Minute)
			check(s.App(0).Retry(t.Context(), "a"))
			equal(t, s.result("a"), want)
		})
	}
}
