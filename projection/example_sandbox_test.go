package projection_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
)

func ExampleIn() {
	counters := entity.EventSourced("counter", func(sum *int, e any) { *sum += e.(int) }, entity.Event[int]("added"))
	add := entity.Method(counters, "add", func(_ *int, c entity.Ctx, n int) (entity.None, error) {
		c.Emit(n)
		return entity.None{}, nil
	})
	show := func(_ context.Context, events []projection.Event) error {
		for _, e := range events {
			fmt.Println(e.Entity, e.Name, e.Value)
		}
		return nil
	}

	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	client := must(counters.In(sandbox))
	audit := must(projection.In(sandbox, client, projection.Config{Name: "audit", Handler: projection.AtLeastOnce(show, nil)}))
	must(add(ctx, client, "visits", 5))
	fmt.Println(audit.CatchUp(ctx))
	// Output:
	// visits added 5
	// <nil>
}
