package entity_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/entity"
)

func ExampleOp_Creates() {
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	Wishlists := entity.Stored[Wishlist]("wishlist")
	Put := entity.Method(Wishlists, "put", (*Wishlist).Put).Creates()
	Size := entity.View(Wishlists, "size", func(w *Wishlist, _ entity.None) (int, error) { return len(w.Items), nil })
	wishlists := ok(Wishlists.In(sandbox))

	fmt.Println(Size(ctx, wishlists, "ann", entity.None{}))
	ok(Put(ctx, wishlists, "ann", "milk"))
	fmt.Println(Size(ctx, wishlists, "ann", entity.None{}))
	// Output:
	// 0 entity: not found
	// 1 <nil>
}

func ExampleJoin() {
	sandbox := entity.NewStrictSandbox() // or a *troupe.Node
	defer sandbox.Close()
	Wishlists := entity.Stored[Wishlist]("wishlist")
	Put := entity.Method(Wishlists, "put", (*Wishlist).Put)
	Emails := entity.NewLimit("emails", entity.Total(10))

	ctx := ok(entity.Join(context.Background(), sandbox, entity.Sharding{}, Wishlists, Emails))
	fmt.Println(Put(ctx, Wishlists, "ann", "milk"))
	// Output: {} <nil>
}
