//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// A timer can become due after an execution has made its decisions and before it plans its wait. Virtual
// time stands still in between, so this test uses the real clock, and timers about as long as a commit.
func TestATimerThatBecomesDueDuringAnExecutionFires(t *testing.T) {
	for _, kind := range []string{"sleep", "timeout", "sleep beside a wait"} {
		t.Run(kind, func(t *testing.T) {
			sandbox := entity.NewStrictSandbox()
			defer sandbox.Close()
			runs, err := workflow.New("timers", func(w workflow.Ctx, _ entity.None) (_ string, err error) {
				if kind == "sleep beside a wait" {
					workflow.Go(w, func(w workflow.Ctx) (string, error) { return Rejected.Wait(w, "never", entity.Forever) })
				}
				for i := range 1000 {
					name, d := fmt.Sprint(i), time.Duration(1+i%200)*time.Microsecond
					if kind == "timeout" {
						_, err = Approved.Wait(w, name, d)
					} else {
						err = workflow.Sleep(w, name, d)
					}
					if err != nil && !errors.Is(err, workflow.ErrTimeout) {
						return "", err
					}
				}
				return "done", nil
			}).In(sandbox)
			check(err)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			check(runs.Start(ctx, "1", entity.None{}))
			if got, err := runs.Result(ctx, "1"); got != "done" {
				t.Errorf("the result is %q, %v; want done", got, err)
			}
		})
	}
}
