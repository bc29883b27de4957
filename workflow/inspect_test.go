package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func ExampleManager_Inspect() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	_, err := Stocks.In(sandbox)
	check(err)
	orders, err := Checkout.In(sandbox)
	check(err)
	ctx := context.Background()
	check(orders.Start(ctx, "order-1", Order{"lamps", 2}))
	check(Confirmed.Send(ctx, orders, "order-1", entity.None{}))
	_, err = orders.Result(ctx, "order-1")
	check(err)

	run, err := orders.Inspect(ctx, "order-1")
	check(err)
	fmt.Println(run.Status)
	for _, step := range run.Steps {
		fmt.Println(step.Kind, step.Name)
	}
	// Output:
	// succeeded
	// call reserve
	// step charge
	// signal confirmation
}

func TestAWorkflowThatIsNotJoinedReturnsErrors(t *testing.T) {
	var m *workflow.Manager
	errs := map[string]error{"Cancel": m.Cancel(t.Context(), "a"), "Retry": m.Retry(t.Context(), "a"), "Watch": nil, "List": nil}
	_, errs["Status"] = m.Status(t.Context(), "a")
	_, errs["Steps"] = m.Steps(t.Context(), "a")
	_, errs["Export"] = m.Export(t.Context(), "a")
	_, errs["Inspect"] = m.Inspect(t.Context(), "a")
	_, errs["Replay"] = m.Replay(t.Context(), "a", nil)
	for _, err := range m.Watch(t.Context(), "a", 0) {
		errs["Watch"] = err
	}
	for _, err := range m.List(t.Context(), workflow.Running, 0) {
		errs["List"] = err
	}
	for name, err := range errs {
		if !errors.Is(err, entity.ErrNotJoined) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
