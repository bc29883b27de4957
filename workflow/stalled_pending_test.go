package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// A compensation makes a run store the start of each step. That must not change what a stalled run lists as pending.
func TestAStalledRunListsNoStepThatHasOnlyPanicked(t *testing.T) {
	type compensation = func(workflow.Ctx) error
	registers := map[string]func(w workflow.Ctx, step string, f compensation){
		"OnFailure": func(w workflow.Ctx, _ string, f compensation) { w.OnFailure("on failure", f) },
		"Finally":   func(w workflow.Ctx, _ string, f compensation) { w.Finally("finally", f) },
		"Undo":      workflow.Ctx.Undo,
	}
	for name, register := range registers {
		for panicsIn, want := range map[int]string{1: "[]", 2: "[charge]"} {
			t.Run(fmt.Sprint(name, "/attempt ", panicsIn), func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					charging := func(step string, attempt func(context.Context) (string, error)) function {
						return func(w workflow.Ctx) (string, error) {
							register(w, step, func(w workflow.Ctx) error { return l.do(w, "refund") })
							return workflow.Step(w, step, attempt)
						}
					}
					l.start(charging("charge", func(ctx context.Context) (string, error) {
						if entity.TaskAttempt(ctx) == panicsIn {
							panic("boom")
						}
						return "", errors.New("no reply")
					}))
					detail := ok(l.Inspect(t.Context(), "a"))
					equal(t, fmt.Sprint(names(l.expect(workflow.Stalled, "").Pending)), want)
					equal(t, fmt.Sprint(names(detail.Pending)), want)
					equal(t, detail.Steps[0].Name, "charge")

					// The stored start still protects the step from being renamed, and still gets it undone.
					declined := func(context.Context) (string, error) { return "", entity.Error("declined") }
					l.deploy(charging("pay", declined))
					check(l.Retry(t.Context(), "a"))
					contains(t, l.expect(workflow.Stalled, "").Error, "diverged")
					l.deploy(charging("charge", declined))
					check(l.Retry(t.Context(), "a"))
					l.expect(workflow.Failed, "refund")
				})
			})
		}
	}
}

func TestAStalledRunListsTheStepOfACompensationThatHasPanicked(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(func(w workflow.Ctx) (string, error) {
			w.OnFailure("on failure", func(w workflow.Ctx) error {
				_, err := workflow.Step(w, "refund", func(context.Context) (int, error) { panic("boom") })
				return err
			})
			return "", errors.New("no carrier")
		})
		equal(t, fmt.Sprint(names(l.expect(workflow.Stalled, "").Pending)), "[refund]")
	})
}
