package entity_test

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/troupe-go/troupe/entity"
)

// Distribute calls all racks at once, so that it waits for one round trip instead of one for each rack.
var Distribute = entity.Transaction(Racks, "distribute", func(s *Rack, c entity.Ctx, to []string) (int, error) {
	var calls sync.WaitGroup
	errs := make([]error, len(to))
	for i, id := range to {
		calls.Go(func() { _, errs[i] = Stack(c, Racks, id, 1) })
	}
	calls.Wait()
	if err := errors.Join(errs...); err != nil {
		return 0, err
	}
	return s.Stack(c, -len(to))
})

func ExampleTransaction_concurrentCalls() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx := ok(entity.Join(context.Background(), sandbox, entity.Sharding{}, Racks))
	ok(Stack(ctx, Racks, "a", 5))
	ok(Stack(ctx, Racks, "full", 10))

	fmt.Println(Distribute(ctx, Racks, "a", []string{"b", "c", "d"}))
	fmt.Println(Distribute(ctx, Racks, "a", []string{"b", "full"}))
	fmt.Println(Stack(ctx, Racks, "b", 0))
	// Output:
	// 2 <nil>
	// 0 a rack holds 0 to 10 boxes
	// 1 <nil>
}
