package actor_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/actor"
)

func ExampleCtx_Become() {
	regular := func(c *actor.Ctx[Msg], m Msg) error { return m.(GetPrice).Reply.Send(c, 42) }
	introductory := func(c *actor.Ctx[Msg], m Msg) error {
		c.Become(regular) // handles all later messages
		return m.(GetPrice).Reply.Send(c, 21)
	}
	ctx, system := context.Background(), actor.NewSystem(actor.Config{})
	prices, err := actor.Spawn(system, "prices", func(*actor.Ctx[Msg]) (actor.Behavior[Msg], error) { return introductory, nil })
	if err != nil {
		panic(err)
	}
	fmt.Println(actor.Ask(ctx, prices, GetPrice{}))
	fmt.Println(actor.Ask(ctx, prices, GetPrice{}))
	fmt.Println(system.Stop(ctx))
	// Output:
	// 21 <nil>
	// 42 <nil>
	// <nil>
}
