package wrong

import (
	"context"
	"errors"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/testdata/vet/shop"
)

var (
	counters  = entity.Stored[int]("counter")
	increment = entity.Method(counters, "increment", func(*int, entity.Ctx, int) (int, error) { return 0, nil })
)

func sendFromHandler(ctx context.Context) error {
	return errors.Join(
		shop.Deposit.Send(ctx, shop.Wallets.From(ctx), "ann", 1), // want `use SendDurable`
		increment.Send(ctx, counters.From(ctx), "visits", 1),     // want `use SendDurable`
	)
}

func sendWithAnotherContext(c entity.Ctx) error {
	return shop.Deposit.Send(context.Background(), shop.Wallets.From(c), "ann", 1) // want `pass the Ctx`
}
