package projection_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
)

// Follow takes the declaration, and finds its node in the context.
func ExampleFollow() {
	rooms := entity.EventSourced("room", func(lines *int, _ any) { *lines++ }, entity.Event[string]("said"))
	say := entity.Method(rooms, "say", func(_ *int, c entity.Ctx, text string) (entity.None, error) {
		c.Emit(text)
		return entity.None{}, nil
	})
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx := must(entity.Join(context.Background(), sandbox, entity.Sharding{}, rooms))

	must(say(ctx, rooms, "lobby", "hello"))
	for e, err := range projection.Follow(ctx, rooms, "lobby", 0) {
		fmt.Println(e.Seq, e.Value, err)
		if e.Value == "bye" {
			break
		}
		must(say(ctx, rooms, "lobby", "bye"))
	}
	// Output:
	// 1 hello <nil>
	// 2 bye <nil>
}
