package workflow_test

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// Energy that was delivered is billed, although the run is cancelled during the session.
func ExampleWithoutCancel() {
	Unplugged, switchedOn := workflow.NewSignal[int]("unplugged"), make(chan struct{})
	switchOn := func(ctx context.Context) (time.Time, error) {
		close(switchedOn)
		return time.Now(), ctx.Err()
	}
	session := func(w workflow.Ctx, _ entity.None) (string, error) {
		return workflow.WithoutCancel(w, func(w workflow.Ctx) (string, error) {
			if _, err := workflow.Step(w, "switch on", switchOn); err != nil {
				return "", err
			}
			kWh, err := Unplugged.Wait(w, "unplugged", 24*time.Hour)
			if err != nil {
				return "", err
			}
			return workflow.Step(w, "bill", func(context.Context) (string, error) { return fmt.Sprint("billed ", kWh, " kWh"), nil })
		})
	}

	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	sessions, err := workflow.New("session", session).In(sandbox)
	check(err)
	check(sessions.Start(ctx, "c5", entity.None{}))
	<-switchedOn
	check(sessions.Cancel(ctx, "c5"))
	check(Unplugged.Send(ctx, sessions, "c5", 12))
	fmt.Println(sessions.Result(ctx, "c5"))
	// Output: billed 12 kWh <nil>
}
