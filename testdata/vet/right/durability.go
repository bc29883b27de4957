package right

import (
	"context"
	"errors"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/testdata/vet/shop"
)

func sendFromHandler(ctx context.Context) error {
	return errors.Join(
		shop.Deposit.SendDurable(ctx, shop.Wallets.From(ctx), "ann", 1),
		shop.Say.Send(ctx, shop.Rooms.From(ctx), "lobby", "hello"),
	)
}

func sendFromMethod(c entity.Ctx) error {
	return errors.Join(shop.Deposit.Send(c, shop.Wallets.From(c), "ann", 1), sendForMethod(entity.WithKey(c, "key")))
}

func sendForMethod(ctx context.Context) error {
	return shop.Deposit.Send(ctx, shop.Wallets.From(ctx), "ann", 1)
}
