//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/workflow"
)

func withoutCancel(f body) body {
	return func(w workflow.Ctx) error {
		_, err := workflow.WithoutCancel(w, asFunction(f))
		return err
	}
}

func TestWithoutCancelFinishesItsBodyAndReturnsItsValue(t *testing.T) {
	for _, how := range []string{"cancel", "deadline"} {
		for _, follows := range []bool{false, true} {
			t.Run(fmt.Sprint(how, ", a step follows: ", follows), func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					var options []workflow.Option
					if how == "deadline" {
						options = append(options, workflow.Deadline(time.Hour))
					}
					meter := l.childOf("meter", inOrder(sleepsADay, l.doing("read")))
					l.start(func(w workflow.Ctx) (string, error) {
						invoice, err := workflow.WithoutCancel(w, func(w workflow.Ctx) (string, error) {
							return "invoice", inOrder(l.doing("deliver"), meter, waitsForPing, l.doing("bill"))(w)
						})
						if follows {
							return "", l.do(w, "advertise")
						}
						return invoice, err
					}, options...)
					if how == "cancel" {
						check(l.Cancel(t.Context(), "a"))
					}
					l.sandbox.Restart()
					time.Sleep(25 * time.Hour)
					equal(t, l.expect(workflow.Waiting, "deliver read").Cancelling, true)
					l.signal(0)
					result, err := l.Result(t.Context(), "a")
					equal(t, fmt.Sprint(l.executed()), "[deliver read bill]")
					if follows {
						is(t, err, workflow.ErrCancelled)
					} else {
						equal(t, fmt.Sprint(result, err), "invoice<nil>")
					}
				})
			})
		}
	}
}

func TestWithoutCancelBeginsAfterACancellation(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(func(w workflow.Ctx) (string, error) {
			stopped := sleepsADay(w)
			return "", errors.Join(stopped, withoutCancel(l.doing("bill"))(w))
		})
		check(l.Cancel(t.Context(), "a"))
		l.expect(workflow.Cancelled, "bill")
		l.refusesRestart(`would repeat step "bill"`)
	})
}

func TestWithoutCancelOutlastsALostRaceButNotItsOwnEnd(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(func(w workflow.Ctx) (string, error) {
			leavesABranch := func(w workflow.Ctx) error { waitIn(w, ping, "left behind"); return nil }
			work := workflow.Go(w, asFunction(inOrder(withoutCancel(inOrder(leavesABranch, sleepsADay, l.doing("bill"))), l.doing("advertise"))))
			return fmt.Sprint(workflow.Race(w, "race", work, sleepIn(w, "timeout", time.Second))), nil
		})
		l.expect(workflow.Waiting, "")
		time.Sleep(24 * time.Hour)
		l.expect(workflow.Succeeded, "bill")
	})
}

func TestARestartGoesOnAfterAWithoutCancelThatHasEnded(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(asFunction(inOrder(withoutCancel(inOrder(l.doing("deliver"), sleepsADay, l.doing("bill"))), l.doing("advertise"))))
		check(l.Cancel(t.Context(), "a"))
		time.Sleep(24 * time.Hour)
		l.expect(workflow.Cancelled, "deliver bill")
		ok(l.Restart(t.Context(), "a"))
		l.expect(workflow.Succeeded, "deliver bill advertise")
	})
}

func TestACancellationDoesNotEndADivergedRunInsideWithoutCancel(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		session := withoutCancel(inOrder(l.doing("deliver"), sleepsADay, l.doing("bill")))
		l.start(asFunction(inOrder(l.doing("greet"), session)))
		l.deploy(asFunction(session))
		check(l.Cancel(t.Context(), "a"))
		l.skip("greet deliver")
		time.Sleep(24 * time.Hour)
		l.expect(workflow.Succeeded, "greet deliver bill")
	})
}

func TestASkipGetsACancelledRunBackIntoWithoutCancel(t *testing.T) {
	for _, change := range []string{"added before a wait", "added before a child", "renamed wait"} {
		t.Run(change, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				version := func(delivery body) body {
					return inOrder(withoutCancel(inOrder(l.doing("deliver"), delivery, l.doing("bill"))), l.doing("advertise"))
				}
				stored := version(sleepsADay)
				if change == "added before a child" {
					stored = version(l.childOf("meter", sleepsADay))
				}
				changed, want := inOrder(l.doing("greet"), l.doing("audit"), stored), "deliver greet audit bill"
				if change == "renamed wait" {
					changed, want = version(addedWaits["sleep"]), "deliver bill"
				}
				l.start(asFunction(stored))
				l.deploy(asFunction(changed))
				time.Sleep(25 * time.Hour)
				check(l.Cancel(t.Context(), "a"))
				l.skip("deliver")
				time.Sleep(49 * time.Hour)
				l.expect(workflow.Cancelled, want)
			})
		})
	}
}

func TestARestartKeepsTheErrorsThatWithoutCancelHasHandled(t *testing.T) {
	for name, deliver := range map[string]func(workflow.Ctx){
		"a timeout": func(w workflow.Ctx) { _, _ = ping.Wait(w, "unplugged", time.Hour) },
		"a lost race": func(w workflow.Ctx) {
			workflow.Race(w, "race", waitIn(w, ping, "unplugged"), sleepIn(w, "limit", time.Hour))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				deliverAndBill := func(w workflow.Ctx) error {
					deliver(w)
					return l.doing("bill")(w)
				}
				l.start(asFunction(inOrder(withoutCancel(inOrder(l.doing("deliver"), deliverAndBill)), l.doing("advertise"))))
				check(l.Cancel(t.Context(), "a"))
				time.Sleep(time.Hour)
				l.expect(workflow.Cancelled, "deliver bill")
				ok(l.Restart(t.Context(), "a"))
				l.expect(workflow.Succeeded, "deliver bill advertise")
			})
		})
	}
}

func TestARunThatIsFullInsideWithoutCancelAdvisesATermination(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(asFunction(withoutCancel(func(w workflow.Ctx) error {
			for i := 0; ; i++ {
				ok(workflow.Step(w, fmt.Sprint("read ", i), func(context.Context) ([]byte, error) { return make([]byte, 200<<10), nil }))
			}
		})))
		contains(t, l.expect(workflow.Stalled, "").Error, "terminate the run")
	})
}

func TestATurnThatIsCancelledFromItsStartDoesNotBeginWithoutCancel(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(func(w workflow.Ctx) (string, error) {
			w.Finally("log", func(w workflow.Ctx) error { return workflow.Sleep(w, "flush", time.Hour) })
			w.OnFailure("unsubscribe", l.doing("revoke"))
			if err := inOrder(withoutCancel(l.doing("bill")), sleepsADay)(w); err != nil {
				return "", errors.Join(err, withoutCancel(l.doing("farewell"))(w))
			}
			return "", workflow.Continue(w, none)
		})
		time.Sleep(24*time.Hour + 30*time.Minute)
		check(l.Cancel(t.Context(), "a"))
		time.Sleep(time.Hour)
		l.sandbox.Restart()
		time.Sleep(100 * time.Hour)
		l.expect(workflow.Cancelled, "bill farewell revoke")
	})
}

func TestARestartKeepsTheWaitsOfWithoutCancelInTheItemsOfEach(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(func(w workflow.Ctx) (string, error) {
			_, err := workflow.Each(w, "each", []int{0, 1}, 2, func(w workflow.Ctx, i int) (int, error) {
				delivers := func(w workflow.Ctx) error { return workflow.Sleep(w, "deliver", time.Duration(i+1)*time.Hour) }
				return 0, inOrder(withoutCancel(inOrder(delivers, l.doing(fmt.Sprint("bill", i)))), l.doing("mail"))(w)
			})
			return "", err
		})
		check(l.Cancel(t.Context(), "a"))
		time.Sleep(3 * time.Hour)
		l.expect(workflow.Cancelled, "bill0 bill1")
		ok(l.Restart(t.Context(), "a"))
		l.expect(workflow.Succeeded, "bill0 bill1 mail mail")
	})
}
