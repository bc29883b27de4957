package workflow_test

import (
	"context"
	"fmt"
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
