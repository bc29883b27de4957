package workflow_test

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// A replay that takes another path stalls its run. A retry goes on once the cause is gone.
func ExampleManager_Retry_divergence() {
	var useNewBank atomic.Bool
	payment := workflow.New("payment", func(w workflow.Ctx, _ entity.None) (string, error) {
		bank := "old bank"
		if useNewBank.Load() { // the mistake: a step should return this
			bank = "new bank"
		}
		return workflow.Step(w, bank, func(context.Context) (string, error) {
			fmt.Println("charged at the", bank)
			useNewBank.Store(true) // an operator changes the flag meanwhile
			return "paid", nil
		})
	})

	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	payments, err := payment.In(sandbox)
	check(err)
	check(payments.Start(ctx, "order-1", entity.None{}))
	_, err = payments.Result(ctx, "order-1")
	fmt.Println("stalled:", err != nil)

	useNewBank.Store(false)
	check(payments.Retry(ctx, "order-1"))
	fmt.Println(payments.Result(ctx, "order-1"))
	// Output:
	// charged at the old bank
	// stalled: true
	// paid <nil>
}

// A deployment has removed a step that a run has stored.
func ExampleManager_Skip() {
	var mailRemoved atomic.Bool
	order := workflow.New("order", func(w workflow.Ctx, _ entity.None) (string, error) {
		if !mailRemoved.Load() {
			_, err := workflow.Step(w, "mail", func(context.Context) (entity.None, error) {
				mailRemoved.Store(true) // stands for the deployment
				return entity.None{}, nil
			})
			if err != nil {
				return "", err
			}
		}
		return workflow.Step(w, "ship", func(context.Context) (string, error) { return "shipped", nil })
	})

	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	orders, err := order.In(sandbox)
	check(err)
	check(orders.Start(ctx, "order-1", entity.None{}))
	_, err = orders.Result(ctx, "order-1")
	fmt.Println("stalled:", err != nil)

	differences, err := orders.Skip(ctx, "order-1", workflow.DryRun())
	check(err)
	for _, d := range differences {
		fmt.Printf("%s: %s\n", d.Name, d.Warning)
	}
	_, err = orders.Skip(ctx, "order-1")
	check(err)
	fmt.Println(orders.Result(ctx, "order-1"))
	// Output:
	// stalled: true
	// mail: passed over
	// shipped <nil>
}
