package workflow_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func ExampleStartVersion() {
	pay := func(w workflow.Ctx, _ entity.None) (int, error) { return w.Version(), nil }
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	payments := workflow.New("pay", pay, workflow.Version(2), workflow.StartVersion(1))
	runs, err := payments.In(sandbox)
	check(err)
	check(runs.Start(ctx, "order-1", entity.None{}))
	fmt.Println(runs.Result(ctx, "order-1"))
	// Output: 1 <nil>
}

func ExampleCtx_Alias() {
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	capture := func(context.Context) (int, error) { return 100, nil }
	before := workflow.New("pay", func(w workflow.Ctx, _ entity.None) (int, error) {
		return workflow.Step(w, w.Alias("charge", "capture"), capture)
	})
	after := workflow.New("pay", func(w workflow.Ctx, _ entity.None) (int, error) {
		return workflow.Step(w, w.Alias("capture", "charge"), capture)
	})
	runs, err := before.In(sandbox)
	check(err)
	check(runs.Start(ctx, "order-1", entity.None{}))
	fmt.Println(runs.Result(ctx, "order-1"))
	runs, err = after.In(sandbox)
	check(err)
	fmt.Println(runs.Check(ctx, "order-1")) // the stored run fits the new code
	// Output:
	// 100 <nil>
	// <nil>
}

func ExampleRemoved() {
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	type withCoupon struct {
		Cents  int
		Coupon string
	}
	type without struct{ Cents int }
	before, err := workflow.New("bill", func(_ workflow.Ctx, o withCoupon) (int, error) { return o.Cents, nil }).In(sandbox)
	check(err)
	check(before.Start(ctx, "order-1", withCoupon{250, "SPRING"}))
	fmt.Println(before.Result(ctx, "order-1"))
	after, err := workflow.New("bill", func(_ workflow.Ctx, o without) (int, error) { return o.Cents, nil }, workflow.Removed("Coupon")).In(sandbox)
	check(err)
	fmt.Println(after.Check(ctx, "order-1")) // without the option, the run would stall at its coupon
	// Output:
	// 250 <nil>
	// <nil>
}

func ExampleManager_Check() {
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	deploy := func(step string) *workflow.Runs[entity.None, int] {
		runs, err := workflow.New("pay", func(w workflow.Ctx, _ entity.None) (int, error) {
			return workflow.Step(w, step, func(context.Context) (int, error) { return 100, nil })
		}).In(sandbox)
		check(err)
		return runs
	}
	runs := deploy("charge")
	check(runs.Start(ctx, "order-1", entity.None{}))
	_, err := runs.Result(ctx, "order-1")
	check(err)
	fmt.Println(runs.Check(ctx, "order-1"))
	fmt.Printf("%.23v\n", deploy("renamed").Check(ctx, "order-1"))
	// Output:
	// <nil>
	// the replay has diverged
}
