package projection_test

import (
	"context"
	"fmt"
	"sync"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
)

// The projections guide has an example with ExactlyOnce and an SQL table.
func Example() {
	type Priced struct{ Cents int }
	products := entity.EventSourced("product", func(cents *int, e any) { *cents = e.(Priced).Cents }, entity.Event[Priced]("priced"))
	setPrice := entity.Method(products, "price", func(_ *int, c entity.Ctx, cents int) (entity.None, error) {
		c.Emit(Priced{cents})
		return entity.None{}, nil
	})

	ctx := context.Background()
	node := must(troupe.Start(ctx, troupe.Config{Store: store.NewMemory()}))
	defer node.Kill()
	ctx = must(entity.Join(ctx, node, entity.Sharding{}, products))

	var prices sync.Map // stands for a cache or a search index
	index := func(_ context.Context, events []projection.Event) error {
		for _, e := range events {
			if priced, ok := e.Value.(Priced); ok {
				prices.Store(e.Entity, priced.Cents) // harmless if the event is repeated
			}
		}
		return nil
	}
	catalog := must(projection.Join(node, products.From(ctx), projection.Config{Name: "prices", Handler: projection.AtLeastOnce(index, nil)}))

	must(setPrice(ctx, products, "tea", 300))
	must(setPrice(ctx, products, "tea", 350))
	fmt.Println(catalog.CatchUp(ctx))
	fmt.Println(prices.Load("tea"))
	for e, err := range projection.Events(ctx, products, "tea", 0) {
		fmt.Println(e.Seq, e.Name, e.Value, err)
	}
	// Output:
	// <nil>
	// 350 true
	// 1 priced {300} <nil>
	// 2 priced {350} <nil>
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
