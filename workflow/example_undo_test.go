package workflow_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// The bank takes the first charge, but its reply is lost. The undo voids that charge, and a restart makes a new one.
func ExampleCtx_Undo() {
	charges, blocked, reply := map[string]bool{}, map[string]bool{}, errors.New("no reply")
	pay := func(w workflow.Ctx, _ entity.None) (none entity.None, _ error) {
		w.Undo("charge", func(w workflow.Ctx) error {
			_, err := workflow.Step(w, "void", func(context.Context) (entity.None, error) {
				delete(charges, w.UndoKey())
				blocked[w.UndoKey()] = true // in case the charge arrives only now
				return none, nil
			})
			return err
		})
		return workflow.Step(w, "charge", func(ctx context.Context) (entity.None, error) {
			if blocked[entity.TaskKey(ctx)] {
				return none, entity.Error("the charge was voided")
			}
			charges[entity.TaskKey(ctx)] = true
			return none, reply
		}, entity.Attempts(1))
	}
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	runs, err := workflow.New("pay", pay).In(sandbox)
	check(err)
	check(runs.Start(ctx, "order-1", entity.None{}))
	_, err = runs.Result(ctx, "order-1")
	fmt.Println(len(charges), err)

	reply = nil
	_, err = runs.Restart(ctx, "order-1")
	check(err)
	_, err = runs.Result(ctx, "order-1")
	fmt.Println(len(charges), err)
	// Output:
	// 0 no reply
	// 1 <nil>
}
