package entity_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/entity"
)

type Signer struct{ Name string }

func (s Signer) CallerName() string { return s.Name }

func ExampleTarget() {
	counters := entity.Stored[int]("counter")
	add := entity.Method(counters, "add", func(sum *int, _ entity.Ctx, n int) (int, error) {
		*sum += n
		return *sum, nil
	})
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx := ok(entity.Join(context.Background(), sandbox, entity.Sharding{}, counters))

	fmt.Println(add(ctx, counters, "visits", 1))
	client := counters.From(ctx) // works with a context that carries no node
	fmt.Println(add(context.Background(), client, "visits", 1))
	// Output:
	// 1 <nil>
	// 2 <nil>
}

func ExampleNeedsCaller() {
	petitions := entity.Stored[[]string]("petition")
	sign := entity.Method(petitions, "sign", entity.NeedsCaller(func(names *[]string, _ entity.Ctx, s Signer, _ entity.None) ([]string, error) {
		*names = append(*names, s.Name)
		return *names, nil
	}))
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx := ok(entity.Join(context.Background(), sandbox, entity.Sharding{}, petitions))

	_, err := sign(ctx, petitions, "parks", entity.None{})
	fmt.Println(err)
	fmt.Println(sign(ok(entity.WithCaller(ctx, Signer{"ann"})), petitions, "parks", entity.None{}))
	// Output:
	// entity: the call has no caller
	// [ann] <nil>
}
