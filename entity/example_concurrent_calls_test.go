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
	racks, errs := Racks.On(c), make([]error, len(to))
	for i, id := range to {
		calls.Go(func() { _, errs[i] = Stack(c, racks, id, 1) })
	}
	calls.Wait()
	if err := errors.Join(errs...); err != nil {
		return 0, err
	}
	return s.Stack(c, -len(to))
})

func ExampleTransaction_concurrentCalls() {
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	racks := ok(Racks.In(sandbox))
	ok(Stack(ctx, racks, "a", 5))
	ok(Stack(ctx, racks, "full", 10))

	fmt.Println(Distribute(ctx, racks, "a", []string{"b", "c", "d"}))
	fmt.Println(Distribute(ctx, racks, "a", []string{"b", "full"}))
	fmt.Println(Stack(ctx, racks, "b", 0))
	// Output:
	// 2 <nil>
	// 0 a rack holds 0 to 10 boxes
	// 1 <nil>
}
