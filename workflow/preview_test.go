//go:build full || acceptance

package workflow_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

// preview returns the names and the warnings of the steps that a dry run lists.
func (l *lab) preview(options ...workflow.RestartOption) string {
	steps := ok(l.Restart(l.t.Context(), "a", append(options, workflow.DryRun())...))
	var shown []string
	for _, s := range steps {
		shown = append(shown, fmt.Sprintf("{%s %s}", s.Name, s.Warning))
	}
	return fmt.Sprint(shown)
}

// differences returns the names and the warnings of what a skip would accept, in alphabetical order.
func (l *lab) differences() string {
	var shown []string
	for _, s := range ok(l.Skip(l.t.Context(), "a", workflow.DryRun())) {
		shown = append(shown, fmt.Sprintf("{%s %s}", s.Name, s.Warning))
	}
	slices.Sort(shown)
	return fmt.Sprint(shown)
}

func TestAPreviewNamesTheStepsThatTheCodeHasPassedOver(t *testing.T) {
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
		equal(t, l.differences(), "[{debit passed over} {packing passed over}]")
		equal(t, l.preview(workflow.From("debit")), "[{debit }]")
	})
}

func TestASkipAcceptsOnlyTheReportedDivergence(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		stocks := ok(Stocks.In(l.sandbox))
		order := func(first, second string) function {
			return func(w workflow.Ctx) (string, error) {
				ok(workflow.Call(w, first, Reserve, "bolt", 1))
				ok(workflow.Call(w, second, Reserve, "nut", 1))
				return "", workflow.Sleep(w, "packing", time.Hour)
			}
		}
		l.start(order("bolt", "nut"))
		l.deploy(order("bolt", "take nut"))
		check(l.Wake(t.Context(), "a"))
		l.expect(workflow.Stalled, "")
		equal(t, l.differences(), "[{nut passed over} {packing passed over}]")

		l.deploy(order("take bolt", "take nut"))
		ok(l.Skip(t.Context(), "a"))
		time.Sleep(time.Minute)
		equal(t, ok(Reserve(t.Context(), stocks, "bolt", 0)), 1)
		l.expect(workflow.Stalled, "")
		matches(t, l.differences(), "{bolt passed over}")
		ok(l.Skip(t.Context(), "a"))
		equal(t, l.result(), "<nil>")
	})
}

func TestOneSkipAcceptsAllChangedRequests(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		stocks := ok(Stocks.In(l.sandbox))
		order := func(amount int, part, last string) function {
			return func(w workflow.Ctx) (string, error) {
				ok(workflow.Call(w, "same", Reserve, "washer", 1))
				ok(workflow.Call(w, "other amount", Reserve, "bolt", amount))
				ok(workflow.Call(w, "other part", Reserve, part, 1))
				return "", cmp.Or(l.do(w, last), workflow.Sleep(w, "packing", time.Hour))
			}
		}
		l.start(order(1, "nut", "old"))
		l.deploy(order(2, "screw", "new"))
		check(l.Wake(t.Context(), "a"))
		l.expect(workflow.Stalled, "old")
		ok(l.Skip(t.Context(), "a"))
		equal(t, l.result(), "<nil>")
		equal(t, ok(Reserve(t.Context(), stocks, "bolt", 0)), 1)
	})
}

// undoneTogether has one compensation for two steps. It registers that before or after the step that fails.
func undoneTogether(l *lab, w workflow.Ctx, broken *atomic.Bool, late bool) error {
	check(cmp.Or(l.do(w, "reserve"), workflow.Sleep(w, "pause", time.Second), l.do(w, "charge")))
	if !late {
		l.undo(w, "undo")
	}
	err := l.try(w, "ship", broken)
	if late {
		l.undo(w, "undo")
	}
	return err
}

func TestRestartDoesNotChooseToKeepAnUndoneStep(t *testing.T) {
	for _, late := range []bool{false, true} {
		inLab(t, func(t *testing.T, l *lab) {
			broken := set()
			l.start(func(w workflow.Ctx) (string, error) { return "", undoneTogether(l, w, broken, late) })
			broken.Store(false)
			_, err := l.Restart(t.Context(), "a", workflow.DryRun())
			contains(t, err, `would keep step "reserve"`)
			equal(t, l.preview(workflow.From("charge")), "[{charge } {reserve may be undone}]")
			ok(l.Restart(t.Context(), "a", workflow.From("reserve")))
			l.expect(workflow.Succeeded, "reserve charge !ship undo reserve charge ship")
		})
		inLab(t, func(t *testing.T, l *lab) {
			broken := set()
			child, children := l.child("child", func(w workflow.Ctx, _ int) (int, error) { return 0, undoneTogether(l, w, broken, late) })
			l.start(func(w workflow.Ctx) (string, error) {
				_, err := workflow.Child(w, "order", child, "c", 0)
				return "", err
			})
			broken.Store(false)
			_, err := l.Restart(t.Context(), "a", workflow.DryRun())
			is(t, err, workflow.ErrCannotRestart)
			ok(children.Restart(t.Context(), "c", workflow.From("reserve")))
			ok(l.Restart(t.Context(), "a"))
			l.expect(workflow.Succeeded, "reserve charge !ship undo reserve charge ship")
		})
	}
}

func TestARenamedRequestStalls(t *testing.T) {
	for name, c := range map[string]struct {
		kind, before string // of the request; what the deployment adds ahead of it
		codec        wire.Codec
		amount       int
	}{
		"call":             {"call", "", wire.CBOR, 10},
		"after a new step": {"call", "step", wire.CBOR, 10},
		"after a new wait": {"call", "sleep", wire.CBOR, 10},
		"encrypted":        {"call", "", newRotating(), 10},
		"child":            {"child", "", wire.CBOR, 10},
		"another amount":   {"call", "", wire.CBOR, 0},
		"the same child":   {"fixed child", "", wire.CBOR, 10},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				accounts := entity.Stored[int]("account", entity.Codec(c.codec))
				debit := entity.Method(accounts, "debit", func(sum *int, _ entity.Ctx, n int) (int, error) { *sum += n; return *sum, nil })
				client := ok(accounts.In(l.sandbox))
				child, _ := l.child("child", func(w workflow.Ctx, n int) (int, error) { return workflow.Call(w, "debit", debit, "ann", n) })
				order := func(before, name string, amount int) function {
					return func(w workflow.Ctx) (string, error) {
						switch before {
						case "step":
							check(l.do(w, "audit"))
						case "sleep":
							check(workflow.Sleep(w, "delay", time.Minute))
						}
						switch c.kind {
						case "call":
							ok(workflow.Call(w, name, debit, "ann", amount))
						case "child":
							ok(workflow.Child(w, name, child, w.ChildID(name), amount))
						default:
							ok(workflow.Child(w, name, child, "c", amount))
						}
						return "", workflow.Sleep(w, "packing", time.Hour)
					}
				}
				l.start(order("", "debit", 10))
				l.deploy(order(c.before, "charge", c.amount))
				time.Sleep(2 * time.Hour)
				equal(t, ok(debit(t.Context(), client, "ann", 0)), 10)
				contains(t, l.differences(), "{debit passed over}")
				l.skip("")
				equal(t, l.result(), "<nil>")
			})
		})
	}
}

func TestRenumberedCallsStall(t *testing.T) {
	for _, parts := range [][]string{{"nut", "bolt"}, {"bolt", "bolt"}} {
		inLab(t, func(t *testing.T, l *lab) {
			stocks := ok(Stocks.In(l.sandbox))
			order := func(first int) function {
				return func(w workflow.Ctx) (string, error) {
					for i, part := range parts {
						ok(workflow.Call(w, fmt.Sprint("line-", first+i), Reserve, part, 1+i))
					}
					return "", workflow.Sleep(w, "packing", time.Hour)
				}
			}
			l.start(order(0))
			reserved := ok(Reserve(t.Context(), stocks, "bolt", 0))
			l.deploy(order(1))
			time.Sleep(2 * time.Hour)
			equal(t, ok(Reserve(t.Context(), stocks, "bolt", 0)), reserved)
			l.expect(workflow.Stalled, "")
			equal(t, l.differences(), "[{line-0 passed over} {line-1 changed} {packing passed over}]")
		})
	}
}

func TestARenamedCompensationDoesNotRepeatItsCall(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		stocks := ok(Stocks.In(l.sandbox))
		order := func(name string) function {
			return func(w workflow.Ctx) (string, error) {
				w.OnFailure("notify", func(w workflow.Ctx) error { return workflow.Sleep(w, "delay", time.Hour) })
				w.OnFailure("on "+name, func(w workflow.Ctx) error {
					_, err := workflow.Call(w, name, Reserve, "bolt", 1)
					return err
				})
				return "", errDeclined
			}
		}
		l.start(order("return"))
		l.deploy(order("restock"))
		time.Sleep(2 * time.Hour)
		l.expect(workflow.Stalled, "")
		equal(t, ok(Reserve(t.Context(), stocks, "bolt", 0)), 1)
		contains(t, l.differences(), "{on return passed over}")
		l.deploy(order("return"))
		check(l.Retry(t.Context(), "a"))
		time.Sleep(2 * time.Hour)
		l.expect(workflow.Failed, "")
		equal(t, ok(Reserve(t.Context(), stocks, "bolt", 0)), 1)
	})
}

func TestEqualCallsOfOneFunctionDoNotStall(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		stocks := ok(Stocks.In(l.sandbox))
		reserve := func(w workflow.Ctx, name string, hours int) (int, error) {
			check(workflow.Sleep(w, "before "+name, time.Duration(hours)*time.Hour))
			return workflow.Call(w, name, Reserve, "bolt", 1)
		}
		l.start(func(w workflow.Ctx) (string, error) {
			for _, name := range []string{"x", "y"} {
				w.OnFailure("on "+name, func(w workflow.Ctx) error { _, err := reserve(w, name, 1); return err })
			}
			ok(workflow.Each(w, "items", []int{3, 2, 1}, 3, func(w workflow.Ctx, hours int) (int, error) { return reserve(w, "one", hours) }))
			return "", errDeclined
		})
		time.Sleep(6 * time.Hour)
		l.expect(workflow.Failed, "")
		equal(t, ok(Reserve(t.Context(), stocks, "bolt", 0)), 5)
	})
}

func TestACancellationDoesNotSkipAStepWhoseResultCannotBeEncoded(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		order := func(rate float64) function {
			return func(w workflow.Ctx) (string, error) {
				_, err := workflow.Step(w, "charge", func(context.Context) (float64, error) { return rate, nil })
				if err != nil {
					return "", err
				}
				l.undo(w, "refund")
				return "", workflow.Sleep(w, "packing", time.Hour)
			}
		}
		l.start(order(math.NaN()), workflow.Codec(wire.JSON))
		check(l.Cancel(t.Context(), "a"))
		l.expect(workflow.Stalled, "")
		l.deploy(order(1), workflow.Codec(wire.JSON))
		equal(t, l.Retry(t.Context(), "a"), nil)
		l.expect(workflow.Cancelled, "refund")
	})
}

func TestTheErrorOfARunThatHasEndedIsFinal(t *testing.T) {
	for _, cause := range []error{context.DeadlineExceeded, entity.ErrTemporary, entity.ErrNotJoined, errors.New("no answer"), errDeclined} {
		inLab(t, func(t *testing.T, l *lab) {
			child, children := l.child("child", func(w workflow.Ctx, _ int) (int, error) {
				return workflow.Step(w, "charge", func(context.Context) (int, error) { return 0, cause }, entity.Attempts(1))
			})
			l.start(func(w workflow.Ctx) (string, error) {
				_, err := workflow.Child(w, "order", child, "c", 0)
				return entity.OutcomeOf(err).String(), nil
			})
			equal(t, l.result(), "rejected<nil>")
			buyers := entity.Stored[string]("buyer")
			ended := entity.Method(buyers, "ended", func(s *string, _ entity.Ctx, r entity.Result[int]) (int, error) {
				*s = entity.OutcomeOf(r.Err).String()
				return 0, nil
			})
			buy := entity.Method(buyers, "buy", func(_ *string, c entity.Ctx, _ int) (entity.TaskID, error) {
				return workflow.Request(c, child, "r", 0, ended)
			})
			seen := entity.View(buyers, "seen", func(s *string, _ int) (string, error) { return *s, nil })
			client := ok(buyers.In(l.sandbox))
			ok(buy(t.Context(), client, "ann", 0))
			time.Sleep(time.Minute)
			equal(t, ok(seen(t.Context(), client, "ann", 0)), "rejected")
			_, err := children.Result(t.Context(), "c")
			for _, wrapped := range []error{err, fmt.Errorf("order: %w", err), errors.Join(err, errDeclined)} {
				equal(t, entity.OutcomeOf(wrapped), entity.Rejected)
			}
			equal(t, errors.Is(err, context.DeadlineExceeded), errors.Is(cause, context.DeadlineExceeded))
			equal(t, entity.OutcomeOf(errors.Join(err, context.DeadlineExceeded)), entity.Unknown)
		})
	}
}

func TestAPreviewOmitsTheWorkOfCompensations(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		stocks := ok(Stocks.In(l.sandbox))
		child, _ := l.child("child", func(w workflow.Ctx, seconds int) (int, error) {
			return 0, cmp.Or(l.do(w, "mail"), workflow.Sleep(w, "wait", time.Duration(seconds)*time.Second))
		})
		l.start(func(w workflow.Ctx) (string, error) {
			w.OnFailure("undo", func(w workflow.Ctx) error {
				check(l.do(w, "1 step"))
				ok(workflow.Call(w, "2 call", Reserve, "bolt", 1))
				check(workflow.Detach(w, "3 detach", child, w.ChildID("3 detach"), 0))
				ok(workflow.Child(w, "4 child", child, "quick", 1))
				_, err := workflow.Child(w, "5 running child", child, "slow", 3600)
				return err
			})
			return "", cmp.Or(l.do(w, "0 charge"), error(errDeclined))
		})
		time.Sleep(2 * time.Hour)
		equal(t, l.preview(workflow.FromBeginning()), "[{0 charge }]")
		l.refusesRestart("of a compensation", workflow.From("4 child"))
		l.refusesRestart(`would keep step "0 charge"`)

		ok(l.Restart(t.Context(), "a", workflow.FromBeginning()))
		time.Sleep(2 * time.Hour)
		l.expect(workflow.Failed, "0 charge 1 step mail mail mail 0 charge 1 step mail mail mail")
		equal(t, ok(Reserve(t.Context(), stocks, "bolt", 0)), 2)
	})
}
