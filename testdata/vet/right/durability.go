package right

import (
	"context"
	"errors"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/testdata/vet/shop"
	"github.com/troupe-go/troupe/workflow"
)

func echo(_ workflow.Ctx, n int) (int, error) { return n, nil }

var (
	commonOptions = []workflow.Option{workflow.StrictReplay()}

	_ = workflow.New("strict", echo, workflow.Version(2), workflow.StrictReplay())
	_ = workflow.New("common", echo, commonOptions...)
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
