package entity_test

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/entity"
)

func ExampleClient_WithMaxAge() {
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	rooms := ok(Rooms.In(sandbox))

	cached := rooms.WithMaxAge(time.Second)
	fmt.Println(Count(ctx, cached, "lobby", entity.None{}))
	ok(Say(ctx, rooms, "lobby", "hello")) // this node sees it at once, and the others within a second
	fmt.Println(Count(ctx, cached, "lobby", entity.None{}))
	// Output:
	// 0 <nil>
	// 1 <nil>
}
