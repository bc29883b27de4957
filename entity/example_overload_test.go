package entity_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/troupe-go/troupe/entity"
)

// A refused call has had no effect, so it can be repeated. The pause grows and is partly random, so that
// the retries do not add to the overload.
func ExampleErrOverloaded() {
	counters := entity.Stored[int]("counter")
	add := entity.Method(counters, "add", func(sum *int, _ entity.Ctx, n int) (int, error) {
		*sum += n
		return *sum, nil
	})
	sandbox := entity.NewStrictSandbox()
	client, err := counters.In(sandbox)
	if err != nil {
		panic(err)
	}
	defer sandbox.Close()

	ctx := context.Background()
	sum, err := add(ctx, client, "visits", 1)
	for pause := time.Second; errors.Is(err, entity.ErrOverloaded) && pause < 10*time.Second; pause *= 2 {
		time.Sleep(pause + rand.N(pause))
		sum, err = add(ctx, client, "visits", 1)
	}
	fmt.Println(sum, err)
	// Output: 1 <nil>
}
