//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func TestPausedRunsStayUnderControl(t *testing.T) {
	bubble(t, "three nodes", func(t *testing.T) {
		ctx, limit := t.Context(), entity.NewLimit("api")
		s := limitedSite(t, 3, limit, func(w workflow.Ctx) (string, error) {
			work := workflow.Go(w, func(w workflow.Ctx) (int, error) {
				return 0, writing(w, "work", func(ctx context.Context) error {
					if entity.TaskAttempt(ctx) == 1 {
						return entity.RetryAfter(5*time.Second, errors.New("busy"))
					}
					return nil
				})
			})
			workflow.Race(w, "race", work, waitIn(w, ping, "ping"))
			return "", workflow.Sleep(w, "end", time.Millisecond) // returns any cancellation
		}, workflow.StepDefaults(limit.For("acme")), workflow.Deadline(time.Minute))
		s.start("begun")
		time.Sleep(2 * time.Second)
		check(limit.Pause(ctx, s.Node(1), "acme"))
		for _, id := range []string{"signalled", "cancelled", "late"} {
			s.start(id)
		}
		time.Sleep(10 * time.Second)
		check(errors.Join(ping.Send(ctx, s.App(0), "signalled", 1), s.App(0).Cancel(ctx, "cancelled"), s.App(0).Cancel(ctx, "begun")))
		time.Sleep(time.Second)
		equal(t, s.status("signalled").Status, workflow.Succeeded)
		equal(t, s.status("cancelled").Status, workflow.Cancelled)
		equal(t, s.status("late").Status, workflow.Running)
		time.Sleep(time.Minute)
		contains(t, s.result("late"), "deadline")
		equal(t, s.status("begun").Status, workflow.Running)
		contains(t, s.why(), "begun")
		contains(t, s.why(), `key "acme" has been paused for 1m1`)
		check(limit.Resume(ctx, s.Node(2), "acme"))
		time.Sleep(time.Second)
		equal(t, s.status("begun").Status, workflow.Cancelled)
	})
}

func TestWaitingForAPausedLimitCostsNoWrites(t *testing.T) {
	for _, end := range []string{"resumed", "no longer limited", "timed out"} {
		bubble(t, end, func(t *testing.T) {
			ctx, limit := t.Context(), entity.NewLimit("api")
			f := func(w workflow.Ctx) (string, error) {
				work := workflow.Go(w, func(w workflow.Ctx) ([]int, error) {
					return workflow.Each(w, "items", make([]int, len(w.ID())), 3, func(w workflow.Ctx, _ int) (int, error) { return 0, pause(w, "work", 0) })
				})
				return []string{"done", "timed out"}[workflow.Race(w, "race", work, sleepIn(w, "timeout", 4*time.Minute))], nil
			}
			s := limitedSite(t, 2, limit, f, workflow.StepDefaults(limit.For("acme")))
			check(limit.Pause(ctx, s.Node(0), "acme"))
			ids, stored := []string{"a", "b", "cc", "ddd"}, map[string]int{}
			for _, id := range ids {
				s.start(id)
				time.Sleep(5 * time.Second)
				stored[id] = len(s.events(id))
			}
			for range 2 {
				s.redeploy()
				time.Sleep(20 * time.Second)
			}
			for _, id := range ids {
				equal(t, len(s.events(id)), stored[id])
			}
			contains(t, s.why(), "has been paused")
			want := "done"
			switch end {
			case "resumed":
				check(limit.Resume(ctx, s.Node(0), "acme"))
			case "no longer limited":
				s.flow.Store(declare(f))
				s.redeploy()
			default:
				want = end
			}
			for _, id := range ids {
				equal(t, s.result(id), want+"<nil>")
			}
		})
	}
}
