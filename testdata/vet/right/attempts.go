package right

import (
	"context"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/testdata/vet/shop"
	"github.com/troupe-go/troupe/workflow"
)

var _ = entity.NewTask[int, int]("payout").Using(func(ctx context.Context, n int) (int, error) {
	ctx = entity.WithKey(ctx, entity.TaskKey(ctx))
	return shop.Deposit(ctx, shop.Wallets.From(ctx), "ann", n)
})

func rewards(w workflow.Ctx, n int) (int, error) {
	return workflow.Step(w, "reward", func(ctx context.Context) (int, error) {
		switch n {
		case 0:
			return shop.Deposit(entity.Repeatable(ctx), shop.Wallets.From(ctx), "ann", 0)
		case 1:
			return shop.Balance(ctx, shop.Wallets.From(ctx), "ann", 0)
		case 2:
			return shop.Say(ctx, shop.Rooms.From(ctx), "lobby", "hello")
		case 3:
			return 0, shop.Deposit.SendDurable(entity.WithKey(ctx, entity.TaskKey(ctx)), shop.Wallets.From(ctx), "ann", n)
		}
		return reward(entity.WithKey(ctx, entity.TaskKey(ctx)), n)
	})
}

func reward(ctx context.Context, n int) (int, error) {
	return shop.Deposit(ctx, shop.Wallets.From(ctx), "bob", n)
}
