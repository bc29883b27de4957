package workflow_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func ExampleUndoStep() {
	payments := map[string]int{} // of an outside service, by idempotency key
	void := func(_ context.Context, key string) error {
		_, err := fmt.Println("voided", payments[key])
		return err
	}
	bookings := workflow.New("booking", func(w workflow.Ctx, cents int) (int, error) {
		w.Undo("charge", workflow.UndoStep("refund", void))
		_, err := workflow.Step(w, "charge", func(ctx context.Context) (int, error) {
			payments[entity.TaskKey(ctx)] = cents
			return cents, nil
		})
		if err != nil {
			return 0, err
		}
		return 0, entity.Error("sold out")
	})
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx := ok(entity.Join(context.Background(), sandbox, entity.Sharding{}, bookings))

	fmt.Println(bookings.Start(ctx, "b1", 250))
	_, err := bookings.Result(ctx, "b1")
	fmt.Println(err)
	// Unordered output:
	// <nil>
	// voided 250
	// sold out
}
