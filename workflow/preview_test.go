//go:build full || acceptance

package workflow_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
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

func TestAPreviewNamesTheStepsThatTheCodeHasPassedOver(t *testing.T) {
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
		equal(t, l.preview(), "[{debit passed over}]")
		equal(t, l.preview(workflow.From("debit")), "[{debit }]")
	})
}

func TestARestartAcceptsOnlyTheReportedDivergence(t *testing.T) {
	for _, options := range [][]workflow.Option{nil, {strict}} {
		inLab(t, func(t *testing.T, l *lab) {
			stocks := ok(Stocks.In(l.sandbox))
			order := func(first, second string) function {
				return func(w workflow.Ctx) (string, error) {
					ok(workflow.Call(w, first, Reserve, "bolt", 1))
					ok(workflow.Call(w, second, Reserve, "nut", 1))
					return "", workflow.Sleep(w, "packing", time.Hour)
				}
			}
			l.start(order("bolt", "nut"), options...)
			l.deploy(order("bolt", "take nut"), options...)
			check(l.Wake(t.Context(), "a"))
			l.expect(workflow.Stalled, "")
			equal(t, l.preview(), "[{nut passed over}]")

			l.deploy(order("take bolt", "take nut"), options...)
			ok(l.Restart(t.Context(), "a"))
			time.Sleep(time.Minute)
			equal(t, ok(Reserve(t.Context(), stocks, "bolt", 0)), 1)
			l.expect(workflow.Stalled, "")
			matches(t, l.preview(), "{bolt passed over}")
			ok(l.Restart(t.Context(), "a"))
			equal(t, l.result(), "<nil>")
		})
	}
}

func TestOneRestartAcceptsAllChangedRequests(t *testing.T) {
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
		l.start(order(1, "nut", "old"), strict)
		l.deploy(order(2, "screw", "new"), strict)
		check(l.Wake(t.Context(), "a"))
		l.expect(workflow.Stalled, "old")
		ok(l.Restart(t.Context(), "a"))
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

func TestRestartNeitherChoosesNorAdvisesKeepingAnUndoneStep(t *testing.T) {
	for _, late := range []bool{false, true} {
		inLab(t, func(t *testing.T, l *lab) {
			broken := set()
			l.start(func(w workflow.Ctx) (string, error) { return "", undoneTogether(l, w, broken, late) })
			broken.Store(false)
			_, err := l.Restart(t.Context(), "a", workflow.DryRun())
			contains(t, err, `restart from "reserve" only if the steps ["reserve" "charge"]`)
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

func TestARenamedRequestStallsByDefault(t *testing.T) {
	for name, c := range map[string]struct {
		kind, before string // of the request; what the deployment adds ahead of it
		codec        wire.Codec
		amount       int
		stalls       bool
	}{
		"call":             {"call", "", wire.CBOR, 10, true},
		"after a new step": {"call", "step", wire.CBOR, 10, true},
		"after a new wait": {"call", "sleep", wire.CBOR, 10, true},
		"encrypted":        {"call", "", newRotating(), 10, true},
		"child":            {"child", "", wire.CBOR, 10, true},
		"another amount":   {"call", "", wire.CBOR, 0, false},
		"the same child":   {"fixed child", "", wire.CBOR, 10, false},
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
				stalled := ok(l.Status(t.Context(), "a")).Status == workflow.Stalled
				equal(t, stalled, c.stalls)
				if stalled {
					equal(t, l.preview(), "[{debit passed over}]")
					ok(l.Restart(t.Context(), "a"))
					equal(t, l.result(), "<nil>")
				}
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
			equal(t, l.preview(), "[{line-0 passed over} {line-1 passed over}]")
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
		contains := strings.Contains(l.preview(workflow.From("delay")), "{return passed over}")
		equal(t, contains, true)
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

func TestAPreviewNamesABegunStepThatTheRestartGoesBackFrom(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(func(w workflow.Ctx) (string, error) {
			check(l.do(w, "charge"))
			return workflow.Step(w, "ship", func(context.Context) (string, error) { return "", entity.ErrTemporary }, entity.Backoff(time.Hour, time.Hour))
		})
		time.Sleep(time.Second)
		equal(t, l.preview(workflow.From("charge")), "[{charge } {ship unfinished}]")
		equal(t, l.preview(workflow.From("ship")), "[]")
	})
}

func TestAPreviewNamesAStepInItsFirstAttempt(t *testing.T) {
	order := func(l *lab, w workflow.Ctx) (string, error) {
		check(cmp.Or(l.do(w, "reserve"), workflow.Sleep(w, "pause", time.Minute)))
		return workflow.Step(w, "charge", func(context.Context) (string, error) {
			time.Sleep(20 * time.Second)
			return "", nil
		})
	}
	inLab(t, func(t *testing.T, l *lab) {
		defer time.Sleep(time.Hour)
		l.start(func(w workflow.Ctx) (string, error) { return order(l, w) })
		time.Sleep(2 * time.Second)
		equal(t, l.preview(workflow.From("reserve")), "[{reserve } {charge unfinished}]")
		equal(t, l.preview(workflow.FromBeginning()), "[{reserve } {charge unfinished}]")
		equal(t, l.preview(), "[]")
		equal(t, len(ok(l.Restart(t.Context(), "a", workflow.From("reserve")))), 2)
		time.Sleep(500 * time.Millisecond) // the run is not back at the charge yet
		equal(t, l.preview(workflow.From("reserve")), "[{reserve } {charge unfinished}]")
	})
	inLab(t, func(t *testing.T, l *lab) {
		defer time.Sleep(time.Minute)
		child, _ := l.child("child", func(w workflow.Ctx, _ int) (int, error) {
			_, err := order(l, w)
			return 0, err
		})
		l.start(func(w workflow.Ctx) (string, error) {
			_, err := workflow.Child(w, "order", child, "c", 0)
			return "", err
		})
		time.Sleep(2 * time.Second)
		check(l.Terminate(t.Context(), "a", "a test"))
		time.Sleep(time.Second)
		equal(t, l.preview(workflow.FromBeginning()), "[{order } {order/charge unfinished}]")
	})
}

func TestAPreviewNamesACallThatIsUnderWay(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		accounts := entity.Stored[int]("account")
		debit := entity.Method(accounts, "debit", func(*int, entity.Ctx, int) (int, error) { return 0, entity.ErrTemporary })
		ok(accounts.In(l.sandbox))
		l.start(func(w workflow.Ctx) (string, error) {
			check(l.do(w, "reserve"))
			_, err := workflow.Call(w, "charge", debit, "ann", 1)
			return "", err
		})
		equal(t, l.preview(workflow.From("reserve")), "[{reserve } {charge unfinished}]")
	})
}

func TestAnEqualCallCanBeAddedAheadOfAStoredOne(t *testing.T) {
	for names, want := range map[string]string{
		"dues rent": "succeeded 8", "dues fine rent": "succeeded 12", "dues tax step sleep rent": "succeeded 11",
		"dues": "stalled 4", "dues tax step sleep": "stalled 4", "dues poll": "stalled 4",
	} {
		inLab(t, func(t *testing.T, l *lab) {
			stocks := ok(Stocks.In(l.sandbox))
			bill := func(names string) function {
				return func(w workflow.Ctx) (string, error) {
					for name := range strings.FieldsSeq(names) {
						switch name {
						case "step":
							check(l.do(w, name))
						case "sleep":
							check(workflow.Sleep(w, name, time.Minute))
						case "poll":
							for i, done := 0, false; !done; i++ {
								done, _ = workflow.Step(w, fmt.Sprint(name, i), func(context.Context) (bool, error) { return true, nil })
							}
						default:
							ok(workflow.Call(w, name, Reserve, "bolt", len(name)))
						}
					}
					return "", workflow.Sleep(w, "wait", time.Hour)
				}
			}
			l.start(bill("rent"))
			l.deploy(bill(names))
			time.Sleep(2 * time.Hour)
			equal(t, fmt.Sprint(names, ": ", ok(l.Status(t.Context(), "a")).Status, " ", ok(Reserve(t.Context(), stocks, "bolt", 0))), names+": "+want)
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
		equal(t, l.preview(workflow.FromBeginning()), "[{0 charge }]")
		equal(t, l.preview(workflow.From("4 child")), "[{4 child } {5 running child }]")
		_, err := l.Restart(t.Context(), "a")
		contains(t, err, `only if the steps ["0 charge"] were undone`)

		ok(l.Restart(t.Context(), "a", workflow.FromBeginning()))
		time.Sleep(2 * time.Hour)
		l.expect(workflow.Failed, "0 charge 1 step mail mail mail 0 charge 1 step mail mail mail")
		equal(t, ok(Reserve(t.Context(), stocks, "bolt", 0)), 2)
	})
}

func TestAPreviewNamesTheUnfinishedWorkOfACompensation(t *testing.T) {
	for _, kind := range []string{"call", "retried step", "first attempt"} {
		t.Run(kind, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				accounts := entity.Stored[int]("account")
				credit := entity.Method(accounts, "credit", func(*int, entity.Ctx, int) (int, error) { return 0, entity.ErrTemporary })
				ok(accounts.In(l.sandbox))
				l.start(func(w workflow.Ctx) (string, error) {
					w.OnFailure("undo", func(w workflow.Ctx) (err error) {
						switch kind {
						case "call":
							_, err = workflow.Call(w, "refund", credit, "ann", 1)
						case "retried step":
							_, err = workflow.Step(w, "refund", func(context.Context) (int, error) { return 0, entity.ErrTemporary }, entity.Backoff(time.Hour, time.Hour))
						default:
							err = pause(w, "refund", 20*time.Second)
						}
						return err
					})
					return "", cmp.Or(workflow.Sleep(w, "pause", time.Minute), error(errDeclined))
				})
				time.Sleep(2 * time.Second)
				equal(t, l.preview(workflow.FromBeginning()), "[{refund unfinished}]")
				equal(t, l.preview(), "[{refund unfinished}]")
			})
		})
	}
}
