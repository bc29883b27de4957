//go:build full || acceptance

package workflow_test

import (
	"cmp"
	"testing"
	"time"

	"github.com/troupe-go/troupe/workflow"
)

func TestAnAcceptedDivergenceLeavesOtherRequestsChecked(t *testing.T) {
	reserve := func(w workflow.Ctx, amount int) (int, error) {
		return workflow.Call(w, "reserve", Reserve, "bolt", amount)
	}
	for kind, stored := range map[string]string{"child": "bolt", "detach": "bolt", "each": "bolt/0/reserve"} {
		t.Run(kind, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				stocks := ok(Stocks.In(l.sandbox))
				child, _ := l.child("child", reserve)
				order := func(first, second string) function {
					return func(w workflow.Ctx) (string, error) {
						switch kind {
						case "child":
							ok(workflow.Child(w, first, child, w.ChildID(first), 1))
						case "detach":
							check(workflow.Detach(w, first, child, w.ChildID(first), 1))
						case "each":
							ok(workflow.Each(w, first, []int{1}, 1, reserve))
						}
						ok(workflow.Call(w, second, Reserve, "nut", 1))
						return "", workflow.Sleep(w, "packing", time.Hour)
					}
				}
				l.start(order("bolt", "nut"))
				l.deploy(order("bolt", "take nut"))
				check(l.Wake(t.Context(), "a"))
				l.expect(workflow.Stalled, "")

				l.deploy(order("take bolt", "take nut"))
				equal(t, l.differences(), "[{nut passed over} {packing passed over}]")
				ok(l.Skip(t.Context(), "a"))
				l.expect(workflow.Stalled, "")
				equal(t, ok(Reserve(t.Context(), stocks, "bolt", 0)), 1)
				contains(t, l.differences(), "{"+stored+" passed over}")
			})
		})
	}
}

func TestAnAcceptedDivergenceRepeatsNothingAfterARollback(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		order := func(debit string) function {
			return func(w workflow.Ctx) (string, error) {
				return "", cmp.Or(l.do(w, "reserve"), l.do(w, debit), workflow.Sleep(w, "packing", time.Hour))
			}
		}
		l.start(order("debit"))
		l.deploy(order("charge"))
		check(l.Wake(t.Context(), "a"))
		l.expect(workflow.Stalled, "reserve debit")

		l.deploy(order("debit"))
		ok(l.Skip(t.Context(), "a"))
		time.Sleep(time.Hour)
		l.expect(workflow.Succeeded, "reserve debit")
	})
}

func TestAPreviewNamesACallThatHasLostItsNameToAnother(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		ok(Stocks.In(l.sandbox))
		order := func(parts ...string) function {
			return func(w workflow.Ctx) (string, error) {
				for i, part := range parts {
					ok(workflow.Call(w, []string{"first", "second"}[i], Reserve, part, 1))
				}
				return "", workflow.Sleep(w, "packing", time.Hour)
			}
		}
		l.start(order("bolt"))
		l.deploy(order("nut", "bolt"))
		check(l.Wake(t.Context(), "a"))
		l.expect(workflow.Stalled, "")
		equal(t, l.differences(), "[{first changed} {packing passed over}]")

		l.deploy(order("screw"))
		check(l.Retry(t.Context(), "a"))
		l.expect(workflow.Stalled, "")
		equal(t, l.differences(), "[{first changed}]")
	})
}

// debiting makes a call that is compensated, and then waits. A deployment may rename either.
func debiting(l *lab, debit, wait string) function {
	return func(w workflow.Ctx) (string, error) {
		if _, err := workflow.Call(w, debit, Reserve, "bolt", 1); err != nil {
			return "", err
		}
		l.undo(w, "refund")
		if err := workflow.Sleep(w, wait, time.Hour); err != nil {
			return "", err
		}
		return "", l.do(w, "ship")
	}
}

func TestAnAcceptedDivergenceWithACancellation(t *testing.T) {
	for _, when := range []string{"while stalled", "right after the skip", "later"} {
		for _, wait := range []string{"packing", "wrapping"} {
			t.Run(when+","+wait, func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					stocks := ok(Stocks.In(l.sandbox))
					l.start(debiting(l, "debit", "packing"))
					l.deploy(debiting(l, "charge", wait))
					check(l.Wake(t.Context(), "a"))
					if when == "while stalled" {
						check(l.Cancel(t.Context(), "a"))
					}
					l.skip("")
					if when == "later" {
						l.expect(workflow.Waiting, "")
					}
					if when != "while stalled" {
						check(l.Cancel(t.Context(), "a"))
					}
					l.expect(workflow.Cancelled, "refund")
					equal(t, ok(Reserve(t.Context(), stocks, "bolt", 0)), 2)
				})
			})
		}
	}
}

func TestANewRunDoesNotInheritAnAcceptedDivergence(t *testing.T) {
	for _, reuse := range []string{"deleted", "expired", "successor"} {
		t.Run(reuse, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				stocks := ok(Stocks.In(l.sandbox))
				options := []workflow.Option{workflow.Retention(3 * time.Hour)}
				if reuse == "successor" {
					options = append(options, workflow.StartOnSignal())
				}
				diverge := func() {
					l.deploy(debiting(l, "charge", "packing"), options...)
					check(l.Wake(t.Context(), "a"))
				}
				l.start(debiting(l, "debit", "packing"), options...)
				diverge()
				l.expect(workflow.Stalled, "")
				ok(l.Skip(t.Context(), "a"))
				equal(t, l.result(), "<nil>")

				l.deploy(debiting(l, "debit", "packing"), options...)
				switch reuse {
				case "deleted":
					check(l.Delete(t.Context(), "a"))
					check(l.Start(t.Context(), "a", none))
				case "expired":
					time.Sleep(10 * time.Hour)
					check(l.Start(t.Context(), "a", none))
				case "successor":
					l.signal(1)
				}
				equal(t, l.expect(workflow.Waiting, "ship").Divergence, "")
				diverge()
				l.expect(workflow.Stalled, "ship")
				contains(t, l.differences(), "{debit passed over}")
				equal(t, ok(Reserve(t.Context(), stocks, "bolt", 0)), 3)
			})
		})
	}
}
