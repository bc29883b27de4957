package main

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func TestAnOrderThatIsNotShippedIsUndone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		entity.Provide[Courier](sandbox, fakeCourier{})
		ctx := must(entity.Join(t.Context(), sandbox, entity.Sharding{}, Wallets, Carts, Bookings, Checkouts))
		ctx = must(entity.WithCaller(ctx, User{Name: "ann"}))
		must(Deposit(ctx, Wallets, "ann", Amount{250}))
		must(AddItem(ctx, Carts, "ann", "tea"))

		id := entity.JoinID("ann", "o1")
		if err := Checkouts.Start(ctx, id, Order{"Oslo"}); err != nil {
			t.Fatal(err)
		}
		if _, err := Checkouts.Result(ctx, id); !errors.Is(err, workflow.ErrTimeout) {
			t.Errorf("got %v, want a timeout", err)
		}
		wallet := must(Balance(ctx, Wallets, "ann", entity.None{}))
		cart := must(Contents(ctx, Carts, "ann", entity.None{}))
		if wallet.Cents != 250 || len(cart.Lines) != 1 {
			t.Errorf("got %v and %v, want 250 cents and the tea", wallet, cart)
		}
	})
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
