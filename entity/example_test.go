package entity_test

import (
	"context"
	"errors"
	"fmt"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
)

const ErrFunds = entity.Error("insufficient funds")

type Wallet struct{ Cents int64 }

func (w *Wallet) Deposit(_ entity.Ctx, n int64) (int64, error) {
	w.Cents += n
	return w.Cents, nil
}

func (w *Wallet) Withdraw(_ entity.Ctx, n int64) (int64, error) {
	if n > w.Cents {
		return 0, ErrFunds
	}
	w.Cents -= n
	return w.Cents, nil
}

func (w *Wallet) Balance(entity.None) (int64, error) { return w.Cents, nil }

var (
	Wallets  = entity.Stored[Wallet]("wallet")
	Deposit  = entity.Method(Wallets, "deposit", (*Wallet).Deposit)
	Withdraw = entity.Method(Wallets, "withdraw", (*Wallet).Withdraw)
	Balance  = entity.View(Wallets, "balance", (*Wallet).Balance)
)

func Example() {
	ctx := context.Background()
	node, err := troupe.Start(ctx, troupe.Config{Store: store.NewMemory()})
	if err != nil {
		panic(err)
	}
	ctx, err = entity.Join(ctx, node, entity.Sharding{}, Wallets)
	if err != nil {
		panic(err)
	}
	defer node.Kill()

	payment := entity.WithKey(ctx, "payment-17")
	fmt.Println(Deposit(payment, Wallets, "ann", 500))
	fmt.Println(Deposit(payment, Wallets, "ann", 500)) // a retry
	_, err = Withdraw(ctx, Wallets, "ann", 900)
	fmt.Println(errors.Is(err, ErrFunds))
	fmt.Println(Balance(ctx, Wallets, "ann", entity.None{}))
	// Output:
	// 500 <nil>
	// 500 <nil>
	// true
	// 500 <nil>
}

func ExampleSandbox() {
	counters := entity.Stored[int]("counter")
	add := entity.Method(counters, "add", func(sum *int, _ entity.Ctx, n int) (int, error) {
		*sum += n
		return *sum, nil
	})
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx, err := entity.Join(context.Background(), sandbox, entity.Sharding{}, counters)
	if err != nil {
		panic(err)
	}
	fmt.Println(add(ctx, counters, "visits", 5))
	sandbox.Restart() // only what was stored is left
	fmt.Println(add(ctx, counters, "visits", 2))
	// Output:
	// 5 <nil>
	// 7 <nil>
}

type Cart struct{ Items int }

type Added struct {
	SKU   string
	Count int
}

func (c *Cart) Add(ctx entity.Ctx, sku string) (int, error) {
	ctx.Emit(Added{SKU: sku, Count: 1})
	return c.Items, nil
}

func (c *Cart) Apply(event any) {
	if e, ok := event.(Added); ok {
		c.Items += e.Count
	}
}

func ExampleEventSourced() {
	type addedV1 struct{ SKU string }
	carts := entity.EventSourced("cart", (*Cart).Apply,
		entity.Event[Added]("added.v2"),
		entity.Upcast("added", func(old addedV1) Added { return Added{SKU: old.SKU, Count: 1} }))
	add := entity.Method(carts, "add", (*Cart).Add)

	sandbox := entity.NewStrictSandbox()
	ctx, err := entity.Join(context.Background(), sandbox, entity.Sharding{}, carts)
	if err != nil {
		panic(err)
	}
	defer sandbox.Close()
	fmt.Println(add(ctx, carts, "ann", "tea"))
	sandbox.Restart()
	fmt.Println(add(ctx, carts, "ann", "milk"))
	// Output:
	// 1 <nil>
	// 2 <nil>
}
