package persist_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/singleton"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/wire"
)

type Next struct{ Reply actor.Reply[int] }

func (n Next) WithReply(r actor.Reply[int]) Next { n.Reply = r; return n }

var protocol = wire.MustProtocol[Next](wire.Request("next", Next{}))

func numbering(e *persist.Entity[Next, int]) actor.Behavior[Next] {
	return func(_ *actor.Ctx[Next], m Next) error {
		return persist.Respond(e, persist.Command{}, m.Reply, func(tx *persist.Tx[int]) (int, error) {
			*tx.State++
			return *tx.State, nil
		})
	}
}

func joinSharded(node *troupe.Node) (actor.Ref[Next], error) {
	journal, err := persist.Open(node, persist.Model[int]{Name: "invoices"})
	if err != nil {
		return actor.Ref[Next]{}, err
	}
	invoices, err := shard.Join(node, shard.Type[Next]{
		Name: "invoices", Protocol: protocol,
		Start: func(c *actor.Ctx[Next]) (actor.Behavior[Next], error) {
			e, err := persist.Recover(c, journal)
			return numbering(e), err
		},
	})
	if err != nil {
		return actor.Ref[Next]{}, err
	}
	return invoices.Ref("acme"), nil
}

func joinSingleton(node *troupe.Node) (actor.Ref[Next], error) {
	journal, err := persist.Open(node, persist.Model[int]{Name: "tickets"})
	if err != nil {
		return actor.Ref[Next]{}, err
	}
	tickets, err := singleton.Join(node, singleton.Type[Next]{
		Name: "tickets", Protocol: protocol, Lease: node.Store(),
		StartLeased: func(c *actor.Ctx[Next], held func() (store.Token, bool)) (actor.Behavior[Next], error) {
			token, ok := held()
			if !ok {
				return nil, store.ErrLeaseLost
			}
			e, err := persist.RecoverAs(c, journal, journal.Singleton(token), "tickets")
			return numbering(e), err
		},
	})
	if err != nil {
		return actor.Ref[Next]{}, err
	}
	return tickets.Ref(), nil
}

func Example() {
	ctx := context.Background()
	node, err := troupe.Start(ctx, troupe.Config{Store: store.NewMemory()})
	if err != nil {
		panic(err)
	}
	invoices, shardErr := joinSharded(node)
	tickets, err := joinSingleton(node)
	if err := errors.Join(shardErr, err); err != nil {
		panic(err)
	}
	defer node.Kill()
	fmt.Println(actor.Ask(ctx, invoices, Next{}))
	fmt.Println(actor.Ask(ctx, invoices, Next{}))
	fmt.Println(actor.Ask(ctx, tickets, Next{}))
	// Output:
	// 1 <nil>
	// 2 <nil>
	// 1 <nil>
}
