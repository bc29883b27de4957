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
				equal(t, l.preview(), "[{nut passed over}]")
				ok(l.Restart(t.Context(), "a"))
				l.expect(workflow.Stalled, "")
				equal(t, ok(Reserve(t.Context(), stocks, "bolt", 0)), 1)
				contains(t, l.preview(), "{"+stored+" passed over}")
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
		l.start(order("debit"), strict)
		l.deploy(order("charge"), strict)
		check(l.Wake(t.Context(), "a"))
		l.expect(workflow.Stalled, "reserve debit")

		l.deploy(order("debit"), strict)
		ok(l.Restart(t.Context(), "a"))
		time.Sleep(time.Hour)
		l.expect(workflow.Succeeded, "reserve debit")
	})
}

func TestOneRestartAcceptsAChangedCompensationThatHasEnded(t *testing.T) {
	for _, c := range []struct{ name, part, from string }{
		{"restock", "bolt", "delay"},
		{"return", "nut", "on return"},
	} {
		t.Run(c.from, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				ok(Stocks.In(l.sandbox))
				order := func(name, part string) function {
					return func(w workflow.Ctx) (string, error) {
						ok(workflow.Call(w, "take", Reserve, part, 2))
						w.OnFailure("notify", func(w workflow.Ctx) error { return workflow.Sleep(w, "delay", time.Hour) })
						w.OnFailure("on "+name, func(w workflow.Ctx) error {
							_, err := workflow.Call(w, name, Reserve, part, 1)
							return err
						})
						return "", errDeclined
					}
				}
				l.start(order("return", "bolt"), strict)
				l.deploy(order(c.name, c.part), strict)
				check(l.Wake(t.Context(), "a"))
				l.expect(workflow.Stalled, "")
				matches(t, l.preview(workflow.From(c.from)), "{return passed over}")
				ok(l.Restart(t.Context(), "a", workflow.From(c.from)))
				time.Sleep(2 * time.Hour)
				l.expect(workflow.Failed, "")
			})
		})
	}
}

func TestAStrictPreviewNamesACallThatHasLostItsNameToAnother(t *testing.T) {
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
		l.start(order("bolt"), strict)
		l.deploy(order("nut", "bolt"), strict)
		check(l.Wake(t.Context(), "a"))
		l.expect(workflow.Stalled, "")
		equal(t, l.preview(), "[{first passed over}]")

		l.deploy(order("screw"), strict) // this code changes the call, and does not send it again
		check(l.Retry(t.Context(), "a"))
		l.expect(workflow.Stalled, "")
		equal(t, l.preview(), "[]")
	})
}
