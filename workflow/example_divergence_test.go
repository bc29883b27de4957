package workflow_test

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func ExampleStrictReplay() {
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
	}, workflow.StrictReplay())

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
