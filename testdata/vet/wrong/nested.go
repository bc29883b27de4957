package wrong

import (
	"context"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/testdata/vet/shop"
)

type payer struct{ Paid int }

var (
	payers = entity.Stored[payer]("payer")

	_ = entity.Method(payers, "pay", (*payer).pay).Creates()
	_ = entity.Method(payers, "hurry", func(_ *payer, c entity.Ctx, n int) (int, error) {
		ctx, cancel := context.WithTimeout(c, time.Second)
		defer cancel()
		return shop.Deposit(ctx, shop.Wallets.On(c), "ann", n) // want `a crash would repeat this call of shop.Deposit`
	})
	_ = entity.Method(payers, "evade", func(_ *payer, c entity.Ctx, n int) (int, error) {
		return shop.Deposit(context.Background(), shop.Wallets.On(c), "ann", n) // want `a crash would repeat`
	})
)

func (p *payer) pay(c entity.Ctx, n int) (int, error) {
	p.Paid += n
	if n > 100 {
		return payInHelper(c, n)
	}
	return shop.Deposit(c, shop.Wallets.On(c), "ann", n) // want `c.Key`
}

func payInHelper(c entity.Ctx, n int) (int, error) {
	return shop.Deposit(c, shop.Wallets.On(c), "bob", n) // want `entity.Repeatable`
}
