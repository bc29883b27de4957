//go:build full || acceptance

package troupetest_test

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

func TestExploreFindsARefundThatIsRegisteredTooLate(t *testing.T) {
	tier.Need(t, tier.Full)
	for mended, want := range map[bool]string{true: "^$", false: `FAULT: each attempt of "charge" times out after its effect.*paid: got true`} {
		a := newShop(mended)
		refund := func(w workflow.Ctx) error {
			_, err := workflow.Step(w, "refund", func(context.Context) (int, error) { a.outside.Delete(w.ID()); return 0, nil })
			return err
		}
		orders := workflow.New("order", func(w workflow.Ctx, _ int) (int, error) {
			if mended {
				w.OnFailure("repay", refund)
			}
			_, err := workflow.Step(w, "charge", func(context.Context) (int, error) { a.outside.Store(w.ID(), nil); return 0, nil })
			if err == nil && !mended {
				w.OnFailure("repay", refund)
			}
			return 0, err
		})
		expectReport(t, want, troupetest.Report(t, troupetest.Options{Seeds: *seeds, ExhaustAttempts: true}, a.with(orders), func(s *sim) {
			a.outside.Clear()
			start(s, orders)
			s.Settle()
			expect(s, "paid", statusOf(s, orders).Status == workflow.Succeeded, a.effects() == 1)
		}))
	}
}

func statusOf(s *sim, flow *workflow.Workflow[int, int]) (run workflow.Run) {
	expect(s, "the error", nil, s.Do(func(ctx, app context.Context) (err error) {
		run, err = flow.From(app).Status(ctx, "1")
		return err
	}))
	return run
}

func TestExploreLetsTheAttemptsOfATaskRunOut(t *testing.T) {
	tier.Need(t, tier.Full)
	a, task := newShop(true), entity.NewTask[int, int]("mail")
	done := entity.Method(a.tallies, "done", func(s *tally, _ entity.Ctx, r entity.Result[int]) (int, error) { s.N = r.Value; return 0, nil })
	mail := entity.Method(a.tallies, "mail", func(_ *tally, c entity.Ctx, _ int) (int, error) { entity.Start(c, task, 0, done); return 0, nil })
	setup := func(n *troupe.Node) (context.Context, error) {
		app, err := a.with()(n)
		return app, errors.Join(err, task.Join(n, func(context.Context, int) (int, error) { return 1, nil }))
	}
	expectReport(t, `attempt of "mail".*mails: got 0`, troupetest.Report(t, troupetest.Options{Nodes: 1, ExhaustAttempts: true}, setup, func(s *sim) {
		a.call(s, mail, "ann", 0)
		s.Settle()
		expect(s, "mails", 1, a.call(s, a.add, "ann", 0))
	}))
}

func TestExploreCrashesBetweenACommitAndTheNextEffect(t *testing.T) {
	tier.Need(t, tier.Full)
	a := newShop(false)
	var orders *workflow.Workflow[int, int]
	orders = workflow.New("order", func(w workflow.Ctx, _ int) (int, error) {
		// The mistake: the quote is kept under a key that lasts only as long as its node.
		if _, err := workflow.Step(w, "quote", func(ctx context.Context) (int, error) { a.outside.Store(orders.From(ctx).Manager, 500); return 0, nil }); err != nil {
			return 0, err
		}
		return workflow.Step(w, "charge", func(ctx context.Context) (int, error) {
			cents, _ := a.outside.LoadOrStore(orders.From(ctx).Manager, 0)
			a.outside.LoadOrStore("charge", cents)
			return 0, nil
		})
	})
	expectReport(t, `FAULT.*charged: got 0`, troupetest.Report(t, troupetest.Options{}, a.with(orders), func(s *sim) {
		a.outside.Clear()
		start(s, orders)
		s.Settle()
		charged, _ := a.outside.Load("charge")
		expect(s, "charged", 500, charged)
	}))
}

func TestFastForwardReachesMonthlyRenewals(t *testing.T) {
	tier.Need(t, tier.Full)
	const month = 30 * 24 * time.Hour
	a := newShop(true)
	plans := workflow.New("plan", func(w workflow.Ctx, _ int) (int, error) {
		if err := workflow.Sleep(w, "month", month); err != nil {
			return 0, err
		}
		if _, err := workflow.Call(w, "renew", a.add, "ann", 1); err != nil {
			return 0, err
		}
		return 0, workflow.Continue(w, 0)
	})
	troupetest.Explore(t, troupetest.Options{Seeds: *seeds}, a.with(plans), func(s *sim) {
		start(s, plans)
		var client sync.WaitGroup
		client.Go(func() {
			time.Sleep(month + time.Hour)
			expect(s, "renewals during a downtime", 1, a.call(s, a.add, "ann", 0))
		})
		began := time.Now()
		s.FastForward(3*month + 10*time.Minute)
		expect(s, "the time", 3*month+10*time.Minute, time.Since(began))
		client.Wait()
		s.Settle()
		expect(s, "renewals", 3, a.call(s, a.add, "ann", 0))
	})
}

func TestFastForwardPassesAStalledRun(t *testing.T) {
	tier.Need(t, tier.Full)
	twice := workflow.New("twice", func(w workflow.Ctx, _ int) (int, error) {
		return workflow.Now(w, "a").Compare(workflow.Now(w, "a")), nil
	})
	troupetest.Explore(t, troupetest.Options{Seeds: 1, Nodes: 1}, newShop(true).with(twice), func(s *sim) {
		start(s, twice)
		s.FastForward(30 * 24 * time.Hour)
		expect(s, "the status", workflow.Stalled, statusOf(s, twice).Status)
	})
}

type coupon struct {
	Terms  struct{ Code string }
	Cached string `cbor:"-"`
}

func TestAStrictSandboxWarnsOfLostChanges(t *testing.T) {
	const drift, late = `differs from the stored state.*coupon/a.*field coupon.Terms.Code`, `after its method had returned.*used at mistakes_test.go:\d+`
	var use entity.Op[coupon, int, int]
	change := func(s *coupon, _ entity.Ctx) { s.Terms.Code = "x" }
	emit := func(_ *coupon, c entity.Ctx) { c.Emit(rand.Text()) }
	remind := func(_ *coupon, c entity.Ctx) { use.Remind(c, "expiry", deliver.After(time.Hour), 0) }
	apply := func(s *coupon, event any) { s.Terms.Code, s.Cached = event.(string), rand.Text() }
	for name, c := range map[string]struct {
		apply       func(*coupon, any)
		body        func(*coupon, entity.Ctx)
		afterReturn bool
		want        string
	}{
		"a random value in Apply":     {func(s *coupon, _ any) { s.Terms.Code = rand.Text() }, emit, false, drift},
		"a random value in the event": {apply, emit, false, "^$"},
		"a change in the method":      {nil, change, false, "^$"},
		"a late change":               {nil, change, true, drift},
		"a late change of events":     {apply, change, true, drift},
		"a reminder in the method":    {nil, remind, false, "^$"},
		"a late reminder":             {nil, remind, true, late},
		"a late event":                {apply, emit, true, late},
		"a late timer":                {nil, func(_ *coupon, c entity.Ctx) { use.After(c, "t", 0, 0) }, true, late},
	} {
		t.Run(name, func(t *testing.T) {
			var log strings.Builder
			defer slog.SetDefault(slog.Default())
			slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
			coupons, afterwards := entity.Stored[coupon]("coupon"), func() {}
			if c.apply != nil {
				coupons = entity.EventSourced("coupon", c.apply, entity.Event[string]("issued"))
			}
			use = entity.Method(coupons, "use", func(*coupon, entity.Ctx, int) (int, error) { return 0, nil })
			issue := entity.Method(coupons, "issue", func(s *coupon, ctx entity.Ctx, _ int) (int, error) {
				if c.afterReturn {
					afterwards = func() { c.body(s, ctx) }
				} else {
					c.body(s, ctx)
				}
				return 0, nil
			})
			synctest.Test(t, func(t *testing.T) {
				sandbox := entity.NewStrictSandbox()
				defer sandbox.Close()
				client, joinErr := coupons.In(sandbox)
				_, issueErr := issue(t.Context(), client, "a", 0)
				synctest.Wait()
				afterwards()
				_, useErr := use(t.Context(), client, "a", 0)
				if err := errors.Join(joinErr, issueErr, useErr); err != nil {
					t.Error(err)
				}
			})
			expectReport(t, c.want, log.String())
		})
	}
}
