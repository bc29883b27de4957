package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/workflow"
)

type testRuns = *workflow.Runs[entity.None, string]

func TestLostRaceLeavesItsSignal(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(func(w workflow.Ctx) (seen string, _ error) {
			for i := range 5 {
				check(pause(w, fmt.Sprint("step ", i), 5*time.Minute))
				waits := []*workflow.Future[int]{waitIn(w, ping, fmt.Sprint("ping ", i)), waitIn(w, pong, fmt.Sprint("pong ", i))}
				seen += fmt.Sprint(ok(waits[workflow.Race(w, fmt.Sprint("race ", i), waits[0], waits[1])].Get(w)))
			}
			return seen, nil
		})
		for n, signal := range []*workflow.Signal[int]{pong, ping, ping, pong, ping} { // all during one step, at one time
			check(signal.Send(t.Context(), l.Runs, "a", n))
		}
		equal(t, l.result(), "01234<nil>")
	})
}

func TestEarliestWinsHoweverLateTheRunExecutes(t *testing.T) {
	tier.Need(t, tier.Full)
	contenders := func(w workflow.Ctx) []workflow.Branch {
		twice := workflow.Go(w, func(w workflow.Ctx) (int, error) {
			if _, err := pong.Wait(w, "first pong", entity.Forever); err != nil {
				return 0, err
			}
			return pong.Wait(w, "second pong", entity.Forever)
		})
		return []workflow.Branch{sleepIn(w, "sleep", time.Hour), waitIn(w, ping, "ping"), twice}
	}
	for signals, want := range map[string]string{
		"ping pong pong": "1 2", "pong pong ping": "2 1", "pong ping pong": "1 1", "pong hour pong ping": "0 2", "hour ping": "0 1", "ping hour": "1 0",
	} {
		t.Run(signals, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				race := func(w workflow.Ctx) (string, error) {
					return fmt.Sprint(workflow.Race(w, "race", contenders(w)...)), nil
				}
				l.start(race, workflow.Version(1))
				l.deploy(race) // which must not execute it
				for word := range strings.FieldsSeq(signals) {
					time.Sleep(time.Second)
					if word == "hour" {
						time.Sleep(time.Hour)
						continue
					}
					check(map[string]*workflow.Signal[int]{"ping": ping, "pong": pong}[word].Send(t.Context(), l.Runs, "a", 0))
				}
				l.deploy(race, workflow.Version(1))
				equal(t, fmt.Sprint(ok(l.Result(t.Context(), "a")), " ", ok(l.Status(t.Context(), "a")).Untaken), want)
			})
		})
	}
}

func TestRaceThatIsReachedLateKnowsWhichStepEndedFirst(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(func(w workflow.Ctx) (string, error) {
			slow := workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, pause(w, "slow", 2*time.Minute) })
			fast := workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, pause(w, "fast", time.Minute) })
			check(workflow.Sleep(w, "sleep", time.Hour))
			return fmt.Sprint(workflow.Race(w, "race", slow, fast)), nil
		})
		equal(t, l.result(), "1<nil>")
	})
}

func TestSignalAtTheEndOfARunIsTakenOrRefused(t *testing.T) {
	tier.Need(t, tier.Full)
	for name, wait := range map[string]func(w workflow.Ctx, i int) error{
		"timeout": func(w workflow.Ctx, i int) error { _, err := ping.Wait(w, fmt.Sprint(i), 3*time.Second); return err },
		"poll":    func(w workflow.Ctx, i int) error { _, err := ping.Wait(w, fmt.Sprint(i), 0); return err },
		"race": func(w workflow.Ctx, i int) error {
			signal := waitIn(w, ping, fmt.Sprint(i))
			workflow.Race(w, fmt.Sprint("race ", i), signal, sleepIn(w, fmt.Sprint("sleep ", i), 3*time.Second))
			_, err := signal.Get(w)
			return err
		},
	} {
		bubble(t, name, func(t *testing.T) {
			s := newSite(t, 1, func(w workflow.Ctx) (string, error) {
				check(pause(w, "step", 100*time.Millisecond))
				taken := 0
				for wait(w, taken) == nil {
					taken++
				}
				return fmt.Sprint(taken), nil
			})
			s.db.delay.Store(int64(20 * time.Millisecond))
			outcomes := map[string]int{}
			for ms := 0; ms < 400; ms += 5 {
				id, after := fmt.Sprint(ms), time.Duration(ms)*time.Millisecond
				if name != "poll" {
					after += 2900 * time.Millisecond
				}
				s.start(id)
				time.Sleep(after)
				err := ping.Send(t.Context(), s.App(0), id, 0)
				outcomes[fmt.Sprint(s.result(id), " ", err)]++
			}
			if len(outcomes) != 2 || outcomes["1<nil> <nil>"] == 0 || outcomes["0<nil> "+workflow.ErrFinished.Error()] == 0 {
				t.Errorf("the outcomes are %v", outcomes)
			}
		})
	}
}

func TestSignalCountsFromItsCommitNotItsDelivery(t *testing.T) {
	for _, how := range []string{"suspended", "executing", "woken"} {
		bubble(t, how, func(t *testing.T) {
			s := newSite(t, 1, func(w workflow.Ctx) (string, error) {
				if how == "executing" {
					workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, pause(w, "step", 5*time.Minute) })
				}
				n, err := ping.Wait(w, "wait", 2*time.Minute)
				return fmt.Sprint(n), err
			})
			s.start("a")
			time.Sleep(time.Minute)
			s.db.undelivered.Store(true)
			s.inMethod(func(c entity.Ctx, runs testRuns) error { return ping.Send(c, runs, "a", 7) })("x")
			time.Sleep(2 * time.Minute)
			if how == "woken" {
				check(s.App(0).Wake(t.Context(), "a"))
				time.Sleep(time.Minute)
			}
			s.db.undelivered.Store(false)
			equal(t, s.result("a"), "7<nil>")
		})
	}
}

func TestWhatAMethodHasCommittedComesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 2, func(w workflow.Ctx) (string, error) {
			first, _ := ping.Wait(w, "first", time.Minute)
			second, err := ping.Wait(w, "second", time.Minute)
			return fmt.Sprint(first, second), err
		})
		s.db.delay.Store(int64(5 * time.Millisecond))
		start := s.inMethod(func(c entity.Ctx, runs testRuns) error { return runs.Start(c, c.ID(), none) })
		signal := s.inMethod(func(c entity.Ctx, runs testRuns) error { return ping.Send(c, runs, c.ID(), 1) })
		ctx, runs := t.Context(), s.App(1)
		for name, use := range map[string]func(id string) error{
			"Send":      func(id string) error { return pong.Send(ctx, runs, id, 0) },
			"Status":    func(id string) error { _, err := runs.Status(ctx, id); return err },
			"Steps":     func(id string) error { _, err := runs.Steps(ctx, id); return err },
			"Inspect":   func(id string) error { _, err := runs.Inspect(ctx, id); return err },
			"Cancel":    func(id string) error { return runs.Cancel(ctx, id) },
			"Terminate": func(id string) error { return runs.Terminate(ctx, id, "") },
			"Result": func(id string) error {
				if _, err := runs.Result(ctx, id); !errors.Is(err, workflow.ErrTimeout) {
					return fmt.Errorf("no timeout: %w", err)
				}
				return nil
			},
			"Watch": func(id string) error {
				for _, err := range runs.Watch(ctx, id, 0) {
					return err
				}
				return errors.New("no update")
			},
			"order": func(id string) error {
				signal(id)
				err := ping.Send(ctx, runs, id, 2)
				equal(t, s.result(id), "1 2<nil>")
				return err
			},
		} {
			s.db.undelivered.Store(true)
			time.AfterFunc(50*time.Millisecond, func() { s.db.undelivered.Store(false) })
			start(name)
			if err := use(name); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

func TestSignalsFromEntitiesWaitForRoom(t *testing.T) {
	tier.Need(t, tier.Full)
	synctest.Test(t, func(t *testing.T) {
		const senders = 1500
		s := newSite(t, 1, func(w workflow.Ctx) (string, error) {
			ok(pong.Wait(w, "other kind", entity.Forever))
			check(workflow.Sleep(w, "timer", time.Second))
			sum := ok(workflow.Call(w, "result", Reserve, "x", 0))
			for i := range senders {
				sum += ok(ping.Wait(w, fmt.Sprint(i), entity.Forever))
			}
			return fmt.Sprint(sum), nil
		})
		s.start("a")
		signal := s.inMethod(func(c entity.Ctx, runs testRuns) error { return ping.Send(c, runs, "a", 1) })
		var sent sync.WaitGroup
		for i := range senders {
			sent.Go(func() { signal(fmt.Sprint(i)) })
		}
		sent.Wait()
		keyed := entity.WithKey(t.Context(), "k")
		is(t, ping.Send(keyed, s.App(0), "a", 1), workflow.ErrFull)
		equal(t, s.status("a").Untaken, senders)
		began := time.Now()
		check(pong.Send(t.Context(), s.App(0), "a", 0))
		equal(t, s.result("a"), fmt.Sprint(senders, "<nil>"))
		equal(t, time.Since(began) < 5*time.Second, true)
		is(t, ping.Send(keyed, s.App(0), "a", 1), workflow.ErrFinished) // the refusal was not stored
		equal(t, len(s.deadLetters()), 0)
	})
}

func TestLargeSignalsBeyondTheLimitAreNotLost(t *testing.T) {
	tier.Need(t, tier.Full)
	synctest.Test(t, func(t *testing.T) {
		const count = 37
		large := workflow.NewSignal[[]byte]("large")
		var taken atomic.Int32
		s := newSite(t, 1, func(w workflow.Ctx) (string, error) {
			if taken.Load() == 0 {
				ok(ping.Wait(w, "go", entity.Forever))
			}
			if _, err := large.Wait(w, "large", time.Minute); err != nil {
				return "", nil //nolint:nilerr // no more have come
			}
			ok(workflow.Step(w, "count", func(context.Context) (int32, error) { return taken.Add(1), nil }))
			return "", workflow.Continue(w, none)
		})
		s.start("a")
		send := s.inMethod(func(c entity.Ctx, runs testRuns) error { return large.Send(c, runs, "a", make([]byte, 950<<10)) })
		for range count {
			send("x")
		}
		time.Sleep(time.Second)
		equal(t, s.status("a").Untaken, 35)
		check(ping.Send(t.Context(), s.App(0), "a", 0))
		equal(t, s.result("a"), "<nil>")
		equal(t, taken.Load(), count)
	})
}

func TestANewRunInheritsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := map[string]bool{}
		s := newSite(t, 1, func(w workflow.Ctx) (string, error) {
			ok(workflow.Step(w, "step", func(ctx context.Context) (int, error) { keys[entity.TaskKey(ctx)] = true; return 0, nil }))
			first, err := ping.Wait(w, "first", 10*time.Second)
			second, _ := ping.Wait(w, "second", 10*time.Second)
			third, _ := ping.Wait(w, "third", 10*time.Second)
			return fmt.Sprint(first, second, third), err
		}, workflow.Retention(time.Minute))
		fromMethod := s.inMethod(func(c entity.Ctx, runs testRuns) error { return ping.Send(entity.WithKey(c, "m"), runs, "a", 9) })
		for n := 1; n <= 3; n++ {
			for range 2 {
				check(ping.SendOrStart(entity.WithKey(t.Context(), "k"), s.App(0), "a", none, n))
				fromMethod("x")
			}
			equal(t, s.result("a"), fmt.Sprint(n, " 9 0<nil>"))
			if n == 1 {
				time.Sleep(2 * time.Minute)
			} else {
				check(s.App(0).Delete(t.Context(), "a"))
			}
		}
		for range 2 { // at one time
			s.start("a")
			synctest.Wait()
			check(s.App(0).Delete(t.Context(), "a"))
		}
		equal(t, len(keys), 5)
		contains(t, ping.SendOrStart(t.Context(), s.App(0), "a", "text", 0), "has the type struct {}, not string")
	})
}

func TestSelectLosesNothing(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		seen := workflow.New("select", func(w workflow.Ctx, seen string) (string, error) {
			signals := []*workflow.Signal[int]{ping, pong}
			waits := []*workflow.Future[int]{waitIn(w, ping, "ping"), waitIn(w, pong, "pong")}
			for turn := range 2 {
				i := workflow.Select(w, fmt.Sprint("select ", turn), waits[0], waits[1])
				seen += fmt.Sprint(ok(waits[i].Get(w)))
				check(pause(w, fmt.Sprint("step ", turn), time.Minute)) // the other takes its signal meanwhile
				waits[i] = waitIn(w, signals[i], fmt.Sprint("again ", turn))
			}
			if len(seen) == 6 {
				return seen, nil
			}
			return "", workflow.Continue(w, seen)
		})
		runs := ok(seen.In(l.sandbox))
		check(runs.Start(t.Context(), "a", ""))
		for n, signal := range []*workflow.Signal[int]{pong, ping, pong, ping, pong, ping, pong} {
			check(signal.Send(t.Context(), runs, "a", n))
		}
		equal(t, ok(runs.Result(t.Context(), "a")), "012345")
		equal(t, ok(runs.Status(t.Context(), "a")).Untaken, 1)
	})
}

func TestASelectLoopGetsEverySignalInOrder(t *testing.T) {
	for _, replace := range []string{"before the step", "after the step"} {
		t.Run(replace, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				runs := ok(workflow.New("cart", func(w workflow.Ctx, items []int) ([]int, error) {
					added, done := waitIn(w, ping, "added"), waitIn(w, pong, "done")
					for turn := range 3 {
						if workflow.Select(w, fmt.Sprint("next ", turn), added, done) == 1 {
							return items, nil
						}
						items = append(items, ok(added.Get(w)))
						if replace == "before the step" {
							added = waitIn(w, ping, fmt.Sprint("added ", turn))
						}
						check(pause(w, fmt.Sprint("reserve ", turn), time.Second))
						if replace == "after the step" {
							added = waitIn(w, ping, fmt.Sprint("added ", turn))
						}
					}
					return nil, workflow.Continue(w, items)
				}).In(l.sandbox))
				check(runs.Start(t.Context(), "a", nil))
				for n := range 8 {
					check(ping.Send(t.Context(), runs, "a", n))
					time.Sleep(100 * time.Millisecond)
				}
				check(errors.Join(pong.Send(t.Context(), runs, "a", 0), ping.Send(t.Context(), runs, "a", 99)))
				equal(t, fmt.Sprint(ok(runs.Result(t.Context(), "a")), ok(runs.Status(t.Context(), "a")).Untaken), "[0 1 2 3 4 5 6 7] 1")
			})
		})
	}
}
