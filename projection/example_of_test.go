package projection_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
)

func ExampleOf() {
	counters := entity.EventSourced("counter", func(sum *int, e any) { *sum += e.(int) }, entity.Event[int]("added"))
	add := entity.Method(counters, "add", func(_ *int, c entity.Ctx, n int) (entity.None, error) {
		c.Emit(n)
		return entity.None{}, nil
	})
	audit := projection.Config{Name: "audit", Handler: projection.AtLeastOnce(func(ctx context.Context, events []projection.Event) error {
		for _, e := range events {
			entity.Get[chan string](ctx) <- fmt.Sprint(e.Entity, " ", e.Name, " ", e.Value)
		}
		return nil
	}, nil)}

	sandbox, lines := entity.NewStrictSandbox(), make(chan string)
	defer sandbox.Close()
	entity.Provide(sandbox, lines)
	ctx := must(entity.Join(context.Background(), sandbox, entity.Sharding{}, counters, projection.Of(counters, audit)))
	must(add(ctx, counters, "visits", 5))
	fmt.Println(<-lines)
	// Output: visits added 5
}
