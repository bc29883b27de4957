//go:build full || acceptance

package deploytest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

// trips starts three runs of a function.
func trips(f func(workflow.Ctx) error) program {
	w := workflow.New("trip", func(w workflow.Ctx, _ int) (int, error) { return 0, f(w) })
	return func(n *app.Node) (func(context.Context), error) {
		runs, err := w.Join(n.Node)
		return func(ctx context.Context) {
			for i := range 3 {
				must(0, runs.Start(ctx, fmt.Sprint(i), 0))
			}
		}, err
	}
}

func step(w workflow.Ctx, name string, failure error) error {
	_, err := workflow.Step(w, name, func(context.Context) (int, error) { return 0, failure }, entity.Attempts(1))
	return err
}

func booking[R any](result R) program {
	return trips(func(w workflow.Ctx) error {
		must(workflow.Step(w, "book", func(context.Context) (R, error) { return result, nil }))
		return workflow.Sleep(w, "travel", day)
	})
}

func wantStalled(t *testing.T, r checkReport, resumable int) {
	t.Helper()
	if got := r.Coverage[0]; got.Checked != 3 || got.Stalled != 3 || got.Resumable != resumable {
		t.Errorf("the coverage is %+v, want 3 checked and stalled runs, and %d resumable ones", got, resumable)
	}
}

func TestStalledRunsAreReplayed(t *testing.T) {
	after := func(f func(workflow.Ctx) error) program {
		return trips(func(w workflow.Ctx) error { return errors.Join(step(w, "book", nil), f(w)) })
	}
	atSite(t, func(s *site) {
		broken := after(func(workflow.Ctx) error { panic("a bug") })
		s.start(broken)
		wantStalled(s.T, wantFinding(s.T, s.config(), broken, ""), 0)
		hangs := after(func(workflow.Ctx) error { <-s.Context().Done(); return nil })
		wantStalled(s.T, wantFinding(s.T, s.config(), hangs, ""), 0)
		wantStalled(s.T, wantFinding(s.T, s.config(), after(func(w workflow.Ctx) error { return step(w, "pay", nil) }), ""), 3)
	})
}

func TestARemovedStepIsFoundInARunWhoseUndoHasFailed(t *testing.T) {
	saga := func(steps ...string) program {
		return trips(func(w workflow.Ctx) error {
			for _, name := range steps {
				must(0, step(w, name, nil))
			}
			w.Undo("pay", func(w workflow.Ctx) error { return step(w, "refund", errors.New("the bank is down")) })
			return step(w, "pay", errors.New("declined"))
		})
	}
	atSite(t, func(s *site) {
		s.start(saga("book", "insure"))
		wantStalled(s.T, wantFinding(s.T, s.config(), saga("book", "insure"), ""), 0)
		wantFinding(s.T, s.config(), saga("book"), `3 of its open runs.*\n.*insure`)
	})
}

func TestAnAddedNowIsNoFinding(t *testing.T) {
	timed := func(asksTime bool, name string) program {
		return trips(func(w workflow.Ctx) error {
			if asksTime {
				workflow.Now(w, "began")
			}
			return errors.Join(step(w, name, nil), workflow.Sleep(w, "travel", day))
		})
	}
	atSite(t, func(s *site) {
		s.start(timed(false, "book"))
		wantFinding(s.T, s.config(), timed(true, "book"), "")
		wantFinding(s.T, s.config(), timed(true, "reserve"), "diverged")
	})
}

func TestAFieldOfAStepsResultIsFound(t *testing.T) {
	type keeps struct {
		wire.Unknown
		Ref string
	}
	atSite(t, func(s *site) {
		type stored struct{ ID, Note string }
		s.start(booking(stored{ID: "b-1"}))
		wantFinding(s.T, s.config(), booking(struct{ ID string }{}), "")
		wantFinding(s.T, s.config(), booking(struct{ Ref string }{}), `3 of its open runs.*\n.*step "book" .*\.ID.* renamed`)
		wantFinding(s.T, s.config(), booking(keeps{}), `3 of its open runs.*\n.*step "book" .*keeps\.ID.* renamed`)
	})
}

// calling has runs that call a method with a result. An entity also awaits each run.
func calling[R any](result R, options ...entity.Option) program {
	hotels := entity.Stored[int]("hotel", options...)
	book := entity.Method(hotels, "book", func(*int, entity.Ctx, int) (R, error) { return result, nil })
	trip := workflow.New("trip", func(w workflow.Ctx, _ int) (int, error) {
		must(workflow.Call(w, "book", book, "ritz", 0))
		return 0, workflow.Sleep(w, "travel", day)
	})
	done := entity.Method(hotels, "done", func(*int, entity.Ctx, entity.Result[int]) (int, error) { return 0, nil })
	plan := entity.Method(hotels, "plan", func(n *int, c entity.Ctx, _ int) (int, error) {
		_, err := workflow.Request(c, trip, "t", 0, done)
		return raised(n), err
	})
	return func(n *app.Node) (func(context.Context), error) {
		ctx, err := entity.Join(context.Background(), n.Node, n.Sharding, hotels, trip)
		return func(context.Context) { must(plan(ctx, hotels.From(ctx), "savoy", 0)) }, err
	}
}

func TestAFieldOfACallsResultIsFound(t *testing.T) {
	atSite(t, func(s *site) {
		s.start(calling(struct{ ID, Note string }{ID: "b-1"}))
		wantFinding(s.T, s.config(), calling(struct{ ID string }{}), `(?s)the result of "book": field Note is gone.*Findings: 1`)
		wantFinding(s.T, s.config(), calling(struct{ ID string }{}, entity.Removed("Note")), "")
		wantFinding(s.T, s.config(), calling(struct{ Note string }{}, entity.Removed("ID")), "")
		wantFinding(s.T, s.config(), calling(struct{ Note string }{}), `1 of its open runs.*\n.*a call's result .*\.ID`)
	})
}
