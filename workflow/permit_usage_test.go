//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func TestNoPermitIsIdleWhileStepsWait(t *testing.T) {
	for name, c := range map[string]struct{ nodes, parallel, runs, steps int }{
		"many runs":            {3, 1000, 50, 4},
		"few runs":             {1, 1000, 2, 100},
		"one slot":             {1, 1, 2, 100},
		"as many slots as fit": {1, 5, 50, 4},
	} {
		bubble(t, name, func(t *testing.T) {
			limit := entity.NewLimit("api", entity.Total(20))
			s := limitedSite(t, c.nodes, limit, func(w workflow.Ctx) (string, error) {
				return "", forEach(w, c.steps, c.steps, func(w workflow.Ctx, _ int) error { return spend(w, "work", 10*time.Second, limit.For("a")) })
			}, workflow.Parallel(c.parallel))
			began := time.Now()
			for i := range c.runs {
				s.start(fmt.Sprint(i))
			}
			for i := range c.runs {
				equal(t, s.result(fmt.Sprint(i)), "<nil>")
			}
			if took := time.Since(began); took > 115*time.Second {
				t.Errorf("ten rounds of 10 s have taken %v", took)
			}
		})
	}
}

func TestAPermitOutlastsNoHolder(t *testing.T) {
	for name, end := range map[string]func(*site){
		"timed out":  func(*site) { time.Sleep(time.Minute) },
		"terminated": func(s *site) { check(s.App(0).Terminate(s.t.Context(), "holder", "")) },
		"deleted":    func(s *site) { check(s.App(0).Delete(s.t.Context(), "holder")) },
		"cancelled":  func(s *site) { check(s.App(0).Cancel(s.t.Context(), "holder")) },
	} {
		bubble(t, name, func(t *testing.T) {
			s := limitedSite(t, 3, single, func(w workflow.Ctx) (string, error) {
				takes := map[string]time.Duration{"holder": time.Hour}[w.ID()]
				work := func(ctx context.Context) error { return pass(ctx, takes) }
				return "", writing(w, "work", work, single.For("a"), entity.Timeout(time.Minute), entity.Interruptible())
			})
			s.start("holder")
			time.Sleep(time.Second)
			s.start("next")
			end(s)
			time.Sleep(2 * time.Second)
			equal(t, s.status("next").Status, workflow.Succeeded)
		})
	}
}

func TestWorkThatHasLeftTheQueueUsesNoGrantOfARate(t *testing.T) {
	bubble(t, "three nodes", func(t *testing.T) {
		limit := entity.NewLimit("api", entity.Rate(1, time.Minute))
		s := limitedSite(t, 3, limit, func(w workflow.Ctx) (string, error) { return "", spend(w, "work", 0, limit.For("a")) }, workflow.Deadline(50*time.Second))
		for i := range 30 {
			s.start(fmt.Sprint(i))
		}
		time.Sleep(20 * time.Second)
		for i := range 15 {
			_ = s.App(0).Cancel(t.Context(), fmt.Sprint(i)) // one has finished
		}
		s.start("last")
		equal(t, s.result("last"), "<nil>")
	})
}

// Runs of several shapes compete for few slots and permits, while they are woken and cancelled and nodes are replaced.
func TestAllRunsEndUnderScarceSlotsAndPermits(t *testing.T) {
	for seed := range uint64(3) {
		bubble(t, fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			options := []entity.LimitOption{entity.Total(3), entity.PerKey(1 + random.IntN(2)), entity.Rate(2, time.Second)}
			limit := entity.NewLimit("api", options[:1+seed%3]...)
			var running atomic.Int32
			var unfinished sync.Map // the steps that have begun
			step := func(w workflow.Ctx, n int, limited bool) error {
				var options []entity.Option
				if limited {
					options = append(options, limit.For(fmt.Sprint(n%3)))
				}
				return writing(w, fmt.Sprint("step", limited), func(ctx context.Context) error {
					if limited {
						defer running.Add(-1)
						at := running.Add(1)
						if at > 3 {
							t.Errorf("%d steps run at once", at)
						}
					}
					unfinished.Store(entity.TaskKey(ctx), w.ID())
					err := pass(ctx, time.Duration(n%7)*time.Second)
					if err == nil && n%5 == 0 && entity.TaskAttempt(ctx) == 1 {
						err = errors.New("busy")
					}
					if err == nil {
						unfinished.Delete(entity.TaskKey(ctx))
					}
					return err
				}, options...)
			}
			s := limitedSite(t, 1+2*int(seed%2), limit, func(w workflow.Ctx) (string, error) {
				n := ok(strconv.Atoi(w.ID()))
				return "", forEach(w, 1+n%6, 1+n%4, func(w workflow.Ctx, i int) error {
					if (n+i)%3 == 0 {
						return errors.Join(step(w, n+i, false), step(w, n+i, true))
					}
					return step(w, n+i, n%8 != 0)
				})
			}, workflow.Parallel(1+random.IntN(2)))
			const runs = 30
			cancelled := map[string]bool{}
			for i := range runs {
				s.start(fmt.Sprint(i))
				time.Sleep(time.Duration(random.IntN(3000)) * time.Millisecond)
				id, node, action := fmt.Sprint(random.IntN(i+1)), random.IntN(s.Size()), random.IntN(12)
				switch action {
				case 0:
					s.Kill(node)
					check(s.Restart(node))
				case 1:
					check(s.Restart(node))
				case 2, 3:
					cancelled[id] = true
					_ = s.App(0).Cancel(t.Context(), id) // it may have finished
				case 4, 5:
					_ = s.App(0).Wake(t.Context(), id)
				}
			}
			for i := range runs {
				id := fmt.Sprint(i)
				if got := s.result(id); got != "<nil>" && (!cancelled[id] || !strings.Contains(got, workflow.ErrCancelled.Error())) {
					t.Errorf("run %s: %s; %s", id, got, s.why())
				}
			}
			for _, id := range unfinished.Range {
				t.Errorf("a step of run %s has begun, and has not finished", id)
			}
		})
	}
}

func TestEachWaitingStepKeepsItsOwnDeadline(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		limit := entity.NewLimit("api", entity.Total(1))
		check(limit.In(l.sandbox))
		deadlines := []time.Duration{time.Hour, 5 * time.Second, time.Hour, 25 * time.Second, 15 * time.Second, time.Hour, 7 * time.Second}
		l.deploy(func(w workflow.Ctx) (string, error) {
			began := workflow.Now(w, "began")
			ends, err := workflow.Each(w, "each", deadlines, len(deadlines), func(w workflow.Ctx, d time.Duration) (string, error) {
				step := workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, spend(w, "work", 10*time.Second, limit.For("a")) })
				winner := workflow.Race(w, "race", step, sleepIn(w, "deadline", d))
				return fmt.Sprint(winner, "@", workflow.Now(w, "ended").Sub(began).Round(time.Second)), nil
			})
			return fmt.Sprint(ends), err
		})
		check(l.Start(t.Context(), "a", none))
		equal(t, ok(l.Result(t.Context(), "a")), "[0@10s 1@5s 0@20s 1@25s 1@15s 0@40s 1@7s]")
	})
}
