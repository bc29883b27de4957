package workflow_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func ExampleAsCancelled() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	do := func(w workflow.Ctx, name string) error {
		_, err := workflow.Step(w, name, func(context.Context) (int, error) { return fmt.Println(name) })
		return err
	}
	runs := ok(workflow.New("order", func(w workflow.Ctx, _ entity.None) (string, error) {
		w.Undo("charge", func(w workflow.Ctx) error { return do(w, "refund") })
		if err := do(w, "charge"); err != nil {
			return "", err
		}
		return workflow.Step(w, "ship", func(context.Context) (string, error) { return "", errors.New("no carrier") })
	}).In(sandbox))

	ctx := context.Background()
	check(runs.Start(ctx, "order-1", entity.None{}))
	for u, err := range runs.Watch(ctx, "order-1", 0) {
		if ok(u, err).Value.Failing {
			break
		}
	}
	check(runs.Terminate(ctx, "order-1", "fraud"))
	ok(runs.Restart(ctx, "order-1", workflow.AsCancelled()))
	_, err := runs.Result(ctx, "order-1")
	fmt.Println(errors.Is(err, workflow.ErrCancelled))
	// Output:
	// charge
	// refund
	// true
}
