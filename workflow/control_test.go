package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/workflow"
)

func TestOlderCodeDoesNotExecuteANewerRun(t *testing.T) {
	tier.Need(t, tier.Full)
	synctest.Test(t, func(t *testing.T) {
		var charges atomic.Int32
		version := func(n int) *workflow.Workflow[entity.None, string] {
			return declare(func(w workflow.Ctx) (string, error) {
				name := fmt.Sprint("charge ", min(n, w.Version()))
				ok(workflow.Step(w, name, func(context.Context) (int32, error) { return charges.Add(1), nil }))
				return name, workflow.Sleep(w, "sleep", time.Minute)
			}, workflow.Version(n))
		}
		s := newSite(t, 2, func(workflow.Ctx) (string, error) { return "", nil })
		s.flow.Store(version(2))
		s.redeploy()
		s.start("a")
		time.Sleep(time.Second)
		s.flow.Store(version(1))
		s.redeploy()
		time.Sleep(5 * time.Minute)
		contains(t, s.status("a").Error, "it has version 2")
		equal(t, s.status("a").Held, true)
		contains(t, s.why(), `workflow "test" has 1 run that this node's code must not execute; the first is "a": it has version 2`)
		s.flow.Store(version(2))
		s.redeploy()
		time.Sleep(time.Minute) // without traffic
		listed := 0
		for range s.App(0).List(t.Context(), workflow.Succeeded, 0) {
			listed++
		}
		equal(t, fmt.Sprint(listed, charges.Load(), " ", s.result("a")), "1 1 charge 2<nil>")
	})
}

func TestTerminateEndsAnyRun(t *testing.T) {
	tier.Need(t, tier.Full)
	for _, how := range []string{"panics", "blocks", "blocks beside a step", "loops", "loops over branches", "hangs in a step", "retries", "waits", "compensates"} {
		t.Run(how, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				var turns atomic.Int32
				release := make(chan struct{})
				defer close(release)
				child := workflow.New("child", func(w workflow.Ctx, _ int) (_ int, err error) {
					l.undo(w, "undo")
					for i := 0; err == nil; i++ {
						turns.Add(1)
						switch how {
						case "panics":
							panic("boom")
						case "blocks":
							<-release
							err = l.do(w, "too late")
						case "blocks beside a step":
							workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, pause(w, "step", time.Hour) })
							check(workflow.Sleep(w, "sleep", time.Second))
							<-release
							err = l.do(w, "too late")
						case "loops over branches":
							ok(workflow.Go(w, func(workflow.Ctx) (int, error) { time.Sleep(300 * time.Millisecond); return 0, nil }).Get(w))
						case "loops":
							_ = pause(w, fmt.Sprint(i), time.Second)
						case "hangs in a step":
							err = pause(w, "step", time.Hour)
						case "retries":
							_, err = workflow.Step(w, "step", func(context.Context) (int32, error) { return turns.Add(1), errors.New("busy") })
						case "waits":
							err = workflow.Sleep(w, "sleep", time.Hour)
						default:
							w.OnFailure("slow", func(w workflow.Ctx) error { return workflow.Sleep(w, "sleep", time.Hour) })
							err = errDeclined
						}
					}
					return 0, err
				})
				children := ok(child.In(l.sandbox))
				l.deploy(func(w workflow.Ctx) (string, error) {
					_, err := workflow.Child(w, "child", child, "c", 0)
					return fmt.Sprint(errors.Is(err, workflow.ErrTerminated), " ", err), nil
				})
				check(l.Start(t.Context(), "a", none))
				time.Sleep(map[bool]time.Duration{false: 10, true: 40}[how == "blocks beside a step"]*time.Second + 500*time.Millisecond)
				check(children.Terminate(t.Context(), "c", "stuck \xff"))
				time.Sleep(time.Second)
				before := turns.Load()
				equal(t, len(children.Executing("c")), 0)
				equal(t, l.result(), "true workflow: terminated: stuck \uFFFD<nil>")
				time.Sleep(2 * time.Hour)
				l.expect(workflow.Succeeded, "")
				equal(t, turns.Load(), before)
				equal(t, ok(children.Status(t.Context(), "c")).Status, workflow.Terminated)
				equal(t, children.Stats().Terminated, 1)
				is(t, children.Terminate(t.Context(), "c", ""), workflow.ErrFinished)
				is(t, children.Terminate(t.Context(), "other", ""), workflow.ErrNotFound)
			})
		})
	}
}

func TestARetiredWorkflowCanBeTerminatedAndDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, func(w workflow.Ctx) (string, error) { return "", workflow.Sleep(w, "sleep", time.Minute) })
		s.start("a")
		var retired *workflow.Manager
		s.flow.Store(nil)
		s.extra.Store(new(func(n *troupe.Node) (err error) {
			retired, err = workflow.JoinRetired(n, "test", few)
			return err
		}))
		s.redeploy()
		time.Sleep(5 * time.Minute)
		contains(t, ok(retired.Status(t.Context(), "a")).Error, "no longer declared")
		contains(t, s.why(), "no longer declared")
		check(retired.Terminate(t.Context(), "a", "retired"))
		equal(t, ok(retired.Inspect(t.Context(), "a")).Status, workflow.Terminated)
		check(retired.Delete(t.Context(), "a"))
		equal(t, len(s.events("a")), 0)
		equal(t, strings.Contains(s.why(), "no longer declared"), false)
	})
}

func TestARetiredWorkflowStartsNoRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 2, func(w workflow.Ctx) (string, error) { return fmt.Sprint(w.Version()), nil }, workflow.Version(3))
		declared := s.flow.Swap(nil)
		s.extra.Store(new(func(n *troupe.Node) error { _, err := workflow.JoinRetired(n, "test", few); return err }))
		s.redeploy()
		s.flow.Store(declared)
		s.extra.Store(nil)
		check(s.Leave(0))
		check(s.Restart(0))
		refused := 0
		for i := range 20 {
			if err := s.App(0).Start(t.Context(), fmt.Sprint(i), none); err != nil {
				is(t, err, entity.ErrUnknownMethod)
				refused++
			}
		}
		equal(t, refused > 0, true)
		s.redeploy()
		for i := range 20 {
			s.start(fmt.Sprint(i))
			equal(t, s.result(fmt.Sprint(i)), "3<nil>")
		}
	})
}

func TestDeleteLeavesNothing(t *testing.T) {
	for _, state := range []string{"running", "finished"} {
		bubble(t, state, func(t *testing.T) {
			text := workflow.NewSignal[string]("text")
			s := newSite(t, 1, func(w workflow.Ctx) (string, error) {
				ok(workflow.Step(w, "step", func(context.Context) (string, error) { return "secret", nil }))
				w.SetProgress("secret")
				got, err := text.Wait(w, "wait", 30*time.Second)
				if state == "running" && got == "secret" {
					err = pause(w, "slow", time.Hour)
				}
				return got, err
			})
			s.start("a")
			send := s.inMethod(func(c entity.Ctx, runs testRuns) error { return text.Send(c, runs, "a", "secret") })
			send("x")
			time.Sleep(time.Second)
			send("x") // untaken, or a dead letter
			waiter := make(chan string)
			go func() { waiter <- s.result("a") }()
			time.Sleep(time.Second)
			equal(t, s.stores("a", "secret"), true)
			send("x") // still in the inbox
			check(s.App(0).Delete(t.Context(), "a"))
			equal(t, s.stores("a", "secret"), false)
			if got := <-waiter; state == "running" && !strings.Contains(got, "deleted") && got != workflow.ErrNotFound.Error() {
				t.Errorf("a caller of Result has got %q", got)
			}
			is(t, s.App(0).Delete(t.Context(), "a"), workflow.ErrNotFound)
			for e := range s.App(0).Find(t.Context(), workflow.Filter{}) {
				t.Errorf("it is found: %v", e)
			}
			s.start("a")
			equal(t, s.result("a"), workflow.ErrTimeout.Error())
		})
	}
}

func TestDeleteInAMethodLeavesNoDeadLetter(t *testing.T) {
	bubble(t, "finished", func(t *testing.T) {
		text := workflow.NewSignal[string]("text")
		s := newSite(t, 1, func(workflow.Ctx) (string, error) { return "", nil })
		s.start("a")
		time.Sleep(time.Second)
		act := s.inMethod(func(c entity.Ctx, runs testRuns) error {
			if c.ID() == "sender" {
				return text.Send(c, runs, "a", "secret")
			}
			return runs.Delete(c, "a")
		})
		act("sender")
		time.Sleep(time.Second)
		equal(t, s.stores("a", "secret"), true)
		act("eraser")
		time.Sleep(time.Second)
		equal(t, s.stores("a", "secret"), false)
	})
}

func TestDeleteLeavesNothingOfARunThatHasMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 2, func(w workflow.Ctx) (string, error) {
			check(pause(w, "the shard moves", time.Minute))
			text := ok(workflow.Step(w, "step", func(context.Context) (string, error) { return "secret", nil }))
			return text, pause(w, "last", time.Second)
		})
		check(s.Leave(1))
		for i := range 8 {
			s.start(fmt.Sprint(i))
		}
		check(s.Restart(1))
		for i := range 8 {
			equal(t, s.result(fmt.Sprint(i)), "secret<nil>")
			check(s.App(0).Delete(t.Context(), fmt.Sprint(i)))
			equal(t, s.stores(fmt.Sprint(i), "secret"), false)
		}
	})
}

func names(steps []workflow.StepInfo) (all []string) {
	for _, s := range steps {
		all = append(all, s.Name)
	}
	slices.Sort(all)
	return all
}

func TestRestartKeepsEarlierStepsAndTheKeysOfUnknownOutcomes(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		ctx, keys := t.Context(), map[string][]string{}
		failure := error(errDeclined)
		keyed := func(w workflow.Ctx, name string, result func() error) error {
			_, err := workflow.Step(w, name, func(ctx context.Context) (int, error) {
				if key := entity.TaskKey(ctx); !slices.Contains(keys[name], key) {
					keys[name] = append(keys[name], key)
				}
				return 0, result()
			}, entity.Attempts(2))
			return err
		}
		l.start(func(w workflow.Ctx) (string, error) {
			check(l.do(w, "load"))
			n := ok(ping.Wait(w, "approval", entity.Forever))
			check(keyed(w, "reserve", func() error { return nil }))
			if err := keyed(w, "charge", func() error { return failure }); err != nil {
				return "", fmt.Errorf("charge: %w", err)
			}
			return fmt.Sprint(n), l.do(w, "ship")
		})
		l.signal(7)
		expect := func(status workflow.Status, effects, counts string) {
			t.Helper()
			l.expect(status, effects)
			equal(t, fmt.Sprint(len(keys["reserve"]), len(keys["charge"])), counts)
		}
		expect(workflow.Failed, "load", "1 1")
		failure = errors.New("no answer")
		equal(t, len(ok(l.Restart(ctx, "a"))), 0)
		expect(workflow.Failed, "load", "1 2") // it was declined
		failure = nil
		ok(l.Restart(ctx, "a"))
		expect(workflow.Succeeded, "load ship", "1 2") // its outcome was unknown

		_, err := l.Restart(ctx, "a")
		is(t, err, workflow.ErrCannotRestart)
		_, err = l.Restart(ctx, "a", workflow.From("typo"))
		contains(t, err, `no step "typo"`)
		equal(t, fmt.Sprint(names(ok(l.Restart(ctx, "a", workflow.From("approval"), workflow.DryRun())))), "[approval charge reserve ship]")
		expect(workflow.Succeeded, "load ship", "1 2")
		for range 2 {
			ok(l.Restart(entity.WithKey(ctx, "k"), "a", workflow.From("approval")))
			expect(workflow.Succeeded, "load ship ship", "2 3")
		}
		equal(t, l.result(), "7<nil>") // the signal was taken again
		ok(l.Restart(ctx, "a", workflow.FromBeginning()))
		expect(workflow.Succeeded, "load ship ship load ship", "3 4")
		time.Sleep(8 * 24 * time.Hour)
		_, err = l.Restart(ctx, "a")
		is(t, err, workflow.ErrNotFound)
	})
}

func TestRestartKeepsNoCompensatedStep(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		broken := set()
		l.start(func(w workflow.Ctx) (string, error) {
			check(errors.Join(l.do(w, "load"), l.do(w, "reserve")))
			l.undo(w, "release")
			return "", l.try(w, "charge", broken)
		})
		broken.Store(false)
		for _, options := range [][]workflow.RestartOption{nil, {workflow.From("charge")}, {workflow.DryRun()}} {
			_, err := l.Restart(t.Context(), "a", options...)
			is(t, err, workflow.ErrCannotRestart)
			contains(t, err, `would keep step "load", which compensation "on release" may have undone; make a dry run from "reserve", and restart from there only if the steps that it keeps were not undone`)
		}
		broken.Store(true)
		ok(l.Restart(t.Context(), "a", workflow.From("reserve")))
		l.expect(workflow.Failed, "load reserve !charge release reserve !charge release")
	})
}

func TestRestartOfARunThatWasStopped(t *testing.T) {
	for _, how := range []string{"running", "cancelled", "terminated"} {
		t.Run(how, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				ctx, counters := t.Context(), entity.Stored[int]("counter")
				count := entity.Method(counters, "count", func(n *int, _ entity.Ctx, _ int) (int, error) { time.Sleep(20 * time.Second); *n++; return *n, nil })
				child := workflow.New("child", func(w workflow.Ctx, _ int) (int, error) {
					check(l.do(w, "in child"))
					return ping.Wait(w, "wait", entity.Forever)
				})
				ok(counters.In(l.sandbox))
				children := ok(child.In(l.sandbox))
				l.deploy(func(w workflow.Ctx) (string, error) {
					check(l.do(w, "first"))
					call := workflow.Go(w, func(w workflow.Ctx) (int, error) { return workflow.Call(w, "call", count, "x", 0) })
					n, err := workflow.Child(w, "child", child, "c", 0)
					calls, _ := call.Get(w)
					return fmt.Sprint(n, calls), err
				})
				check(l.Start(ctx, "a", none))
				time.Sleep(time.Second)
				if how == "cancelled" {
					check(l.Cancel(ctx, "a"))
					l.expect(workflow.Cancelled, "first in child")
				} else if how == "terminated" {
					check(l.Terminate(ctx, "a", ""))
				}
				if how == "running" {
					l.refusesRestart("has not ended")
				} else {
					ok(l.Restart(ctx, "a"))
				}
				equal(t, l.expect(workflow.Waiting, "first in child").Cancelling, false)
				check(ping.Send(ctx, children, "c", 7))
				equal(t, l.result(), "7 1<nil>")
			})
		})
	}
}

func TestWakeExecutesARunWhoseWaitWasRemoved(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(func(w workflow.Ctx) (string, error) { return "", workflow.Sleep(w, "sleep", entity.Forever) })
		check(l.Wake(t.Context(), "a"))
		l.expect(workflow.Waiting, "")
		l.deploy(func(w workflow.Ctx) (string, error) { return "", l.do(w, "step") })
		equal(t, l.Retry(t.Context(), "a"), error(workflow.ErrNotStalled))
		check(l.Wake(t.Context(), "a"))
		l.expect(workflow.Stalled, "")
		ok(l.Skip(t.Context(), "a"))
		l.expect(workflow.Succeeded, "step")
		equal(t, l.Wake(t.Context(), "a"), error(workflow.ErrFinished))
	})
}

func TestFindTellsFailingRunsFromWaitingOnes(t *testing.T) {
	tier.Need(t, tier.Full)
	inLab(t, func(t *testing.T, l *lab) {
		broken, began := set(), time.Now()
		l.deploy(func(w workflow.Ctx) (string, error) {
			ok(workflow.Step(w, "step", func(context.Context) (int, error) {
				if strings.HasSuffix(w.ID(), "bad") && broken.Load() {
					return 0, errors.New("busy")
				}
				return 0, nil
			}))
			return "", workflow.Sleep(w, "sleep", entity.Forever)
		})
		for _, id := range []string{"acme/good", "acme/bad", "other/good"} {
			check(l.Start(t.Context(), id, none))
		}
		find := func(f workflow.Filter) (found []string) {
			for e, err := range l.Find(t.Context(), f) {
				found = append(found, fmt.Sprint(ok(e, err).ID, " ", e.Status, " ", e.Started.Sub(began)))
				equal(t, e.Status != workflow.Failing || e.Since.Equal(began), true)
			}
			slices.Sort(found)
			return found
		}
		time.Sleep(3 * time.Hour) // its log is compacted meanwhile
		equal(t, fmt.Sprint(find(workflow.Filter{Prefix: "acme/"})), "[acme/bad failing 0s acme/good waiting 0s]")
		equal(t, len(find(workflow.Filter{Status: workflow.Waiting})), 2)
		equal(t, ok(l.Status(t.Context(), "acme/bad")).Failing, true)
		broken.Store(false)
		time.Sleep(2 * time.Minute)
		equal(t, len(find(workflow.Filter{Status: workflow.Failing})), 0)
		equal(t, len(find(workflow.Filter{Status: workflow.Waiting})), 3)
	})
}

func TestReplayReportsStepsForThePast(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		version := func(receiptsFrom int) function {
			return func(w workflow.Ctx) (string, error) {
				for month := range 12 {
					check(l.do(w, fmt.Sprint("charge ", month)))
					if month >= receiptsFrom {
						check(l.do(w, fmt.Sprint("receipt ", month)))
					}
					check(workflow.Sleep(w, fmt.Sprint("sleep ", month), time.Hour))
				}
				return "", nil
			}
		}
		l.start(version(12))
		time.Sleep(2 * time.Hour)
		waiting := ok(l.Export(t.Context(), "a"))
		ok(l.Result(t.Context(), "a"))
		finished := ok(l.Export(t.Context(), "a"))
		l.deploy(version(0))
		_, err := l.Replay(t.Context(), "past", waiting)
		contains(t, err, `it has asked for "receipt 0"`)
		l.deploy(version(11))
		ok(l.Replay(t.Context(), "future", waiting))
		_, err = l.Replay(t.Context(), "finished", finished)
		contains(t, err, `it has asked for "receipt 11"`)
		l.deploy(func(w workflow.Ctx) (string, error) {
			ok(version(12)(w))
			return "", l.do(w, "farewell")
		})
		_, err = l.Replay(t.Context(), "longer", finished)
		contains(t, err, `1 new steps at places that the run had passed: ["farewell"]`)
	})
}

func TestProgressCostsNoCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, func(w workflow.Ctx) (string, error) {
			for i := range 3 {
				w.SetProgress(map[string]int{"page": i})
				check(pause(w, fmt.Sprint(i), time.Minute))
			}
			return "", nil
		})
		s.start("a")
		time.Sleep(time.Second)
		equal(t, string(s.status("a").Progress), `{"page":0}`)
		var seen []string
		for u, err := range s.App(0).Watch(t.Context(), "a", 0) {
			seen = append(seen, string(ok(u, err).Value.Progress))
			if u.Value.Status.Finished() {
				break
			}
		}
		equal(t, fmt.Sprint(seen), `[ {"page":1} {"page":2} {"page":2}]`) // one update for each step
	})
}

func TestRestartRepeatsWhatACompensationHasUndone(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		ctx, keys := t.Context(), map[string]bool{}
		child := workflow.New("child", func(w workflow.Ctx, _ int) (int, error) { return 0, l.do(w, w.ID()) })
		ok(child.In(l.sandbox))
		call := func(w workflow.Ctx, name string) error { _, err := workflow.Child(w, name, child, name, 0); return err }
		l.start(func(w workflow.Ctx) (string, error) {
			check(call(w, "book"))
			w.OnFailure("undo booking", func(w workflow.Ctx) error { return call(w, "free") })
			l.undo(w, "void")
			return workflow.Step(w, "charge", func(ctx context.Context) (string, error) {
				keys[entity.TaskKey(ctx)] = true
				return "", errors.New("no answer")
			}, entity.Interruptible())
		})
		check(l.Cancel(ctx, "a"))
		l.expect(workflow.Cancelled, "book void free")
		l.refusesRestart("NewKeys", workflow.From("book"))
		equal(t, fmt.Sprint(names(ok(l.Restart(ctx, "a", workflow.From("book"), workflow.NewKeys("charge"))))), "[book charge]")
		l.expect(workflow.Waiting, "book void free book")
		check(l.Cancel(ctx, "a"))
		l.expect(workflow.Cancelled, "book void free book void free")
		equal(t, len(keys), 2) // the first was voided
	})
}

func TestRestartRepeatsOnlyTheItemsThatFailed(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		broken := set()
		l.start(func(w workflow.Ctx) (string, error) {
			_, err := workflow.Each(w, "payouts", []int{0, 1, 2, 3, 4}, 1, func(w workflow.Ctx, i int) (int, error) {
				if i%2 == 1 {
					return 0, l.try(w, fmt.Sprint(i), broken)
				}
				return 0, l.do(w, fmt.Sprint(i))
			})
			return "", errors.Join(err, l.do(w, "report"))
		})
		broken.Store(false)
		l.refusesRestart(`would repeat step "report", which has succeeded and has no Undo; if a dry run from "payouts/1/1"`)
		equal(t, fmt.Sprint(names(ok(l.Restart(t.Context(), "a", workflow.From("payouts/1/1"))))), "[report]")
		l.expect(workflow.Succeeded, "0 !1 2 !3 4 report 1 3 report")
	})
}

func TestReplayReportsARenamedWaitAndARemovedCompensation(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		version := func(first, undo, last string) function {
			return func(w workflow.Ctx) (string, error) {
				ok(ping.Wait(w, first, entity.Forever))
				l.undo(w, undo)
				return "", workflow.Sleep(w, last, time.Hour)
			}
		}
		l.start(version("approval", "undo", "sleep"))
		l.signal(0)
		synctest.Wait()
		exported := ok(l.Export(t.Context(), "a"))
		for want, changed := range map[string]function{
			`asked for "renamed"`:               version("renamed", "undo", "sleep"),
			`"on undo" is no longer registered`: version("approval", "other", "sleep"),
			`stored steps ["sleep"]`:            version("approval", "undo", "other"),
			"<nil>":                             version("approval", "undo", "sleep"),
		} {
			l.deploy(changed)
			_, err := l.Replay(t.Context(), want, exported)
			contains(t, err, want)
		}
		contains(t, l.Start(t.Context(), "", none), "a run needs an ID")
	})
}
