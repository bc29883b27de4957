package wrong

import (
	"context"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/testdata/vet/shop"
	"github.com/troupe-go/troupe/workflow"
)

var _ = entity.NewTask[int, int]("payout").Using(payOut)

func payOut(ctx context.Context, n int) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return shop.Deposit(ctx, shop.Wallets.From(ctx), "ann", n) // want `a crash would repeat this call of shop.Deposit, so its step or task fails`
}

func rewards(w workflow.Ctx, n int) (int, error) {
	return workflow.Step(w, "reward", func(ctx context.Context) (int, error) {
		if n > 100 {
			return reward(n, ctx)
		}
		return shop.Deposit(ctx, shop.Wallets.From(ctx), "ann", n) // want `so its step or task fails`
	})
}

func reward(n int, ctx context.Context) (int, error) {
	return shop.Deposit(ctx, shop.Wallets.From(ctx), "bob", n) // want `so its step or task fails`
}

var _ = entity.NewTask[int, int]("refund").Using(func(ctx context.Context, n int) (int, error) {
	wallets := shop.Wallets.From(ctx)
	switch n {
	case 0:
		return 0, shop.Deposit.Tell(ctx, wallets, "ann", n) // want `so its step or task fails`
	case 1:
		return 0, shop.Deposit.SendDurable(ctx, wallets, "ann", n) // want `so its step or task fails`
	case 2:
		return 0, shop.Deposit.SendAt(ctx, wallets, "ann", time.Now(), n) // want `so its step or task fails`
	}
	return shop.Deposit.CallDurable(ctx, wallets, "ann", n) // want `so its step or task fails`
})

func rewardsAll(w workflow.Ctx) error {
	_, err := workflow.Sweep(w, "all", shop.Wallets.IDs(""), 4, func(ctx context.Context, id string) error {
		_, err := shop.Deposit(ctx, shop.Wallets.From(ctx), id, 1) // want `so its step or task fails`
		return err
	})
	return err
}
