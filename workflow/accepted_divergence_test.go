//go:build full || acceptance

package workflow_test

import (
	"cmp"
	"fmt"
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

		l.deploy(order("screw"), strict) // what follows a changed call is not known, so it may be sent again
		check(l.Retry(t.Context(), "a"))
		l.expect(workflow.Stalled, "")
		equal(t, l.preview(), "[{first passed over}]")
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
	for _, when := range []string{"while stalled", "right after the restart", "later"} {
		for _, wait := range []string{"packing", "wrapping"} {
			for _, options := range [][]workflow.Option{nil, {strict}} {
				t.Run(fmt.Sprintf("%s,%s,strict %t", when, wait, options != nil), func(t *testing.T) {
					inLab(t, func(t *testing.T, l *lab) {
						stocks := ok(Stocks.In(l.sandbox))
						l.start(debiting(l, "debit", "packing"), options...)
						l.deploy(debiting(l, "charge", wait), options...)
						check(l.Wake(t.Context(), "a"))
						l.expect(workflow.Stalled, "")
						if when == "while stalled" {
							check(l.Cancel(t.Context(), "a"))
							l.expect(workflow.Stalled, "")
						}
						equal(t, l.preview(), "[{debit passed over}]")
						ok(l.Restart(t.Context(), "a"))
						if when != "right after the restart" {
							l.expect(workflow.Waiting, "") // the restart has taken back any cancellation
						}
						check(l.Cancel(t.Context(), "a"))
						l.expect(workflow.Cancelled, "refund")
						equal(t, ok(Reserve(t.Context(), stocks, "bolt", 0)), 2)
					})
				})
			}
		}
	}
}

func TestACancelledRunRestartsAfterItsCompensationWasRenamed(t *testing.T) {
	for _, c := range []struct {
		from, preview, effects string
		status                 workflow.Status
	}{
		{"delay", "[{refund passed over}]", "charge refund repay notify", workflow.Cancelled},
		{"refund", "[{refund }]", "charge refund repay notify", workflow.Cancelled},
		{"charge", "[{charge }]", "charge refund charge", workflow.Succeeded},
	} {
		t.Run(c.from, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				order := func(refund string) function {
					return func(w workflow.Ctx) (string, error) {
						l.slowUndo(w, "notify")
						l.undo(w, refund)
						return "", cmp.Or(l.do(w, "charge"), workflow.Sleep(w, "packing", time.Hour))
					}
				}
				l.start(order("refund"), strict)
				check(l.Cancel(t.Context(), "a"))
				l.expect(workflow.Waiting, "charge refund")
				l.deploy(order("repay"), strict)
				check(l.Wake(t.Context(), "a"))
				l.expect(workflow.Stalled, "charge refund")
				equal(t, l.preview(workflow.From(c.from)), c.preview)
				ok(l.Restart(t.Context(), "a", workflow.From(c.from)))
				time.Sleep(2 * time.Hour)
				l.expect(c.status, c.effects)
			})
		})
	}
}

// A replay defers a cancellation until it is back at its compensations. It must not wait for one that was renamed.
func TestACancellationDoesNotWaitForARenamedCompensation(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		broken := set()
		order := func(refund, wait string) function {
			return func(w workflow.Ctx) (string, error) {
				l.undo(w, refund)
				check(workflow.Sleep(w, wait, time.Second))
				if err := l.try(w, "charge", broken); err != nil {
					return "", err
				}
				return "", cmp.Or(pause(w, "pack", 800*time.Millisecond), l.do(w, "ship"))
			}
		}
		l.start(order("refund", "pause"))
		broken.Store(false)
		l.deploy(order("repay", "rest"))
		ok(l.Restart(t.Context(), "a"))
		time.Sleep(1500 * time.Millisecond)
		check(l.Cancel(t.Context(), "a"))
		l.expect(workflow.Cancelled, "!charge refund charge repay")
	})
}

func TestANewRunDoesNotInheritAnAcceptedDivergence(t *testing.T) {
	for _, reuse := range []string{"deleted", "expired", "successor"} {
		t.Run(reuse, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				stocks := ok(Stocks.In(l.sandbox))
				options := []workflow.Option{strict, workflow.Retention(3 * time.Hour)}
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
				ok(l.Restart(t.Context(), "a"))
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
				equal(t, l.preview(), "[]")
				diverge()
				l.expect(workflow.Stalled, "ship")
				equal(t, l.preview(), "[{debit passed over}]")
				equal(t, ok(Reserve(t.Context(), stocks, "bolt", 0)), 3)
			})
		})
	}
}

func TestANewRunOwesTheCompensationThatItsPredecessorHadFinished(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		ok(Stocks.In(l.sandbox))
		l.start(returning(l, "on return", "return"))
		l.deploy(returning(l, "on restock", "restock"))
		check(l.Wake(t.Context(), "a"))
		l.expect(workflow.Stalled, "")
		ok(l.Restart(t.Context(), "a"))
		l.expect(workflow.Waiting, "")
		check(l.Delete(t.Context(), "a"))

		order := func(undo string) function {
			return func(w workflow.Ctx) (string, error) {
				l.undo(w, undo)
				return "", workflow.Sleep(w, "packing", time.Hour)
			}
		}
		l.start(order("return"))
		l.deploy(order("restock"))
		check(l.Cancel(t.Context(), "a"))
		contains(t, l.expect(workflow.Stalled, "").Error, `"on return" is no longer registered`)
	})
}
