package actor_test

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/actor"
)

// Msg is any message of the price actor.
type Msg any

type GetPrice struct{ Reply actor.Reply[int] }

func (m GetPrice) WithReply(r actor.Reply[int]) Msg { m.Reply = r; return m }

type priceFetched struct {
	cents int
	reply actor.Reply[int]
}

func startPrices(*actor.Ctx[Msg]) (actor.Behavior[Msg], error) {
	return func(c *actor.Ctx[Msg], m Msg) error {
		switch m := m.(type) {
		case GetPrice:
			c.Go(func(context.Context) Msg { // blocking calls, such as actor.Ask, go here
				return priceFetched{cents: 42, reply: m.Reply}
			})
			return nil
		case priceFetched:
			return m.reply.Send(c, m.cents)
		}
		return actor.ErrUnhandled
	}, nil
}

func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	system := actor.NewSystem(actor.Config{})
	prices, err := actor.Spawn(system, "prices", startPrices, actor.Restart(3))
	if err != nil {
		panic(err)
	}
	fmt.Println(actor.Ask(ctx, prices, GetPrice{}))
	fmt.Println(system.Stop(ctx))
	// Output:
	// 42 <nil>
	// <nil>
}
