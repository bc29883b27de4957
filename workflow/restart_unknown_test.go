//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// A muteBank takes the money once for each idempotency key, and loses its answers until it is mended.
type muteBank struct {
	mended  atomic.Bool
	charges sync.Map
}

func (b *muteBank) charge(name string) body {
	return func(w workflow.Ctx) error {
		return writing(w, name, func(ctx context.Context) error {
			b.charges.Store(entity.TaskKey(ctx), true)
			if !b.mended.Load() {
				return errors.New("no answer")
			}
			return nil
		}, entity.Attempts(2))
	}
}

func (b *muteBank) count() (n int) {
	for range b.charges.Range {
		n++
	}
	return n
}

func (l *lab) awaitStatus(want workflow.Status) workflow.Run {
	l.t.Helper()
	time.Sleep(time.Hour)
	run := ok(l.Status(l.t.Context(), "a"))
	if run.Status != want {
		l.t.Fatalf("the run is %+v, want %s", run, want)
	}
	return run
}

func sleepsASecond(w workflow.Ctx) error { return workflow.Sleep(w, "second", time.Second) }

// Each shape returns a function whose charge has the given name.
var chargeShapes = map[string]func(l *lab, b *muteBank, name string) body{
	"alone":               func(_ *lab, b *muteBank, name string) body { return b.charge(name) },
	"after a kept step":   func(l *lab, b *muteBank, name string) body { return inOrder(l.doing("quote"), b.charge(name)) },
	"after an undone one": func(l *lab, b *muteBank, name string) body { return inOrder(l.paired("reserve"), b.charge(name)) },
	"after repeated waits": func(l *lab, b *muteBank, name string) body {
		now := func(w workflow.Ctx) error { workflow.Now(w, "now"); return nil }
		return inOrder(l.paired("reserve"), now, sleepsASecond, waitsForPing, b.charge(name))
	},
	"after a repeated race": func(l *lab, b *muteBank, name string) body {
		race := func(w workflow.Ctx) error {
			workflow.Race(w, "race", sleepIn(w, "long", time.Hour), sleepIn(w, "short", time.Second))
			return nil
		}
		return inOrder(l.paired("reserve"), race, b.charge(name))
	},
	"in the items of Each": func(l *lab, b *muteBank, name string) body {
		return func(w workflow.Ctx) error {
			_, err := workflow.Each(w, "items", []int{0, 1}, 2, func(w workflow.Ctx, _ int) (int, error) {
				return 0, inOrder(l.paired("reserve"), b.charge(name))(w)
			})
			return err
		}
	},
	"as a child": func(l *lab, b *muteBank, name string) body { return l.childOf(name, b.charge("pay")) },
}

func TestARestartDoesNotRepeatARenamedStepWhoseOutcomeIsUnknown(t *testing.T) {
	for shape, order := range chargeShapes {
		for _, choice := range []string{"the old name", "a skip"} {
			t.Run(shape+", then "+choice, func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					b := new(muteBank)
					l.deploy(asFunction(order(l, b, "charge")))
					check(ping.SendOrStart(t.Context(), l.Runs, "a", none, 0))
					l.awaitStatus(workflow.Failed)
					charged := b.count()
					b.mended.Store(true)
					equal(t, fmt.Sprint(passedOverBy(l)), "[]")

					l.deploy(asFunction(order(l, b, "debit")))
					equal(t, len(passedOverBy(l)), charged)
					ok(l.Restart(t.Context(), "a"))
					contains(t, l.awaitStatus(workflow.Stalled).Divergence, `charge"`)
					contains(t, l.Check(t.Context(), "a"), "diverged")
					contains(t, l.differences(), "charge passed over}")
					equal(t, b.count(), charged)

					if choice == "a skip" {
						ok(l.Skip(t.Context(), "a"))
						charged *= 2
					} else {
						l.deploy(asFunction(order(l, b, "charge")))
						check(l.Retry(t.Context(), "a"))
					}
					l.awaitStatus(workflow.Succeeded)
					equal(t, b.count(), charged)
				})
			})
		}
	}
}

// passedOverBy returns the steps that the dry run of a restart lists as passed over.
func passedOverBy(l *lab) (names []string) {
	for _, s := range ok(l.Restart(l.t.Context(), "a", workflow.DryRun())) {
		if s.Warning == "passed over" {
			names = append(names, s.Name)
		}
	}
	return names
}

func TestAStepWhoseOutcomeIsUnknownStaysProtectedUntilItIsRepeated(t *testing.T) {
	for _, between := range []string{"a deployment", "a failure", "a cancellation"} {
		t.Run(between, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				b, soldOut := new(muteBank), new(atomic.Bool)
				order := func(charge string) function {
					reserve := func(w workflow.Ctx) error { return l.try(w, "reserve", soldOut) }
					pack := func(w workflow.Ctx) error { return workflow.Sleep(w, "pack", 10*time.Minute) }
					return asFunction(inOrder(l.undoOf("reserve"), reserve, pack, b.charge(charge)))
				}
				l.start(order("charge"))
				l.awaitStatus(workflow.Failed)
				b.mended.Store(true)
				soldOut.Store(between == "a failure")
				ok(l.Restart(t.Context(), "a"))
				time.Sleep(time.Minute)
				if between == "a cancellation" {
					check(l.Cancel(t.Context(), "a"))
					time.Sleep(time.Minute)
				}
				soldOut.Store(false)
				l.deploy(order("debit"))
				if between != "a deployment" {
					ok(l.Restart(t.Context(), "a"))
				}
				l.awaitStatus(workflow.Stalled)
				equal(t, b.count(), 1)
			})
		})
	}
}

func TestUnchangedCodeMayTakeAnotherPathAfterARestart(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		b, soldOut := new(muteBank), new(atomic.Bool)
		l.start(func(w workflow.Ctx) (string, error) {
			w.Undo("reserve", l.doing("release"))
			if l.try(w, "reserve", soldOut) != nil {
				return "", l.do(w, "apologize")
			}
			return "", b.charge("charge")(w)
		})
		l.awaitStatus(workflow.Failed)
		soldOut.Store(true)
		ok(l.Restart(t.Context(), "a"))
		l.expect(workflow.Succeeded, "reserve release !reserve apologize")
	})
}

func TestANewVersionMayAddStepsBeforeAnUnknownOutcomeButNotRenameIt(t *testing.T) {
	for name, want := range map[string]workflow.Status{"charge": workflow.Succeeded, "debit": workflow.Stalled} {
		inLab(t, func(t *testing.T, l *lab) {
			b := new(muteBank)
			ok(Stocks.In(l.sandbox))
			reserve := func(w workflow.Ctx) error {
				_, err := workflow.Call(w, "reserve", Reserve, "bolt", 1)
				return err
			}
			added := inOrder(l.paired("validate"), reserve, sleepsASecond, waitsForPing, l.childOf("score", inOrder()))
			l.start(asFunction(b.charge("charge")))
			l.awaitStatus(workflow.Failed)
			b.mended.Store(true)
			l.deploy(func(w workflow.Ctx) (string, error) {
				if w.Version() == 0 {
					return "", b.charge("charge")(w)
				}
				return "", inOrder(added, b.charge(name))(w)
			}, workflow.Version(1))
			ok(l.Restart(t.Context(), "a", workflow.FromBeginning()))
			l.signal(0)
			l.awaitStatus(want)
			equal(t, b.count(), 1)
		})
	}
}

func TestAStepOrAChildThatWasRefusedMayBeRenamedBeforeARestart(t *testing.T) {
	for _, isChild := range []bool{false, true} {
		inLab(t, func(t *testing.T, l *lab) {
			refused := func(w workflow.Ctx) error { return l.try(w, "charge", set()) }
			if isChild {
				refused = l.childOf("pay", refused)
			}
			l.start(asFunction(refused))
			l.deploy(asFunction(l.doing("invoice")))
			ok(l.Restart(t.Context(), "a"))
			l.expect(workflow.Succeeded, "!charge invoice")
		})
	}
}

func TestARunThatWasTerminatedWhileItWaitedCanGoBack(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(asFunction(inOrder(l.doing("quote"), sleepsADay)))
		check(l.Terminate(t.Context(), "a", ""))
		ok(l.Restart(t.Context(), "a", workflow.FromBeginning()))
		l.expect(workflow.Waiting, "quote quote")
	})
}

func TestTheRestartOfATerminatedRunTriesItsFailedUndoAgain(t *testing.T) {
	for _, isChild := range []bool{false, true} {
		inLab(t, func(t *testing.T, l *lab) {
			broken := set()
			order := func(w workflow.Ctx) error {
				w.Undo("charge", func(w workflow.Ctx) error { return l.try(w, "refund", broken) })
				return inOrder(l.doing("charge"), declines)(w)
			}
			if isChild {
				order = l.childOf("order", order)
			}
			l.start(asFunction(order))
			check(l.Terminate(t.Context(), "a", ""))
			time.Sleep(time.Minute)
			broken.Store(false)
			ok(l.Restart(t.Context(), "a"))
			l.expect(workflow.Failed, "charge !refund refund")
		})
	}
}

func TestASkipSaysThatACancelledRunWillExecuteNewSteps(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var key atomic.Value
		charge := func(w workflow.Ctx) error {
			return writing(w, "charge", func(ctx context.Context) error { key.Store(entity.TaskKey(ctx)); return nil })
		}
		l.start(asFunction(inOrder(l.undoOf("charge"), charge, waitsForPing)))
		l.deploy(asFunction(inOrder(l.paired("pay"), waitsForPing)))
		check(l.Cancel(t.Context(), "a"))
		contains(t, l.expect(workflow.Stalled, "").Error, "execute the new steps although it is cancelled")
		contains(t, l.differences(), "{charge cancellation deferred}")
		l.skip("")
		l.skip("pay")
		l.expect(workflow.Cancelled, "pay -pay")
		detail := ok(l.Inspect(t.Context(), "a"))
		equal(t, detail.Steps[0].Name+": "+detail.Steps[0].Undo, "charge: skipped")
		equal(t, fmt.Sprint(detail.Skipped), fmt.Sprintf("[{Undo charge %s}]", key.Load()))
	})
}

func TestUnchangedCodeMayTakeAnotherPathWithAChildsNewInput(t *testing.T) {
	for name, want := range map[string]workflow.Status{"charge": workflow.Succeeded, "debit": workflow.Waiting} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				b := new(muteBank)
				order := func(step string) function {
					pay := workflow.New("pay", func(w workflow.Ctx, byInvoice bool) (int, error) {
						if byInvoice {
							return 0, l.do(w, "invoice")
						}
						return 0, b.charge(step)(w)
					})
					ok(pay.In(l.sandbox))
					return func(w workflow.Ctx) (string, error) {
						byInvoice, _ := workflow.Step(w, "choose", func(context.Context) (bool, error) { return b.mended.Load(), nil })
						_, err := workflow.Child(w, "pay", pay, w.ChildID("pay"), byInvoice)
						return "", err
					}
				}
				l.start(order("charge"))
				l.awaitStatus(workflow.Failed)
				b.mended.Store(true)
				l.deploy(order(name)) // a child that diverges keeps its parent waiting
				ok(l.Restart(t.Context(), "a", workflow.FromBeginning()))
				l.awaitStatus(want)
			})
		})
	}
}

// payByMethod returns a function whose first step picks a payment method again after each restart.
// Each method has its own step. The step of the method renamed has another name.
func payByMethod(l *lab, b *muteBank, method *atomic.Int32, renamed int32) function {
	return func(w workflow.Ctx) (string, error) {
		w.Undo("pick", l.doing("unpick"))
		picked, _ := workflow.Step(w, "pick", func(context.Context) (int32, error) { return method.Load(), nil })
		if picked == renamed {
			return "", b.charge("debit")(w)
		}
		return "", b.charge(fmt.Sprint("charge ", picked))(w)
	}
}

func TestRestartsMayLeaveUnknownOutcomesOnSeveralPaths(t *testing.T) {
	const noMethod, methods = -1, 3
	for renamed := int32(noMethod); renamed < methods; renamed++ {
		t.Run(fmt.Sprint("renamed ", renamed), func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				b, method := new(muteBank), new(atomic.Int32)
				l.start(payByMethod(l, b, method, noMethod))
				l.awaitStatus(workflow.Failed)
				for i := range int32(20) { // a path that is taken again must not use up the limit of paths
					method.Store(1 + i%(methods-1))
					ok(l.Restart(t.Context(), "a"))
					l.awaitStatus(workflow.Failed)
				}
				b.mended.Store(true)
				l.deploy(payByMethod(l, b, method, renamed))
				ok(l.Restart(t.Context(), "a"))
				if renamed != noMethod {
					contains(t, l.awaitStatus(workflow.Stalled).Divergence, fmt.Sprintf(`["charge %d"]`, renamed))
					l.deploy(payByMethod(l, b, method, noMethod))
					check(l.Retry(t.Context(), "a"))
				}
				l.awaitStatus(workflow.Succeeded)
				equal(t, b.count(), methods)
			})
		})
	}
}

func TestAKeptResultStillLeadsToItsMarkerAfterALaterRestartDropsIt(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		b, method := new(muteBank), new(atomic.Int32)
		l.start(func(w workflow.Ctx) (string, error) {
			bank, _ := workflow.Step(w, "bank", func(context.Context) (int32, error) { return method.Load(), nil })
			w.Undo("pick", l.doing("unpick"))
			picked, _ := workflow.Step(w, "pick", func(context.Context) (int32, error) { return method.Load(), nil })
			return "", b.charge(fmt.Sprint("charge ", bank, picked))(w)
		})
		for _, options := range [][]workflow.RestartOption{nil, {workflow.FromBeginning()}, nil} {
			l.awaitStatus(workflow.Failed)
			method.Add(1)
			ok(l.Restart(t.Context(), "a", options...))
		}
		l.awaitStatus(workflow.Failed)
		equal(t, b.count(), 4)
	})
}

func TestARunWithUnknownOutcomesOnTooManyPathsKeepsEveryMarker(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		const maxPaths = 8
		b, method := new(muteBank), new(atomic.Int32)
		l.start(payByMethod(l, b, method, -1))
		for i := range maxPaths + 3 {
			l.awaitStatus(workflow.Failed)
			method.Add(1)
			ok(l.Restart(t.Context(), "a"))
			if i >= maxPaths {
				contains(t, l.awaitStatus(workflow.Stalled).Divergence, fmt.Sprintf(`["charge %d"]`, i))
				equal(t, strings.Count(string(ok(l.Export(t.Context(), "a"))), "troupe.former pick"), maxPaths)
				ok(l.Skip(t.Context(), "a"))
			}
		}
	})
}

// chargeAfter returns a function that reads a T from a signal or from a step, and then charges.
func chargeAfter[T any](l *lab, b *muteBank, source string, value T) function {
	approved := workflow.NewSignal[T]("approved")
	read := func(w workflow.Ctx) (err error) {
		if source == "signal" {
			_, err = approved.Wait(w, "read", entity.Forever)
		} else {
			_, err = workflow.Step(w, "read", func(context.Context) (T, error) { return value, nil })
		}
		return err
	}
	return asFunction(inOrder(l.paired("reserve"), read, b.charge("charge")))
}

// The restart repeats the step, so its old result needs no workflow.Removed. The wait gets the same signal again.
func TestAReplacedFieldOfADroppedResultDoesNotMakeARestartDiverge(t *testing.T) {
	type noted struct{ Note string }
	type reasoned struct{ Reason string }
	for _, source := range []string{"signal", "step"} {
		t.Run(source, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				b := new(muteBank)
				l.deploy(chargeAfter(l, b, source, noted{"x"}))
				check(workflow.NewSignal[noted]("approved").SendOrStart(t.Context(), l.Runs, "a", none, noted{"x"}))
				l.awaitStatus(workflow.Failed)
				b.mended.Store(true)

				l.deploy(chargeAfter(l, b, source, reasoned{"x"}), workflow.Removed("approved:Note"))
				ok(l.Restart(t.Context(), "a", workflow.From("reserve")))
				l.awaitStatus(workflow.Succeeded)
				equal(t, b.count(), 1)
			})
		})
	}
}
