package deliver_test

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/wire"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

type Stock struct{ Reserved int }

var reservations = make(chan int, 2)

func (s *Stock) Reserve(c entity.Ctx, n int) (int, error) {
	s.Reserved += n
	total := s.Reserved
	c.AfterCommit(func(context.Context) { reservations <- total })
	return total, nil
}

type Order struct{ Item string }

const payWithin = 10 * time.Millisecond

func (o *Order) Place(c entity.Ctx, item string) (string, error) {
	o.Item = item
	Expire.Remind(c, "unpaid", deliver.After(payWithin), entity.None{})
	return "placed", Reserve.SendDurable(c, Stocks, item, 1)
}

func (o *Order) Expire(c entity.Ctx, _ entity.None) (entity.None, error) {
	c.Delete()
	return entity.None{}, Reserve.SendDurable(c, Stocks, o.Item, -1)
}

var (
	Stocks  = entity.Stored[Stock]("stock")
	Reserve = entity.Method(Stocks, "reserve", (*Stock).Reserve)
	Orders  = entity.Stored[Order]("order")
	Place   = entity.Method(Orders, "place", (*Order).Place)
	Expire  = entity.Method(Orders, "expire", (*Order).Expire)
)

// An order reserves stock through its outbox, and a reminder releases it.
func Example() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx := must(entity.Join(context.Background(), sandbox, entity.Sharding{}, Stocks, Orders))

	ctx = entity.WithKey(ctx, "checkout-17")
	fmt.Println(Place.CallDurable(ctx, Orders, "order-1", "lamp"))
	fmt.Println("reserved:", <-reservations)
	sandbox.Restart()
	fmt.Println("reserved:", <-reservations)
	// Output:
	// placed <nil>
	// reserved: 1
	// reserved: 0
}

type Add struct {
	N     int
	Reply actor.Reply[int] `json:"-"`
}

func (m Add) WithReply(r actor.Reply[int]) Add { m.Reply = r; return m }

func ExampleOpen() {
	ctx := context.Background()
	node := must(troupe.Start(ctx, troupe.Config{Store: store.NewMemory(), Log: slog.New(slog.DiscardHandler)}))
	defer node.Kill()

	counters := deliver.Type[Add]{Name: "counter", Protocol: wire.MustProtocol[Add](wire.Request("add", Add{}))}
	journal := must(persist.Open(node, persist.Model[int]{Name: counters.Name}))
	start := func(c *actor.Ctx[Add]) (actor.Behavior[Add], error) {
		e, err := persist.Recover(c, journal)
		return func(_ *actor.Ctx[Add], m Add) error {
			return persist.Respond(e, persist.Command{}, m.Reply, func(tx *persist.Tx[int]) (int, error) {
				*tx.State += m.N
				return *tx.State, nil
			})
		}, err
	}
	entities := must(shard.Join(node, shard.Type[Add]{Name: counters.Name, Protocol: counters.Protocol, Start: start}))
	inbox := must(deliver.Open(node, counters, entities))

	fmt.Println(inbox.Send(ctx, "a", Add{N: 2}))
	fmt.Println(deliver.Ask(ctx, inbox, "a", Add{N: 3}, deliver.Key("k")))
	fmt.Println(deliver.Ask(ctx, inbox, "a", Add{N: 3}, deliver.Key("k")))
	// Output:
	// <nil>
	// 5 <nil>
	// 5 <nil>
}
