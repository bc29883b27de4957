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

	"github.com/troupe-go/troupe/workflow"
)

// slowUndo registers a compensation that waits for an hour before its step.
func (l *lab) slowUndo(w workflow.Ctx, name string) {
	w.OnFailure("on "+name, func(w workflow.Ctx) error {
		return cmp.Or(workflow.Sleep(w, "delay", time.Hour), l.do(w, name))
	})
}

// returning fails at once. Its first compensation makes a call, and its second waits.
func returning(l *lab, compensation, call string) function {
	return func(w workflow.Ctx) (string, error) {
		l.slowUndo(w, "notify")
		w.OnFailure(compensation, func(w workflow.Ctx) error {
			_, err := workflow.Call(w, call, Reserve, "bolt", 1)
			return err
		})
		return "", errDeclined
	}
}

// refunding registers two compensations ahead of its charge, and fails after that.
func refunding(l *lab, refund string) function {
	return func(w workflow.Ctx) (string, error) {
		l.slowUndo(w, "notify")
		l.undo(w, refund)
		return "", cmp.Or(l.do(w, "charge"), error(errDeclined))
	}
}

func TestARestartGoesOnAfterAFinishedCompensationWasRenamed(t *testing.T) {
	for _, c := range []struct {
		compensation, call, from, preview string
		calls                             int
	}{
		{"on restock", "restock", "", "[]", 2},
		{"on restock", "restock", "return", "[{return }]", 2},
		{"on restock", "restock", "on return", "[{return passed over}]", 2},
		{"on restock", "restock", "delay", "[{return passed over}]", 2},
		{"on restock", "return", "", "[]", 2},
		{"on restock", "return", "delay", "[]", 1},
		{"on return", "restock", "", "[]", 2},
		{"on return", "restock", "delay", "[]", 1},
	} {
		for _, options := range [][]workflow.Option{nil, {strict}} {
			t.Run(fmt.Sprintf("%s,%s,from %s,strict %t", c.compensation, c.call, c.from, options != nil), func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					stocks := ok(Stocks.In(l.sandbox))
					l.start(returning(l, "on return", "return"), options...)
					l.deploy(returning(l, c.compensation, c.call), options...)
					check(l.Wake(t.Context(), "a"))
					time.Sleep(time.Minute)
					equal(t, ok(Reserve(t.Context(), stocks, "bolt", 0)), 1)

					equal(t, l.preview(workflow.From(c.from)), c.preview)
					ok(l.Restart(t.Context(), "a", workflow.From(c.from)))
					time.Sleep(2 * time.Hour)
					l.expect(workflow.Failed, "notify")
					equal(t, ok(Reserve(t.Context(), stocks, "bolt", 0)), c.calls)
				})
			})
		}
	}
}

func TestAFinishedRunRestartsAfterItsCompensationWasRenamed(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(refunding(l, "refund"))
		time.Sleep(time.Hour)
		l.deploy(refunding(l, "repay"))
		equal(t, l.preview(workflow.From("charge")), "[{charge }]")
		ok(l.Restart(t.Context(), "a", workflow.From("charge")))
		l.expect(workflow.Waiting, "charge refund notify charge repay")

		ok(l.Restart(t.Context(), "a", workflow.From("charge"))) // the old name is still not needed
		time.Sleep(time.Hour)
		l.expect(workflow.Failed, "charge refund notify charge repay charge repay notify")
	})
	inLab(t, func(t *testing.T, l *lab) {
		locking := func(unlock string) function {
			return func(w workflow.Ctx) (string, error) {
				w.Finally("on "+unlock, func(w workflow.Ctx) error { return l.do(w, unlock) })
				return "", l.do(w, "lock")
			}
		}
		l.start(locking("unlock"))
		l.deploy(locking("release"))
		equal(t, l.preview(workflow.From("lock")), "[{lock }]")
		ok(l.Restart(t.Context(), "a", workflow.From("lock")))
		l.expect(workflow.Succeeded, "lock unlock lock release")
	})
}

func TestAPreviewNamesTheStepOfARenamedCompensation(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(refunding(l, "refund"), strict)
		l.deploy(refunding(l, "repay"), strict)
		check(l.Wake(t.Context(), "a"))
		l.expect(workflow.Stalled, "charge refund")
		equal(t, l.preview(workflow.From("delay")), "[{refund passed over}]")
		ok(l.Restart(t.Context(), "a", workflow.From("delay")))
		time.Sleep(time.Hour)
		l.expect(workflow.Failed, "charge refund repay notify")
	})
}

func TestARestartSkipsNoCompensationThatIsStillOwed(t *testing.T) {
	t.Run("it has not finished", func(t *testing.T) {
		inLab(t, func(t *testing.T, l *lab) {
			l.start(refunding(l, "refund"))
			l.deploy(func(w workflow.Ctx) (string, error) {
				l.undo(w, "repay")
				return "", cmp.Or(l.do(w, "charge"), error(errDeclined))
			})
			ok(l.Restart(t.Context(), "a", workflow.From("charge")))
			contains(t, l.expect(workflow.Stalled, "charge refund charge").Error, `"on notify" is no longer registered`)

			l.deploy(refunding(l, "repay"))
			check(l.Retry(t.Context(), "a"))
			time.Sleep(time.Hour)
			l.expect(workflow.Failed, "charge refund charge repay notify")
		})
	})
	t.Run("the restarted run has registered it again", func(t *testing.T) {
		inLab(t, func(t *testing.T, l *lab) {
			broken := set()
			order := func(refund string) function {
				return func(w workflow.Ctx) (string, error) {
					l.undo(w, refund)
					if err := l.try(w, "charge", broken); err != nil {
						return "", err
					}
					return "", workflow.Sleep(w, "packing", time.Hour)
				}
			}
			l.start(order("refund"))
			broken.Store(false)
			ok(l.Restart(t.Context(), "a"))
			l.expect(workflow.Waiting, "!charge refund charge")

			l.deploy(order("repay"))
			check(l.Cancel(t.Context(), "a"))
			contains(t, l.expect(workflow.Stalled, "!charge refund charge").Error, `"on refund" is no longer registered`)
		})
	})
}

// A replay runs the branches in another order, so a repeated compensation must keep its stored registration.
func TestRepeatedCompensationsKeepTheirOrder(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(func(w workflow.Ctx) (string, error) {
			ok(workflow.Each(w, "items", []int{2, 1}, 2, func(w workflow.Ctx, seconds int) (int, error) {
				check(workflow.Sleep(w, "wait", time.Duration(seconds)*time.Second))
				l.undo(w, fmt.Sprint("undo", seconds))
				return 0, nil
			}))
			return "", errDeclined
		})
		ok(l.Restart(t.Context(), "a"))
		l.expect(workflow.Failed, "undo2 undo1 undo2 undo1")
	})
}

func TestARenamedCompensationDoesNotHideTheNextFromARestart(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		order := func(refund string) function {
			return func(w workflow.Ctx) (string, error) {
				check(l.do(w, "reserve"))
				l.slowUndo(w, "release")
				check(cmp.Or(workflow.Sleep(w, "pause", time.Second), l.do(w, "charge")))
				l.undo(w, refund)
				return "", errDeclined
			}
		}
		l.start(order("refund"))
		l.deploy(order("repay"))
		ok(l.Restart(t.Context(), "a", workflow.From("refund")))
		l.expect(workflow.Waiting, "reserve charge refund repay")
		_, err := l.Restart(t.Context(), "a", workflow.From("charge"))
		contains(t, err, `compensation "on release" has run`)
	})
}

// A run that goes on failing must get back to the compensation that the operator wants repeated.
func TestARepeatedCompensationIsReachedBehindAnAddedStep(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		order := func(steps ...string) function {
			return func(w workflow.Ctx) (string, error) {
				for _, name := range steps {
					if err := l.do(w, name); err != nil {
						return "", err
					}
				}
				l.undo(w, "refund")
				return "", errDeclined
			}
		}
		l.start(order("charge"))
		l.deploy(order("audit", "charge"))
		ok(l.Restart(t.Context(), "a", workflow.From("refund")))
		l.expect(workflow.Failed, "charge refund audit refund")
	})
}

func TestAReplayDoesNotMissAFinishedCompensationThatWasRenamed(t *testing.T) {
	order := func(l *lab, refund string, broken *atomic.Bool) function {
		return func(w workflow.Ctx) (string, error) {
			l.undo(w, refund)
			if err := l.try(w, "charge", broken); err != nil {
				return "", err
			}
			return "", workflow.Sleep(w, "packing", time.Hour)
		}
	}
	var exported []byte
	inLab(t, func(t *testing.T, l *lab) {
		l.start(order(l, "refund", set()))
		l.deploy(order(l, "repay", new(atomic.Bool)))
		ok(l.Restart(t.Context(), "a"))
		l.expect(workflow.Waiting, "!charge refund charge")
		exported = ok(l.Export(t.Context(), "a"))
	})
	inLab(t, func(t *testing.T, l *lab) {
		time.Sleep(time.Second)
		l.deploy(order(l, "repay", new(atomic.Bool)))
		_, err := l.Replay(t.Context(), "a", exported)
		equal(t, err, nil)
	})
}

func TestFinishedCompensationsOfAnyBranchMayBeRenamedOrRemoved(t *testing.T) {
	for _, shape := range []string{"each", "branches", "child"} {
		for _, later := range []string{"repay", ""} {
			for name, from := range map[string]string{"first step": "reserve", "beginning": ""} {
				t.Run(fmt.Sprintf("%s,now %q,from the %s", shape, later, name), func(t *testing.T) {
					inLab(t, func(t *testing.T, l *lab) {
						var undo atomic.Value
						item := func(w workflow.Ctx, prefix string) (int, error) {
							if name := undo.Load().(string); name != "" {
								w.OnFailure(prefix+name, func(w workflow.Ctx) error {
									return writing(w, prefix+"do "+name, func(context.Context) error { return nil })
								})
							}
							return 0, cmp.Or(pause(w, prefix+"charge", time.Second), error(errDeclined))
						}
						child, _ := l.child("child", func(w workflow.Ctx, _ int) (int, error) { return item(w, "") }, strict)
						order := func(w workflow.Ctx) (_ string, err error) {
							check(l.do(w, "reserve"))
							switch shape {
							case "each":
								_, err = workflow.Each(w, "items", []string{"", ""}, 2, item)
							case "branches":
								other := workflow.Go(w, func(w workflow.Ctx) (int, error) { return item(w, "a ") })
								_, _ = item(w, "b ")
								_, err = other.Get(w)
							default:
								_, err = workflow.Child(w, "order", child, "c", 0)
							}
							return "", err
						}
						option := workflow.From(from)
						if from == "" {
							option = workflow.FromBeginning()
						}
						undo.Store("refund")
						l.start(order, strict)
						effects := "reserve"
						for _, name := range []string{later, later, "refund"} {
							undo.Store(name)
							l.deploy(order, strict)
							ok(l.Restart(t.Context(), "a", option))
							effects += " reserve"
							l.expect(workflow.Failed, effects)
						}
					})
				})
			}
		}
	}
}

// Without a step to name, a restart keeps the registrations, and a child is restarted by its parent.
func TestADefaultRestartNeedsNoFinishedCompensationOfAnItemOrAChild(t *testing.T) {
	for shape, first := range map[string]string{"each": "!charge !charge refund refund", "child": "!charge refund"} {
		for _, later := range []string{"repay", ""} {
			t.Run(fmt.Sprintf("%s,now %q", shape, later), func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					var undo atomic.Value
					item := func(w workflow.Ctx, _ int) (int, error) {
						if name := undo.Load().(string); name != "" {
							l.undo(w, name)
						}
						return 0, l.try(w, "charge", set())
					}
					child, _ := l.child("child", item, strict)
					order := func(w workflow.Ctx) (_ string, err error) {
						if shape == "each" {
							_, err = workflow.Each(w, "items", []int{0, 1}, 1, item)
						} else {
							_, err = workflow.Child(w, "order", child, "c", 0)
						}
						return "", err
					}
					undo.Store("refund")
					l.start(order, strict)
					effects := first
					for _, name := range []string{later, later, "refund"} {
						undo.Store(name)
						l.deploy(order, strict)
						ok(l.Restart(t.Context(), "a"))
						effects += " " + strings.TrimSpace(strings.ReplaceAll(first, "refund", name))
						l.expect(workflow.Failed, effects)
					}
				})
			})
		}
	}
}
