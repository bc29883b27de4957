//go:build full || acceptance

package workflow_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/workflow"
)

// cancellingAFee fails after two steps. The undo of the second computes a fee, and that of the first waits for a
// day before it refunds the rest.
func (l *lab) cancellingAFee(fee func(workflow.Ctx) (int, error)) function {
	return func(w workflow.Ctx) (string, error) {
		kept := 0
		w.Undo("charge", inOrder(sleepsADay, func(w workflow.Ctx) error {
			return writing(w, "refund", func(context.Context) error {
				l.mu.Lock()
				defer l.mu.Unlock()
				l.effects = append(l.effects, fmt.Sprint("refund ", 100-kept))
				return nil
			})
		}))
		check(l.do(w, "charge"))
		w.Undo("book", func(w workflow.Ctx) (err error) {
			kept, err = fee(w)
			return err
		})
		return "", inOrder(l.doing("book"), declines)(w)
	}
}

func (l *lab) fee(name string) func(workflow.Ctx) (int, error) {
	return func(w workflow.Ctx) (int, error) {
		check(l.do(w, name))
		return workflow.Step(w, "fee", func(context.Context) (int, error) { return 30, nil })
	}
}

func TestAnUndoReadsTheVariableOfOneThatHasEnded(t *testing.T) {
	for name, shape := range map[string]func(fee func(workflow.Ctx) (int, error)) func(workflow.Ctx) (int, error){
		"in sequence": func(fee func(workflow.Ctx) (int, error)) func(workflow.Ctx) (int, error) { return fee },
		"in a race": func(fee func(workflow.Ctx) (int, error)) func(workflow.Ctx) (int, error) {
			return func(w workflow.Ctx) (int, error) {
				sleepIn(w, "left behind", time.Hour)
				work := workflow.Go(w, fee)
				workflow.Race(w, "race", work, sleepIn(w, "timeout", time.Hour))
				return work.Get(w)
			}
		},
		"in Each": func(fee func(workflow.Ctx) (int, error)) func(workflow.Ctx) (int, error) {
			return func(w workflow.Ctx) (int, error) {
				fees, err := workflow.Each(w, "each", []int{0}, 2, func(w workflow.Ctx, _ int) (int, error) { return fee(w) })
				return fees[0], err
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				l.start(l.cancellingAFee(shape(l.fee("cancel"))))
				l.sandbox.Restart()
				time.Sleep(24 * time.Hour)
				l.expect(workflow.Failed, "charge book cancel refund 70")
				check(l.Check(t.Context(), "a"))
			})
		})
	}
}

func TestAnUndoThatHasEndedMayChangeAndHasNoFurtherEffect(t *testing.T) {
	for name, changed := range map[string]func(*lab) func(workflow.Ctx) (int, error){
		"a renamed step": func(l *lab) func(workflow.Ctx) (int, error) { return l.fee("other") },
		"no step": func(*lab) func(workflow.Ctx) (int, error) {
			return func(workflow.Ctx) (int, error) { return 0, errDeclined }
		},
		"another kind": func(*lab) func(workflow.Ctx) (int, error) {
			return func(w workflow.Ctx) (int, error) { return 0, workflow.Sleep(w, "cancel", time.Hour) }
		},
		"another type": func(*lab) func(workflow.Ctx) (int, error) {
			return func(w workflow.Ctx) (int, error) {
				text, err := workflow.Step(w, "fee", func(context.Context) (string, error) { return "", nil })
				return len(text), err
			}
		},
		"the name of a later step": func(l *lab) func(workflow.Ctx) (int, error) {
			return func(w workflow.Ctx) (int, error) { return 0, sleepsADay(w) }
		},
		"a loop over branches": func(l *lab) func(workflow.Ctx) (int, error) {
			return func(w workflow.Ctx) (int, error) {
				for i := 0; ; i++ {
					if fee, err := workflow.Go(w, l.fee(fmt.Sprint("try ", i))).Get(w); err == nil {
						return fee, nil
					}
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				l.start(l.cancellingAFee(l.fee("cancel")))
				l.deploy(l.cancellingAFee(changed(l)))
				problem := l.Check(t.Context(), "a")
				time.Sleep(24 * time.Hour)
				if name == "no step" { // the replay gets to its end
					check(problem)
				} else {
					contains(t, problem, "cannot be replayed")
					contains(t, l.expect(workflow.Stalled, "charge book cancel").Error, "accept the difference with Skip")
					equal(t, l.differences(), "[{troupe.undo book not replayed}]")
					l.skip("charge book cancel")
				}
				l.expect(workflow.Failed, "charge book cancel refund 100")
			})
		})
	}
}

func TestACheckOfAnEndedRunSeesInsideItsCompensations(t *testing.T) {
	for kind, register := range map[string]func(workflow.Ctx, body){
		"Undo":    func(w workflow.Ctx, f body) { w.Undo("lock", f) },
		"Finally": func(w workflow.Ctx, f body) { w.Finally("tidy", f) },
	} {
		for steps, want := range map[string]string{"unlock log": "<nil>", "free log": `step "free"`, "audit unlock log": `step "audit"`, "unlock log audit": `step "audit"`, "log": `["unlock"]`} {
			t.Run(kind+" "+steps, func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					version := func(steps string) function {
						return func(w workflow.Ctx) (string, error) {
							var all []body
							for name := range strings.FieldsSeq(steps) {
								all = append(all, l.doing(name))
							}
							register(w, inOrder(all...))
							return "", inOrder(l.doing("lock"), declines)(w)
						}
					}
					l.start(version("unlock log"))
					l.deploy(version(steps))
					contains(t, l.Check(t.Context(), "a"), want)
					l.expect(workflow.Failed, "lock unlock log")
				})
			})
		}
	}
}

// The added compensation runs first, so it ends between the steps of the undo that was under way.
func TestAnUndoKeepsItsVariableIfACompensationIsAddedWhileItRuns(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		stored := l.cancellingAFee(func(w workflow.Ctx) (int, error) {
			return 30, inOrder(l.doing("cancel"), addedWaits["sleep"])(w)
		})
		l.start(stored)
		l.deploy(func(w workflow.Ctx) (string, error) {
			result, err := stored(w)
			w.OnFailure("apologize", l.doing("mail"))
			return result, err
		})
		time.Sleep(48 * time.Hour)
		l.skip("charge book cancel")
		time.Sleep(25 * time.Hour)
		l.expect(workflow.Failed, "charge book cancel mail refund 70")
	})
}

func TestARetryRefundsTheRightAmountOnceAnEndedUndoHasItsStepsAgain(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		version := func(stepOf map[string]string) function {
			return func(w workflow.Ctx) (string, error) {
				fees := 0
				w.Undo("charge", func(w workflow.Ctx) error { return l.do(w, fmt.Sprint("refund ", 100-fees)) })
				check(l.do(w, "charge"))
				for _, guest := range []string{"ann", "bob"} {
					w.Undo(guest, func(w workflow.Ctx) error {
						fee, err := workflow.Step(w, stepOf[guest], func(context.Context) (int, error) { return 10, nil })
						fees += fee
						return err
					})
					check(l.do(w, guest))
				}
				return "", errDeclined
			}
		}
		l.start(version(map[string]string{"ann": "cancel", "bob": "cancel"}))
		l.deploy(version(map[string]string{"ann": "cancel ann", "bob": "cancel bob"}))
		check(l.Retry(t.Context(), "a"))
		contains(t, l.expect(workflow.Stalled, "charge ann bob").Error, `compensation "troupe.undo bob" has ended and cannot be replayed`)
		l.deploy(version(map[string]string{"ann": "cancel ann", "bob": "cancel"}))
		check(l.Retry(t.Context(), "a"))
		l.expect(workflow.Failed, "charge ann bob refund 80")
	})
}
