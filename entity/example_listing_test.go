package entity_test

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
)

type Wishlist struct{ Items []string }

func (b *Wishlist) Put(_ entity.Ctx, item string) (entity.None, error) {
	b.Items = append(b.Items, item)
	return entity.None{}, nil
}

func ExampleClient_IDs() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	Wishlists := entity.Stored[Wishlist]("wishlist")
	Put := entity.Method(Wishlists, "put", (*Wishlist).Put)
	ctx := ok(entity.Join(context.Background(), sandbox, entity.Sharding{}, Wishlists))
	ok(Put(ctx, Wishlists, "bob", "tea"))
	ok(Put(ctx, Wishlists, "ann", "milk"))

	for id, err := range Wishlists.From(ctx).IDs(ctx, "") {
		fmt.Println(id, err)
	}
	// Output:
	// ann <nil>
	// bob <nil>
}

func ExampleChanges() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	Wishlists := entity.Stored[Wishlist]("wishlist", entity.Changes())
	Put := entity.Method(Wishlists, "put", (*Wishlist).Put)
	ctx := ok(entity.Join(context.Background(), sandbox, entity.Sharding{}, Wishlists))
	ok(Put(ctx, Wishlists, "ann", "milk"))
	ok(Put(ctx, Wishlists, "ann", "tea"))

	for e, err := range projection.Events(ctx, Wishlists, "ann", 0) {
		switch v := e.Value.(type) {
		case Wishlist:
			fmt.Println(e.Seq, v.Items)
		case projection.Deleted:
			fmt.Println(e.Seq, "deleted")
		default:
			fmt.Println(err)
		}
	}
	// Output:
	// 1 [milk]
	// 2 [milk tea]
}

func ExampleExpire() {
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	Wishlists := entity.Stored[Wishlist]("wishlist", entity.Expire(100*time.Millisecond))
	Put := entity.Method(Wishlists, "put", (*Wishlist).Put)
	Size := entity.View(Wishlists, "size", func(b *Wishlist, _ entity.None) (int, error) { return len(b.Items), nil })
	wishlists := ok(Wishlists.In(sandbox))
	ok(Put(ctx, wishlists, "ann", "milk"))

	for u, err := range Size.Watch(ctx, wishlists, "ann", entity.None{}, 1) {
		fmt.Println(u.Seq, u.Deleted, err)
		break
	}
	// Output: 2 true <nil>
}
