//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func TestTurnsWithoutProgressAreSlowed(t *testing.T) {
	for name, turn := range map[string]func(workflow.Ctx){
		"no step":        func(workflow.Ctx) {},
		"a pause of 0":   func(w workflow.Ctx) { _ = workflow.Sleep(w, "pause", 0) },
		"a short pause":  func(w workflow.Ctx) { _ = workflow.Sleep(w, "pause", time.Millisecond) },
		"a timeout of 0": func(w workflow.Ctx) { _, _ = ping.Wait(w, "wait", 0) },
		"the time":       func(w workflow.Ctx) { workflow.Now(w, "now") },
		"a failing step": func(w workflow.Ctx) { _ = writing(w, "step", func(context.Context) error { return errDeclined }) },
		"a signal that it gives back": func(w workflow.Ctx) {
			unread := waitIn(w, pong, "unread")
			workflow.Select(w, "select", workflow.Go(w, func(workflow.Ctx) (int, error) { return 0, nil }), unread)
		},
	} {
		bubble(t, name, func(t *testing.T) {
			s := newSite(t, 1, func(w workflow.Ctx) (string, error) {
				turn(w)
				return "", workflow.Continue(w, none)
			})
			s.start("a")
			check(pong.Send(t.Context(), s.App(0), "a", 0))
			time.Sleep(10 * time.Second)
			if turns := s.status("a").Continued; turns < 90 || turns > 100 {
				t.Errorf("it has continued %d times in 10 s", turns)
			}
			contains(t, s.why(), `1 run whose turns are slowed because they make no progress; the first is "a"`)
			check(s.App(0).Cancel(t.Context(), "a"))
			equal(t, s.result("a"), workflow.ErrCancelled.Error())
			equal(t, strings.Contains(s.why(), "slowed"), false)
		})
	}
}

func TestAChildThatStartsNothingIsNoProgress(t *testing.T) {
	child := workflow.New("child", func(workflow.Ctx, entity.None) (string, error) { return "", nil })
	for name, start := range map[string]func(workflow.Ctx, string){
		"child":  func(w workflow.Ctx, id string) { ok(workflow.Child(w, "child", child, id, none)) },
		"detach": func(w workflow.Ctx, id string) { check(workflow.Detach(w, "child", child, id, none)) },
	} {
		bubble(t, name, func(t *testing.T) {
			s := newSite(t, 1, func(w workflow.Ctx) (string, error) {
				start(w, map[string]string{"fixed": "one", "fresh": w.ChildID("child")}[w.ID()])
				return "", workflow.Continue(w, none)
			})
			ok(child.Join(s.Node(0), few))
			s.db.delay.Store(int64(2 * time.Millisecond))
			s.start("fixed")
			s.start("fresh")
			time.Sleep(3 * time.Second)
			if fixed, fresh := s.status("fixed").Continued, s.status("fresh").Continued; fixed < 10 || fixed > 31 || fresh < 60 {
				t.Errorf("%d turns with one ID and %d with new ones, want up to 31 and over 60", fixed, fresh)
			}
			contains(t, s.why(), `1 run whose turns are slowed because they make no progress; the first is "fixed"`)
			s.Kill(0)
			time.Sleep(time.Second)
		})
	}
}

func TestTurnsWithProgressAreNotSlowed(t *testing.T) {
	for name, turn := range map[string]func(workflow.Ctx){
		"a step":   func(w workflow.Ctx) { check(pause(w, "step", time.Millisecond)) },
		"a call":   func(w workflow.Ctx) { ok(workflow.Call(w, "call", Reserve, "x", 1)) },
		"a signal": func(w workflow.Ctx) { ok(ping.Wait(w, "wait", entity.Forever)) },
	} {
		bubble(t, name, func(t *testing.T) {
			s := newSite(t, 1, func(w workflow.Ctx) (string, error) { return "", nil })
			runs := ok(workflow.New("loop", func(w workflow.Ctx, n int) (int, error) {
				turn(w)
				if n == 200 {
					return n, nil
				}
				return 0, workflow.Continue(w, n+1)
			}).Join(s.Node(0), few))
			time.Sleep(time.Minute)
			began := time.Now()
			check(runs.Start(t.Context(), "a", 0))
			for i := 0; name == "a signal" && i <= 200; i++ {
				check(ping.Send(t.Context(), runs, "a", i))
			}
			ok(runs.Result(t.Context(), "a"))
			if took := time.Since(began); took > 5*time.Second {
				t.Errorf("200 turns took %v", took)
			}
		})
	}
}

func TestSlowedRunsLeaveTheirSlotsToOthers(t *testing.T) {
	bubble(t, "one slot", func(t *testing.T) {
		s := newSite(t, 1, func(w workflow.Ctx) (string, error) {
			if w.ID() == "good" {
				return "done", nil
			}
			return "", workflow.Continue(w, none)
		}, workflow.Parallel(1))
		for i := range 3 {
			s.start(fmt.Sprint(i))
		}
		time.Sleep(3 * time.Second)
		began := time.Now()
		s.start("good")
		equal(t, s.result("good"), "done<nil>")
		equal(t, time.Since(began) < time.Second, true)
		contains(t, s.why(), "3 runs whose turns are slowed")
	})
}

func TestABranchThatIgnoresItsCancellationEnds(t *testing.T) {
	loops := map[string]func(w workflow.Ctx, i int){
		"wait": func(w workflow.Ctx, i int) { _, _ = ping.Wait(w, fmt.Sprint("wait ", i), entity.Forever) },
		"step and sleep": func(w workflow.Ctx, i int) {
			_ = pause(w, fmt.Sprint("beat ", i), time.Second)
			_ = workflow.Sleep(w, fmt.Sprint("sleep ", i), time.Hour)
		},
		"race": func(w workflow.Ctx, i int) {
			workflow.Race(w, fmt.Sprint("race ", i), waitIn(w, ping, fmt.Sprint("wait ", i)), sleepIn(w, fmt.Sprint("sleep ", i), time.Hour))
		},
		"each": func(w workflow.Ctx, i int) {
			_, _ = workflow.Each(w, fmt.Sprint("each ", i), []int{0}, 1, func(w workflow.Ctx, _ int) (int, error) { return ping.Wait(w, "wait", time.Hour) })
		},
	}
	for name, loop := range loops {
		for _, how := range []string{"returns", "continues", "fails", "wins a race", "is cancelled"} {
			t.Run(name+", and the function "+how, func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					var rounds atomic.Int32
					l.start(func(w workflow.Ctx) (string, error) {
						l.undo(w, "undo")
						listener := workflow.Go(w, func(w workflow.Ctx) (int, error) {
							for i := 0; ; i++ {
								rounds.Add(1)
								loop(w, i)
							}
						})
						switch how {
						case "wins a race":
							workflow.Race(w, "race", sleepIn(w, "winner", 10*time.Second), listener)
							_, err := listener.Get(w)
							is(t, err, workflow.ErrCancelled)
							return "", l.do(w, "after")
						case "is cancelled":
							return "", errors.Join(pause(w, "slow", 90*time.Second), workflow.Sleep(w, "sleep", time.Hour))
						}
						err := workflow.Sleep(w, "sleep", 50*time.Second)
						if how == "continues" && err == nil {
							return "", workflow.Continue(w, none)
						} else if how == "fails" {
							return "", errDeclined
						}
						return "", err
					})
					switch how {
					case "returns":
						l.expect(workflow.Succeeded, "")
						equal(t, rounds.Load() < 300, true)
					case "fails":
						l.expect(workflow.Failed, "undo")
					case "wins a race":
						l.expect(workflow.Succeeded, "after")
					default:
						check(l.Cancel(t.Context(), "a"))
						equal(t, l.expect(workflow.Cancelled, "undo").Continued, map[string]int{"continues": 1}[how])
					}
					if stored := len(ok(l.Steps(t.Context(), "a"))); stored > 400 {
						t.Errorf("it has stored %d steps", stored)
					}
				})
			})
		}
	}
}

func TestACancelledBranchThatEndsKeepsItsResult(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(func(w workflow.Ctx) (string, error) {
			return workflow.Go(w, func(w workflow.Ctx) (string, error) {
				sent := 0
				for i := range 3000 {
					if pause(w, fmt.Sprint(i), 25*time.Second) == nil {
						sent++
					}
				}
				return fmt.Sprint(sent), nil
			}).Get(w)
		})
		check(l.Cancel(t.Context(), "a"))
		equal(t, l.result(), "3<nil>")
	})
}
