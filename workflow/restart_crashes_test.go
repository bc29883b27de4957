//go:build full || acceptance

package workflow_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// A refundSite is a cluster on which the run "a" has charged and failed, and its refund is under way.
type refundSite struct {
	*site
	bank  refundBank
	waits atomic.Bool // the function waits for the signal ping between its charge and its failure
}

// newRefundSite starts that run with a refund that is a "call", a "step" or a "child". If keepsKey is
// set, the charge loses its answer, so a restart repeats it with the same key.
func newRefundSite(t *testing.T, nodes int, kind string, keepsKey bool) *refundSite {
	s := &refundSite{site: &site{t: t, db: &meteredStore{Memory: store.NewMemory()}}}
	b := &s.bank
	b.keys = map[string]int{}
	b.closed.Store(true)
	accounts := entity.Stored[int]("account")
	// A crash may execute a method twice, so only the stored state counts the calls that were applied.
	b.credit = entity.Method(accounts, "credit", func(applied *int, _ entity.Ctx, _ int) (int, error) {
		if b.closed.Load() {
			return 0, entity.ErrTemporary
		}
		*applied++
		return b.apply(&b.refunds, fmt.Sprint("credit ", *applied)), nil
	})
	pay := func(w workflow.Ctx, _ int) (int, error) {
		return workflow.Step(w, "pay", func(ctx context.Context) (int, error) {
			number := b.apply(&b.refunds, entity.TaskKey(ctx))
			if b.closed.Load() {
				return 0, errors.New("the answer is lost")
			}
			return number, nil
		}, entity.Backoff(10*time.Second, 10*time.Second), entity.Attempts(1000))
	}
	b.child = workflow.New("refund", pay)
	refund := func(w workflow.Ctx) (err error) {
		var number int
		switch kind {
		case "call":
			number, err = workflow.Call(w, "refund", b.credit, "ann", 1)
		case "child":
			number, err = workflow.Child(w, "refund", b.child, w.ChildID("refund"), 0)
		default:
			number, err = pay(w, 0)
		}
		b.receipt.Store(int64(number))
		return err
	}
	var lost error
	if keepsKey {
		lost = errors.New("no answer")
	}
	flow := declare(func(w workflow.Ctx) (string, error) {
		w.OnFailure("undo", refund)
		_ = b.charge(w, lost)
		if s.waits.Load() {
			_, _ = ping.Wait(w, "decision", entity.Forever)
		}
		return "", errDeclined
	})
	s.Cluster = troupetest.New(t, nodes, func(n *troupe.Node) (app siteNode, _ error) {
		var errs [3]error
		_, errs[0] = accounts.Join(n, few)
		_, errs[1] = b.child.Join(n, few)
		app.Runs, errs[2] = flow.Join(n, few)
		return app, errors.Join(errs[:]...)
	}, func(_ int, c *troupe.Config) { c.Store, c.Log = s.db, slog.New(slog.DiscardHandler) })
	s.start("a")
	time.Sleep(5 * time.Second)
	return s
}

// restart restarts the run through a node. As a client would, it repeats the request with one
// idempotency key until it has an answer.
func (s *refundSite) restart(node int) {
	var err error
	for range 10 {
		ctx, cancel := context.WithTimeout(entity.WithKey(s.t.Context(), "restart"), 10*time.Second)
		_, err = s.App(node).Restart(ctx, "a", workflow.FromBeginning(), workflow.NewKeys())
		cancel()
		if err == nil {
			return
		}
		time.Sleep(time.Second)
	}
	s.t.Errorf("the restart has failed: %v", err)
}

// finish lets the refunds end. It checks that each charge has one, and that the run has got the
// result of the last.
func (s *refundSite) finish(node, charges int) {
	s.t.Helper()
	b := &s.bank
	b.closed.Store(false)
	ctx, cancel := context.WithTimeout(s.t.Context(), 20*time.Minute)
	defer cancel()
	_, err := s.App(node).Result(ctx, "a")
	is(s.t, err, errDeclined)
	time.Sleep(time.Minute)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.charges != charges || b.refunds != charges || b.receipt.Load() != int64(charges) {
		s.t.Errorf("got %d charges, %d refunds and the receipt %d, want %d of each", b.charges, b.refunds, b.receipt.Load(), charges)
	}
}

// Each moment is tried with each of the three nodes, because any of them may host the run.
func TestACrashAroundARestartLeavesOneRefundForEachCharge(t *testing.T) {
	const commit = 100 * time.Millisecond
	for i, kind := range []string{"call", "step", "child"} {
		for j, c := range []struct {
			name     string
			crash    time.Duration // relative to the restart
			keepsKey bool
			charges  int
		}{
			{"before", -time.Second, false, 2},
			{"during", commit / 2, false, 2},
			{"after", 3 * time.Second, false, 2},
			{"during, and the charge keeps its key", commit / 2, true, 1},
		} {
			bubble(t, kind+","+c.name, func(t *testing.T) {
				victim, survivor := (i+j)%3, (i+j+1)%3
				s := newRefundSite(t, 3, kind, c.keepsKey)
				s.db.delay.Store(int64(commit))
				time.AfterFunc(time.Second+c.crash, func() { s.Kill(victim) })
				time.Sleep(time.Second)
				s.restart(survivor)
				time.Sleep(40 * time.Second)
				s.finish(survivor, c.charges)
			})
		}
	}
}

func TestACompactionKeepsWhatARestartHasDecidedAboutARefund(t *testing.T) {
	for _, kind := range []string{"call", "step", "child"} {
		for keepsKey, charges := range map[bool]int{false: 2, true: 1} {
			bubble(t, fmt.Sprint(kind, ",", charges), func(t *testing.T) {
				s := newRefundSite(t, 1, kind, keepsKey)
				s.waits.Store(true)
				s.restart(0)
				time.Sleep(5 * time.Second)
				// Each replay adds events, until a compaction replaces the log.
				for wakes, first := 0, s.events("a")[0].Seq; s.events("a")[0].Seq == first; wakes++ {
					if wakes == 2000 {
						t.Fatal("the log was not compacted")
					}
					check(s.App(0).Wake(t.Context(), "a"))
					time.Sleep(10 * time.Millisecond)
				}
				s.redeploy() // so that the run is loaded from the compacted log
				check(ping.Send(t.Context(), s.App(0).Runs, "a", 0))
				time.Sleep(5 * time.Second)
				s.finish(0, charges)
			})
		}
	}
}

// In each case, the first refund is still under way when the restarted run has charged again.
func TestARefundUnderWayOutlastsWhatFollowsARestart(t *testing.T) {
	const fail, goOn = 0, 1 // the values of the signal
	for name, c := range map[string]struct {
		then             func(*refundBank)
		status           workflow.Status
		charges, refunds int
	}{
		"Cancel":   {func(b *refundBank) { check(b.l.Cancel(b.l.t.Context(), "a")) }, workflow.Cancelled, 2, 2},
		"Deadline": {func(*refundBank) { time.Sleep(10 * time.Minute) }, workflow.Failed, 2, 2},
		"Terminate and Restart": {func(b *refundBank) {
			check(b.l.Terminate(b.l.t.Context(), "a", "stuck"))
			b.restart()
			b.l.signal(fail)
		}, workflow.Failed, 2, 2},
		// In the last two cases, the second charge is not undone, and a third gets its own refund.
		"Continue": {func(b *refundBank) {
			b.l.signal(goOn)
			b.l.signal(fail)
		}, workflow.Failed, 3, 2},
		"Delete and Start": {func(b *refundBank) {
			check(b.l.Delete(b.l.t.Context(), "a"))
			check(b.l.Start(b.l.t.Context(), "a", none))
			b.l.signal(fail)
		}, workflow.Failed, 3, 2},
	} {
		for _, kind := range []string{"call", "retried step", "child"} {
			t.Run(name+","+kind, func(t *testing.T) {
				inLab(t, func(_ *testing.T, l *lab) {
					b := newRefundBank(l)
					refund, broken := b.refund(kind), set()
					l.start(func(w workflow.Ctx) (string, error) {
						check(b.charge(w, nil))
						w.OnFailure("undo", refund)
						if broken.Load() {
							return "", errDeclined
						}
						decision, err := ping.Wait(w, "decision", entity.Forever)
						if decision == goOn {
							return "", workflow.Continue(w, none)
						}
						return "", cmp.Or(err, error(errDeclined))
					}, workflow.Deadline(5*time.Minute))
					broken.Store(false)
					b.restart(workflow.FromBeginning())
					c.then(b)
					time.Sleep(time.Minute)
					b.open(kind)
					b.expect(kind, c.status, c.charges, c.refunds)
				})
			})
		}
	}
}
