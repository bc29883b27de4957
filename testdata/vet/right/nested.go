package right

import (
	"context"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/testdata/vet/shop"
)

type payer struct{}

var (
	payers = entity.Stored[payer]("payer")

	_ = entity.Method(payers, "keyed", func(_ *payer, c entity.Ctx, n int) (int, error) {
		ctx, cancel := context.WithTimeout(entity.WithKey(c, c.Key("deposit")), time.Second)
		defer cancel()
		return shop.Deposit(ctx, shop.Wallets.On(c), "ann", n)
	})
	_ = entity.Method(payers, "harmless", func(_ *payer, c entity.Ctx, _ int) (int, error) {
		return shop.Deposit(entity.Repeatable(c), shop.Wallets.On(c), "ann", 0)
	})
	_ = entity.Method(payers, "send", func(_ *payer, c entity.Ctx, n int) (int, error) {
		c.AfterCommit(func(ctx context.Context) { _, _ = shop.Deposit(ctx, shop.Wallets.From(ctx), "tips", 1) })
		return 0, shop.Deposit.Send(c, shop.Wallets.On(c), "ann", n)
	})
	_ = entity.Method(payers, "read", func(_ *payer, c entity.Ctx, _ int) (int, error) {
		return shop.Balance(c, shop.Wallets.On(c), "ann", 0)
	})
	_ = entity.Method(payers, "say", func(_ *payer, c entity.Ctx, text string) (int, error) {
		return shop.Say(c, shop.Rooms.On(c), "lobby", text)
	})
	_ = entity.Method(shop.Rooms, "tip", func(_ *shop.Room, c entity.Ctx, n int) (int, error) {
		return shop.Deposit(c, shop.Wallets.On(c), "ann", n)
	})

	forward = entity.Method(payers, "forward", func(_ *payer, c entity.Ctx, n int) (int, error) {
		return shop.Deposit(c, shop.Wallets.On(c), "ann", n)
	}).Creates()
	_ = entity.Transaction(payers, "transfer", func(_ *payer, c entity.Ctx, n int) (int, error) {
		if _, err := forward(c, payers.On(c), "broker", n); err != nil {
			return 0, err
		}
		return shop.Deposit(c, shop.Wallets.On(c), "bob", n)
	})
)
