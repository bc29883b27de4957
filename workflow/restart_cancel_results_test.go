//go:build full || acceptance

package workflow_test

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// ifQuotedAgain returns a preparation that takes another path once its quote is repeated.
func ifQuotedAgain(then func(workflow.Ctx) error) func(*lab, workflow.Ctx) error {
	var quotes atomic.Int64
	return func(_ *lab, w workflow.Ctx) error {
		price, err := workflow.Step(w, "quote", func(context.Context) (int64, error) { time.Sleep(10 * time.Second); return quotes.Add(1), nil })
		if price > 1 {
			return then(w)
		}
		return err
	}
}

func TestACancellationAfterARestartBeginsNoNewStepInABranch(t *testing.T) {
	for _, pauses := range [][]time.Duration{{15 * time.Second}, {15 * time.Second, 15 * time.Second}} {
		inLab(t, func(_ *testing.T, l *lab) {
			insure := func(w workflow.Ctx) error {
				_, err := workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, l.do(w, "insure") }).Get(w)
				return err
			}
			(&shipment{lab: l, prepare: ifQuotedAgain(insure), hangs: true}).restartAndCancel(pauses...)
			l.expect(workflow.Cancelled, "pack refund")
		})
	}
}

func TestACancellationAfterARestartFinishesOnlyTheBegunItems(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		s := &shipment{lab: l, hangs: true}
		l.start(func(w workflow.Ctx) (string, error) {
			slept := coolOff(l, w)
			_, err := workflow.Each(w, "parcels", []string{"a", "b", "c"}, 2, func(w workflow.Ctx, _ string) (int, error) {
				n, err := workflow.Step(w, "ship", s.ship)
				if err == nil {
					l.undo(w, "recall")
				}
				return n, err
			})
			return "", cmp.Or(slept, err)
		}, workflow.StrictReplay())
		ok(l.Restart(t.Context(), "a", workflow.FromBeginning()))
		time.Sleep(time.Second)
		s.answers.Store(true)
		equal(t, l.Cancel(t.Context(), "a"), nil)
		l.expect(workflow.Cancelled, "recall recall")
	})
}

func printLabel[R any](label R) func(*lab, workflow.Ctx) error {
	return func(_ *lab, w workflow.Ctx) error {
		_, err := workflow.Step(w, "label", func(context.Context) (R, error) { return label, nil })
		return err
	}
}

func TestADroppedResultThatCannotBeDecodedDoesNotStallACancellation(t *testing.T) {
	for _, hangs := range []bool{false, true} {
		log := captureLog(t)
		inLab(t, func(t *testing.T, l *lab) {
			l.start((&shipment{lab: l, prepare: printLabel("A-1"), hangs: hangs}).run)
			l.deploy((&shipment{lab: l, prepare: printLabel(1)}).run)
			time.Sleep(time.Minute)
			ok(l.Restart(t.Context(), "a", workflow.From("charge")))
			time.Sleep(time.Second)
			equal(t, l.Cancel(t.Context(), "a"), nil)
			l.expect(workflow.Cancelled, "pack refund")
			contains(t, log, "not be undone")
		})
	}
}

func TestDroppedResultsStayWithinTheLimitOfARun(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var editions atomic.Int64
		render := func(_ *lab, w workflow.Ctx) error {
			edition, err := workflow.Step(w, "edition", func(context.Context) (int64, error) { return editions.Add(1), nil })
			for page := 0; page < 20 && err == nil; page++ {
				_, err = workflow.Step(w, fmt.Sprint(edition, page), func(context.Context) ([]byte, error) { return make([]byte, 900_000), nil })
			}
			return err
		}
		l.start((&shipment{lab: l, prepare: render}).run)
		ok(l.Restart(t.Context(), "a", workflow.From("charge")))
		time.Sleep(time.Minute)
		ok(l.Restart(t.Context(), "a", workflow.From("charge")))
		const base64Limit = (32 << 20) * 4 / 3
		equal(t, len(ok(l.Export(t.Context(), "a"))) < base64Limit, true)
		time.Sleep(time.Minute)
	})
}

func TestARunThatEndsWithoutItsBegunStepNamesIt(t *testing.T) {
	for _, outcome := range []error{errDeclined, nil} {
		for _, hangs := range []bool{false, true} {
			log := captureLog(t)
			inLab(t, func(t *testing.T, l *lab) {
				s := &shipment{lab: l, prepare: ifQuotedAgain(func(workflow.Ctx) error { return outcome }), hangs: hangs}
				l.start(s.run, workflow.StrictReplay())
				ok(l.Restart(t.Context(), "a", workflow.From("charge")))
				s.answers.Store(true)
				time.Sleep(time.Minute)
				equal(t, ok(l.Status(t.Context(), "a")).Status.Finished(), true)
				equal(t, strings.Contains(log.String(), "not be undone"), outcome != nil)
				equal(t, strings.Contains(log.String(), "steps=[ship]"), outcome != nil)
			})
		}
	}
}

func TestARestartWithAnotherVersionReportsABegunStep(t *testing.T) {
	log := captureLog(t)
	inLab(t, func(t *testing.T, l *lab) {
		s := &shipment{lab: l, prepare: coolOff, hangs: true}
		l.start(s.run)
		l.deploy(s.run, workflow.Version(2))
		ok(l.Restart(t.Context(), "a", workflow.FromBeginning()))
		contains(t, log, "not be undone")
		s.answers.Store(true)
		l.expect(workflow.Succeeded, "pack pack notify")
	})
}

func TestARestartFreesARunThatHangsOnADroppedResult(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var quotes atomic.Int64
		l.start(func(w workflow.Ctx) (string, error) {
			price, err := workflow.Step(w, "quote", func(context.Context) (int64, error) { return quotes.Add(1), nil })
			slept := workflow.Sleep(w, "wait", time.Second)
			if price == 1 && l.do(w, "check") == nil && quotes.Load() > 1 {
				<-t.Context().Done()
			} else if price == 1 {
				_, err = workflow.Step(w, "ship", (&shipment{hangs: true}).ship)
			}
			return "", cmp.Or(err, slept)
		})
		quotes.Add(1) // stands for a release that hangs on the first price
		ok(l.Restart(t.Context(), "a", workflow.From("quote")))
		l.expect(workflow.Succeeded, "check")
	})
}

func TestANewEncryptedCallAheadOfAStoredOneIsNoRepeat(t *testing.T) {
	for names, want := range map[string]string{"fee rent": "succeeded 7", "fee tax rent": "succeeded 10", "fee dues": "stalled 4"} {
		inLab(t, func(t *testing.T, l *lab) {
			accounts := entity.Stored[int]("account", entity.Codec(newRotating()))
			debit := entity.Method(accounts, "debit", func(total *int, _ entity.Ctx, amount int) (int, error) { *total += amount; return *total, nil })
			client := ok(accounts.In(l.sandbox))
			bill := func(names string) function {
				return func(w workflow.Ctx) (string, error) {
					for name := range strings.FieldsSeq(names) {
						ok(workflow.Call(w, name, debit, "ann", len(name)))
					}
					return "", workflow.Sleep(w, "wait", time.Hour)
				}
			}
			l.start(bill("rent"))
			l.deploy(bill(names))
			time.Sleep(2 * time.Hour)
			equal(t, fmt.Sprint(ok(l.Status(t.Context(), "a")).Status, " ", ok(debit(t.Context(), client, "ann", 0))), want)
		})
	}
}
