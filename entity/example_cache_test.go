package entity_test

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/entity"
)

func ExampleClient_WithMaxAge() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx := ok(entity.Join(context.Background(), sandbox, entity.Sharding{}, Rooms))

	cached := Rooms.From(ctx).WithMaxAge(time.Second)
	fmt.Println(Count(ctx, cached, "lobby", entity.None{}))
	ok(Say(ctx, Rooms, "lobby", "hello")) // this node sees it at once, and the others within a second
	fmt.Println(Count(ctx, cached, "lobby", entity.None{}))
	// Output:
	// 0 <nil>
	// 1 <nil>
}
