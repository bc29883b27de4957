package entity_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/entity"
)

// The first attempt fails after its nested call, as it would in a crash. The retry credits nothing more.
func ExampleCtx_Key() {
	failures := 1
	vouchers := entity.Stored[bool]("voucher")
	redeem := entity.Method(vouchers, "redeem", func(used *bool, c entity.Ctx, owner string) (int64, error) {
		balance, err := Deposit(entity.WithKey(c, c.Key("credit")), Wallets, owner, 500)
		if failures > 0 {
			failures--
			return 0, entity.ErrTemporary
		}
		*used = true
		return balance, err
	})

	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ok(Wallets.In(sandbox))
	client := ok(vouchers.In(sandbox))

	request := entity.WithKey(context.Background(), "request-17")
	_, err := redeem(request, client, "spring", "ann")
	fmt.Println(entity.OutcomeOf(err))
	fmt.Println(redeem(request, client, "spring", "ann"))
	// Output:
	// outcome unknown
	// 500 <nil>
}

// Adding a member to a set twice does no harm, so that nested call needs no key.
func ExampleRepeatable() {
	teams, players := entity.Stored[map[string]bool]("team"), entity.Stored[string]("player")
	add := entity.Method(teams, "add", func(members *map[string]bool, _ entity.Ctx, player string) (int, error) {
		if *members == nil {
			*members = map[string]bool{}
		}
		(*members)[player] = true
		return len(*members), nil
	})
	join := entity.Method(players, "join", func(own *string, c entity.Ctx, team string) (int, error) {
		*own = team
		return add(entity.Repeatable(c), teams, team, c.ID())
	})

	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ok(teams.In(sandbox))
	fmt.Println(join(context.Background(), ok(players.In(sandbox)), "ann", "red"))
	// Output: 1 <nil>
}

// A position may be lost, because the next one replaces it.
func ExampleOp_Tell() {
	cursors := entity.InMemory[int]("cursor")
	move := entity.Method(cursors, "move", func(at *int, _ entity.Ctx, to int) (entity.None, error) {
		*at = to
		return entity.None{}, nil
	})
	position := entity.View(cursors, "position", func(at *int, _ entity.None) (int, error) { return *at, nil })

	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx, client := context.Background(), ok(cursors.In(sandbox))
	fmt.Println(move.Tell(ctx, client, "ann", 42))
	fmt.Println(position(ctx, client, "ann", entity.None{}))
	// Output:
	// <nil>
	// 42 <nil>
}

// The deposit is stored in the same commit as the voucher's change, so no crash can separate them.
func ExampleOp_Send() {
	vouchers := entity.Stored[bool]("voucher")
	redeem := entity.Method(vouchers, "redeem", func(used *bool, c entity.Ctx, owner string) (entity.None, error) {
		*used = true
		return entity.None{}, Deposit.Send(c, Wallets, owner, 500)
	})

	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx, wallets := context.Background(), ok(Wallets.In(sandbox))
	ok(redeem(ctx, ok(vouchers.In(sandbox)), "spring", "ann"))
	fmt.Println(Deposit.CallDurable(ctx, wallets, "ann", 1)) // runs after the stored message
	// Output: 501 <nil>
}
