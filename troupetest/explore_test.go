//go:build full || acceptance

package troupetest_test

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

var seeds = flag.Int("seeds", tier.Size(2, 25), "for each mended application")

type (
	sim   = troupetest.Sim[context.Context]
	setup = func(*troupe.Node) (context.Context, error)
)

type tally struct {
	N      int
	Cached int `cbor:"-"`
}

// A shop is a small application with an outside service, which takes each key once.
type shop struct {
	mended  bool
	tallies *entity.Type[tally]
	add     entity.Op[tally, int, int]
	outside sync.Map
}

func newShop(mended bool) *shop {
	a := &shop{mended: mended, tallies: entity.Stored[tally]("tally")}
	a.add = entity.Method(a.tallies, "add", func(s *tally, _ entity.Ctx, n int) (int, error) { s.N += n; return s.N, nil })
	return a
}

func (a *shop) with(more ...entity.Joinable) setup {
	return func(n *troupe.Node) (context.Context, error) {
		return entity.Join(context.Background(), n, entity.Sharding{}, append(more, a.tallies)...)
	}
}

func (a *shop) call(s *sim, op entity.Op[tally, int, int], id string, arg int) (n int) {
	expect(s, "the error", nil, s.Do(func(ctx, app context.Context) (err error) {
		n, err = op(ctx, a.tallies.From(app), id, arg)
		return err
	}))
	return n
}

func (a *shop) effects() (n int) {
	for range a.outside.Range {
		n++
	}
	return n
}

func (a *shop) order(step string, key func(context.Context) string) *workflow.Workflow[int, int] {
	return workflow.New("order", func(w workflow.Ctx, _ int) (int, error) {
		_, err := workflow.Step(w, step, func(ctx context.Context) (int, error) { a.outside.Store(key(ctx), nil); return 0, nil })
		if err != nil {
			return 0, err
		}
		return 0, workflow.Sleep(w, "delivery", 20*time.Second)
	})
}

func start(s *sim, orders *workflow.Workflow[int, int]) {
	expect(s, "the error", nil, s.Do(func(ctx, app context.Context) error { return orders.From(app).Start(ctx, "1", 0) }))
}

func expect(s *sim, what string, want, got any) {
	if got != want {
		s.Errorf("%s: got %v, want %v", what, got, want)
	}
}

var bugs = map[string]struct {
	report string // a regular expression
	build  func(*shop) (setup, func(*sim))
}{
	"a charge without TaskKey": {`has run charge.*FAULT.*has run charge.*charges: got 2`, func(a *shop) (setup, func(*sim)) {
		orders := a.order("charge", map[bool]func(context.Context) string{true: entity.TaskKey, false: func(context.Context) string { return rand.Text() }}[a.mended])
		return a.with(orders), func(s *sim) {
			start(s, orders)
			s.Settle()
			expect(s, "charges", 1, a.effects())
		}
	}},
	"a mail from a transaction": {`FAULT.*has run pay.*mails: got [3-9]`, func(a *shop) (setup, func(*sim)) {
		mails := a.order("mail", entity.TaskKey)
		pay := entity.Transaction(a.tallies, "pay", func(_ *tally, c entity.Ctx, n int) (int, error) {
			if _, err := a.add(c, a.tallies.On(c), "bob", n); err != nil {
				return 0, err
			} else if a.mended {
				return 0, mails.On(c).Start(c, c.ID(), 0)
			}
			a.outside.Store(rand.Text(), nil)
			return 0, nil
		})
		return a.with(mails), func(s *sim) {
			a.call(s, pay, "ann", 5)
			a.call(s, pay, "cy", 5)
			s.Settle()
			expect(s, "mails", 2, a.effects())
		}
	}},
	"a deadline in a timer": {`FAULT.*timer.*holds: got 1`, func(a *shop) (setup, func(*sim)) {
		hold := entity.Method(a.tallies, "hold", func(s *tally, c entity.Ctx, _ int) (int, error) {
			s.N++
			if a.mended {
				a.add.Remind(c, "deadline", deliver.After(20*time.Second), -1)
			} else {
				a.add.After(c, "deadline", 20*time.Second, -1)
			}
			return 0, nil
		})
		return a.with(), func(s *sim) {
			a.call(s, hold, "seat", 0)
			time.Sleep(30 * time.Second)
			s.Settle()
			expect(s, "holds", 0, a.call(s, a.add, "seat", 0))
		}
	}},
	"a nested call that is wrongly marked as repeatable": {`committed add.*committed add.*credit: got 10`, func(a *shop) (setup, func(*sim)) {
		pay := entity.Method(a.tallies, "pay", func(s *tally, c entity.Ctx, n int) (int, error) {
			s.N -= n
			return a.add(entity.WithKey(entity.Repeatable(c), map[bool]string{true: c.Key("credit")}[a.mended]), a.tallies.On(c), "bob", n)
		})
		return a.with(), func(s *sim) {
			a.call(s, pay, "ann", 5)
			s.Settle()
			expect(s, "credit", 5, a.call(s, a.add, "bob", 0))
		}
	}},
	"an unstored field": {`FAULT.*starts tally/page again.*Cached.*visits: got`, func(a *shop) (setup, func(*sim)) {
		visit := entity.Method(a.tallies, "visit", func(s *tally, _ entity.Ctx, n int) (int, error) {
			count := map[bool]*int{true: &s.N, false: &s.Cached}[a.mended]
			*count += n
			return *count, nil
		})
		return a.with(), func(s *sim) {
			a.call(s, visit, "page", 1)
			a.call(s, visit, "page", 1)
			s.Settle()
			expect(s, "visits", 2, a.call(s, visit, "page", 0))
		}
	}},
	"a renamed step": {`DEPLOYMENT.*(has run bill|FAILURE.*charge)`, func(a *shop) (setup, func(*sim)) {
		first, second := a.order("charge", entity.TaskKey), a.order(map[bool]string{true: "charge", false: "bill"}[a.mended], entity.TaskKey)
		return a.with(first), func(s *sim) {
			start(s, first)
			s.Deploy(a.with(second))
			time.Sleep(20 * time.Second)
			s.Deploy(a.with(first))
			s.Settle()
			expect(s, "charges", 1, a.effects())
		}
	}},
}

func TestExploreFindsBugsAndPassesTheirFixes(t *testing.T) {
	tier.Need(t, tier.Full)
	for name, bug := range bugs {
		for _, mended := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", mended ", mended), func(t *testing.T) {
				a := newShop(mended)
				setup, scenario := bug.build(a)
				fresh := func(s *sim) { a.outside.Clear(); scenario(s) }
				if mended {
					troupetest.Explore(t, troupetest.Options{Seeds: *seeds}, setup, fresh)
				} else {
					expectReport(t, `TROUPE_SEED=\d+ go test.*`+bug.report, troupetest.Report(t, troupetest.Options{Seeds: 50}, setup, fresh))
				}
			})
		}
	}
}

func expectReport(t *testing.T, want, report string) {
	t.Helper()
	t.Log(report)
	if !regexp.MustCompile("(?s)" + want).MatchString(report) {
		t.Errorf("the report lacks %s", want)
	}
}

func TestExploreReportsWhatKeepsARunFromEnding(t *testing.T) {
	tier.Need(t, tier.Full)
	a := newShop(true)
	send := func(name string, err error) func(*sim) {
		op := entity.Method(a.tallies, name, func(*tally, entity.Ctx, int) (int, error) { return 0, err })
		return func(s *sim) {
			_ = s.Do(func(ctx, app context.Context) error { return op.SendDurable(ctx, a.tallies.From(app), "ann", 0) })
			s.Settle()
		}
	}
	crashing := entity.Method(a.tallies, "crash", func(*tally, entity.Ctx, int) (int, error) { panic("in a method") })
	rejecting := entity.Method(a.tallies, "reject", func(*tally, entity.Ctx, int) (int, error) { return 0, entity.Error("in a timer") })
	later := entity.Method(a.tallies, "later", func(_ *tally, c entity.Ctx, how int) (int, error) {
		if how == 0 {
			rejecting.After(c, "t", 0, 0)
		} else {
			c.AfterCommit(func(context.Context) { panic("in a callback") })
		}
		return 0, nil
	})
	stalling := workflow.New("stalling", func(workflow.Ctx, int) (int, error) { panic("in a workflow") })
	for want, scenario := range map[string]func(*sim){
		"FAILURE.*in a timer":    func(s *sim) { a.call(s, later, "ann", 0); s.Settle() },
		"FAILURE.*in a callback": func(s *sim) { a.call(s, later, "ann", 1); s.Settle() },
		"FAILURE.*in a workflow": func(s *sim) { start(s, stalling); s.Settle() },
		"FAILURE.*in a method.*explore_test.go": func(s *sim) {
			done := make(chan int)
			go func() { done <- a.call(s, crashing, "ann", 0) }()
			<-done
		},
		"dead letter.*declined":   send("declined", entity.Error("declined")),
		"work is left.*temporary": send("stuck", entity.ErrTemporary),
		"panic: planned":          func(*sim) { panic("planned") },
		"has no outcome: odd": func(s *sim) {
			_ = s.Do(func(_, _ context.Context) error { return fmt.Errorf("odd: %w", entity.ErrTemporary) })
		},
		"bad release.*stuck at node 0": func(s *sim) {
			s.Deploy(func(*troupe.Node) (context.Context, error) { return nil, errors.New("bad release") })
		},
		"has not ended with its": func(*sim) { go func() { select {} }() },
	} {
		expectReport(t, "seed 0 fails in 10 of 10.*"+want, troupetest.Report(t, troupetest.Options{Nodes: 1}, a.with(stalling), scenario))
	}
	t.Setenv("TROUPE_SEED", "x")
	expectReport(t, "not a number", troupetest.Report(t, troupetest.Options{}, a.with(), nil))
}

func TestSettleWaitsForRetries(t *testing.T) {
	tier.Need(t, tier.Full)
	a := newShop(true)
	flaky := func(ctx context.Context, n int) (int, error) {
		if entity.TaskAttempt(ctx) == 1 {
			return 0, errors.New("503")
		}
		a.outside.Store(entity.TaskKey(ctx), nil)
		return n, nil
	}
	orders := workflow.New("order", func(w workflow.Ctx, _ int) (int, error) {
		return workflow.Step(w, "charge", func(ctx context.Context) (int, error) { return flaky(ctx, 0) }, entity.Backoff(10*time.Second, 10*time.Second))
	})
	task := entity.NewTask[int, int]("mail", entity.Backoff(20*time.Second, 20*time.Second))
	done := entity.Method(a.tallies, "done", func(*tally, entity.Ctx, entity.Result[int]) (int, error) { return 0, nil })
	mail := entity.Method(a.tallies, "mail", func(_ *tally, c entity.Ctx, _ int) (int, error) { entity.Start(c, task, 0, done); return 0, nil })
	setup := func(n *troupe.Node) (context.Context, error) {
		app, err := a.with(orders)(n)
		return app, errors.Join(err, task.Join(n, flaky))
	}
	for _, begin := range []func(*sim){func(s *sim) { start(s, orders) }, func(s *sim) { a.call(s, mail, "ann", 0) }} {
		troupetest.Explore(t, troupetest.Options{Seeds: max(*seeds, 10)}, setup, func(s *sim) {
			a.outside.Clear()
			begin(s)
			s.Settle()
			expect(s, "effects", 1, a.effects())
		})
	}
}

func TestAFailureIsPrintedBeforeItIsRepeated(t *testing.T) {
	var printed strings.Builder
	var before []string // what was printed when each run began
	troupetest.ReportTo(&printed, t, troupetest.Options{Seeds: 1, Nodes: 1}, newShop(true).with(), func(s *sim) {
		before = append(before, printed.String())
		if len(before) > 1 { // the first run has no faults
			s.Error("the sum is wrong")
		}
	})
	want := regexp.MustCompile(`(?s)^seed 1 fails.*TROUPE_SEED=1 .*the sum is wrong`)
	if before[1] != "" || !want.MatchString(before[2]) {
		t.Errorf("got %q before the first three runs, want %v before the third", before[:3], want)
	}
}
