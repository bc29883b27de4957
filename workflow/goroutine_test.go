//go:build full || acceptance

package workflow_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/workflow"
)

func TestACtxOnAnotherGoroutineStallsOnlyItsRun(t *testing.T) {
	inGroup := func(w workflow.Ctx, goroutines int) (string, error) {
		var group sync.WaitGroup
		for i := range goroutines {
			group.Go(func() { _ = pause(w, fmt.Sprint("ship ", i), time.Second) })
		}
		group.Wait()
		return "shipped", nil
	}
	for name, f := range map[string]function{
		"one goroutine":   func(w workflow.Ctx) (string, error) { return inGroup(w, 1) },
		"many goroutines": func(w workflow.Ctx) (string, error) { return inGroup(w, 20) },
		"inside a step": func(w workflow.Ctx) (string, error) {
			return workflow.Step(w, "all", func(context.Context) (string, error) { return inGroup(w, 3) })
		},
		"a channel": func(w workflow.Ctx) (string, error) { //nolint:unparam // the cases share one signature
			result := make(chan error)
			go func() { result <- workflow.Sleep(w, "wait", time.Second) }()
			select {
			case err := <-result:
				return "", err
			case <-time.After(50 * time.Second):
				return "", errDeclined
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				l.start(f)
				run := ok(l.Status(t.Context(), "a"))
				equal(t, run.Status, workflow.Stalled)
				contains(t, run.Error, "workflow.Go")
				equal(t, len(ok(l.Steps(t.Context(), "a"))), 0)

				var nested func(w workflow.Ctx, depth int) (string, error)
				nested = func(w workflow.Ctx, depth int) (string, error) {
					if err := pause(w, fmt.Sprint(depth), 0); err != nil || depth == 100 {
						return "fixed", err
					}
					return nested(w, depth+1)
				}
				l.deploy(func(w workflow.Ctx) (string, error) { return nested(w, 0) })
				check(l.Retry(t.Context(), "a"))
				equal(t, l.result(), "fixed<nil>")
			})
		})
	}
}
