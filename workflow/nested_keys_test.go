//go:build full || acceptance

package workflow_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// A payout has a method that credits a wallet with a nested call, and then fails until it is mended.
type payout struct {
	*site
	pay     entity.Op[int, int, int]
	mended  atomic.Bool
	balance atomic.Int64 // of the wallet, as committed
}

func newPayout(t *testing.T, fail func() error, f func(*payout, workflow.Ctx) error, options ...entity.Option) *payout {
	p, payers, wallets := new(payout), entity.Stored[int]("payer", options...), entity.Stored[int64]("wallet")
	credit := entity.Method(wallets, "credit", func(sum *int64, _ entity.Ctx, _ int) (int64, error) {
		*sum++
		return *sum, nil
	})
	p.pay = entity.Method(payers, "pay", func(_ *int, c entity.Ctx, _ int) (int, error) {
		sum, err := credit(entity.WithKey(c, c.Key("credit")), wallets.On(c), "bob", 0)
		p.balance.Store(max(sum, p.balance.Load()))
		if err == nil && !p.mended.Load() {
			err = fail()
		}
		return 0, err
	})
	p.site = newSite(t, 1, func(w workflow.Ctx) (string, error) { return "", f(p, w) })
	p.extra.Store(new(func(n *troupe.Node) error {
		_, err := entity.Join(t.Context(), n, few, payers, wallets)
		return err
	}))
	p.redeploy()
	p.start("a")
	time.Sleep(10 * time.Minute)
	p.mended.Store(true)
	return p
}

func (p *payout) payOnce(w workflow.Ctx) error {
	_, err := workflow.Call(w, "pay", p.pay, "ann", 0)
	return err
}

func (p *payout) payAtTheEnd(w workflow.Ctx) error {
	w.Finally("settle", p.payOnce)
	return nil
}

func (p *payout) wantBalance(want int64) {
	p.t.Helper()
	equal(p.t, p.result("a"), "<nil>")
	equal(p.t, p.balance.Load(), want)
}

func TestACallThatWasGivenUpKeepsItsDerivedKeys(t *testing.T) {
	outage := func() error { return entity.ErrTemporary }
	bubble(t, "retry after a panic", func(t *testing.T) {
		p := newPayout(t, func() error { panic("bug") }, (*payout).payOnce)
		check(p.App(0).Retry(t.Context(), "a"))
		p.wantBalance(1)
	})
	bubble(t, "retry after an outage", func(t *testing.T) {
		p := newPayout(t, outage, (*payout).payOnce, entity.RetryFor(time.Minute))
		check(p.App(0).Retry(t.Context(), "a"))
		p.wantBalance(1)
	})
	bubble(t, "retry of a compensation", func(t *testing.T) {
		p := newPayout(t, outage, (*payout).payAtTheEnd, entity.Attempts(3))
		check(p.App(0).Retry(t.Context(), "a"))
		p.wantBalance(1)
	})
	bubble(t, "restart", func(t *testing.T) {
		p := newPayout(t, outage, (*payout).payOnce, entity.Attempts(3))
		ok(p.App(0).Restart(t.Context(), "a"))
		p.wantBalance(1)
	})
}

func TestACallThatWasAnsweredGetsNewDerivedKeys(t *testing.T) {
	rejection := func() error { return errDeclined }
	bubble(t, "retry of a compensation", func(t *testing.T) {
		p := newPayout(t, rejection, (*payout).payAtTheEnd)
		check(p.App(0).Retry(t.Context(), "a"))
		p.wantBalance(2)
	})
	bubble(t, "restarts", func(t *testing.T) {
		p := newPayout(t, rejection, (*payout).payOnce)
		ok(p.App(0).Restart(t.Context(), "a"))
		p.wantBalance(2)
		ok(p.App(0).Restart(t.Context(), "a", workflow.FromBeginning()))
		p.wantBalance(3)
	})
	bubble(t, "a new run with the same ID", func(t *testing.T) {
		p := newPayout(t, func() error { return nil }, (*payout).payOnce)
		for n := range int64(3) {
			p.wantBalance(n + 1)
			check(p.App(0).Delete(t.Context(), "a"))
			p.start("a")
		}
	})
}

func TestACallThatIsCancelledAfterItsStallKeepsItsDerivedKeys(t *testing.T) {
	bubble(t, "restart", func(t *testing.T) {
		p := newPayout(t, func() error { panic("bug") }, (*payout).payOnce)
		p.cancel()
		ok(p.App(0).Restart(t.Context(), "a"))
		p.wantBalance(1)
	})
}

func (p *payout) cancel() {
	p.t.Helper()
	check(p.App(0).Cancel(p.t.Context(), "a"))
	equal(p.t, p.result("a"), workflow.ErrCancelled.Error())
}

// Only the application knows whether its OnFailure has reversed the nested call.
func TestTheDerivedKeysOfACallThatWasGivenUpAreInDoubtAfterAnOnFailure(t *testing.T) {
	payOrVoid := func(p *payout, w workflow.Ctx) error {
		w.OnFailure("void", func(workflow.Ctx) error { return nil })
		return p.payOnce(w)
	}
	failures := map[string]func(*testing.T) *payout{
		"out of attempts": func(t *testing.T) *payout {
			return newPayout(t, func() error { return entity.ErrTemporary }, payOrVoid, entity.Attempts(3))
		},
		"cancelled after a stall": func(t *testing.T) *payout {
			p := newPayout(t, func() error { panic("bug") }, payOrVoid)
			p.cancel()
			return p
		},
	}
	for name, fail := range failures {
		for credits, choice := range map[int64]workflow.RestartOption{1: workflow.NewKeys(), 2: workflow.NewKeys("pay")} {
			bubble(t, name, func(t *testing.T) {
				p := fail(t)
				if _, err := p.App(0).Restart(t.Context(), "a"); !errors.Is(err, workflow.ErrCannotRestart) {
					t.Fatalf("Restart without a choice = %v, want ErrCannotRestart", err)
				}
				ok(p.App(0).Restart(t.Context(), "a", choice))
				p.wantBalance(credits)
			})
		}
	}
}
