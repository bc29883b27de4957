package entity_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
)

// release deploys a declaration in a sandbox, in place of the earlier one.
func release[S any](sandbox *entity.Sandbox, typ *entity.Type[S]) *entity.Client[S] {
	sandbox.Restart()
	client, err := typ.In(sandbox)
	if err != nil {
		panic(err)
	}
	return client
}

// show deploys a stored type, changes its one entity and prints the state.
func show[S any](sandbox *entity.Sandbox, change func(*S), options ...entity.Option) {
	typ := entity.Stored[S]("item", options...)
	op := entity.Method(typ, "change", func(s *S, _ entity.Ctx, _ entity.None) (string, error) {
		change(s)
		return fmt.Sprintf("%+v", *s), nil
	})
	fmt.Println(op(context.Background(), release(sandbox, typ), "lamp", entity.None{}))
}

func Example_addAndRemoveAField() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	type before struct{ OnHand int }
	type after struct{ OnHand, Reserved int }

	show(sandbox, func(s *before) { s.OnHand = 500 })
	show(sandbox, func(s *after) { s.OnHand++ })
	show(sandbox, func(s *before) { s.OnHand++ }) // rolled back
	show(sandbox, func(s *after) { s.Reserved = 3 })
	show(sandbox, func(s *after) { s.OnHand, s.Reserved = s.OnHand+s.Reserved, 0 }) // empties it
	show(sandbox, func(*before) {}, entity.Removed("Reserved"))                     // removes it
	// Output:
	// {OnHand:500} <nil>
	// {OnHand:501 Reserved:0} <nil>
	// {OnHand:502} <nil>
	// {OnHand:502 Reserved:3} <nil>
	// {OnHand:505 Reserved:0} <nil>
	// {OnHand:505} <nil>
}

func Example_renameAField() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	type before struct{ OnHand int }
	type after struct {
		Available int `cbor:"OnHand" json:"available"`
	}

	show(sandbox, func(s *before) { s.OnHand = 500 })
	show(sandbox, func(s *after) { s.Available++ })
	show(sandbox, func(s *before) { s.OnHand++ }) // rolled back
	// Output:
	// {OnHand:500} <nil>
	// {Available:501} <nil>
	// {OnHand:502} <nil>
}

func Example_changeAFieldsType() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	type v1 struct{ Price float64 }
	type v2 struct{ Cents int64 }
	up := func(old v1) v2 { return v2{Cents: int64(old.Price*100 + 0.5)} }
	down := func(next v2) v1 { return v1{Price: float64(next.Cents) / 100} }

	first := []entity.Option{entity.Upcast("state.v2", down)}                           // with v1
	second := []entity.Option{entity.StateName("state.v2"), entity.Upcast("state", up)} // with v2

	show(sandbox, func(s *v1) { s.Price = 2.5 })
	show(sandbox, func(*v1) {}, first...)
	show(sandbox, func(s *v2) { s.Cents += 25 }, second...)
	show(sandbox, func(s *v1) { s.Price++ }, first...) // rolled back
	show(sandbox, func(*v2) {}, second...)
	// Output:
	// {Price:2.5} <nil>
	// {Price:2.5} <nil>
	// {Cents:275} <nil>
	// {Price:3.75} <nil>
	// {Cents:375} <nil>
}

func Example_changeAnEvent() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	type addedV1 struct{ SKU string }
	events := []entity.Option{
		entity.Event[addedV1]("added"),  // release 1 still emits this
		entity.Event[Added]("added.v2"), // release 2 emits this
	}
	add := func(event any, options ...entity.Option) {
		typ := entity.EventSourced("cart", func(c *Cart, e any) {
			if old, ok := e.(addedV1); ok {
				e = Added{SKU: old.SKU, Count: 1}
			}
			c.Apply(e)
		}, options...)
		op := entity.Method(typ, "add", func(cart *Cart, c entity.Ctx, _ entity.None) (int, error) {
			c.Emit(event)
			return cart.Items, nil
		})
		fmt.Println(op(context.Background(), release(sandbox, typ), "ann", entity.None{}))
	}

	add(addedV1{}, events[0])
	add(addedV1{}, events...)
	add(Added{Count: 10}, events[1], entity.Upcast("added", func(old addedV1) Added { return Added{SKU: old.SKU, Count: 1} }))
	add(addedV1{}, events...) // rolled back
	// Output:
	// 1 <nil>
	// 2 <nil>
	// 12 <nil>
	// 13 <nil>
}

func ExampleOp_Alias() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	v0, v1, v2 := entity.Stored[Wallet]("wallet"), entity.Stored[Wallet]("wallet"), entity.Stored[Wallet]("wallet")
	original := entity.Method(v0, "deposit", (*Wallet).Deposit)

	first := entity.Method(v1, "deposit", (*Wallet).Deposit).Alias("credit")
	second := entity.Method(v2, "credit", (*Wallet).Deposit).Alias("deposit")

	a, b := entity.WithKey(context.Background(), "a"), entity.WithKey(context.Background(), "b")
	fmt.Println(original(a, release(sandbox, v0), "ann", 5))
	fmt.Println(second(a, release(sandbox, v2), "ann", 5)) // a retry
	fmt.Println(second(b, release(sandbox, v2), "ann", 2))
	fmt.Println(first(b, release(sandbox, v1), "ann", 2)) // a retry after a rollback
	// Output:
	// 5 <nil>
	// 5 <nil>
	// 7 <nil>
	// 7 <nil>
}

func ExampleOutcomeOf() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx := ok(entity.Join(context.Background(), sandbox, entity.Sharding{}, Wallets))

	_, err := Withdraw(entity.WithKey(ctx, "payment-18"), Wallets, "ann", 900)
	switch entity.OutcomeOf(err) {
	case entity.Succeeded:
		fmt.Println(200)
	case entity.Rejected:
		fmt.Println(409, errors.Is(err, ErrFunds))
	case entity.NotHandled:
		fmt.Println(503, "retry")
	case entity.Unknown:
		fmt.Println(504, "retry with the same key")
	}
	// Output: 409 true
}

func ExampleCtx_Sync() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	charge := func(_ context.Context, cents int64) error {
		fmt.Println("charging", cents)
		return nil
	}
	bills := entity.Stored[Wallet]("bill")
	add := entity.Method(bills, "add", (*Wallet).Deposit)
	pay := entity.Method(bills, "pay", func(w *Wallet, c entity.Ctx, _ entity.None) (int64, error) {
		if err := c.Sync(); err != nil { // w.Cents may not be stored yet
			return 0, err
		}
		return w.Cents, charge(c, w.Cents)
	})

	ctx, client := context.Background(), release(sandbox, bills)
	fmt.Println(add.Tell(ctx, client, "ann", 7))
	fmt.Println(pay(ctx, client, "ann", entity.None{}))
	// Output:
	// <nil>
	// charging 7
	// 7 <nil>
}

func ExampleOp_EnsureReminder() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	jobs := entity.Stored[entity.None]("job")
	report := entity.Method(jobs, "report", func(*entity.None, entity.Ctx, entity.None) (int, error) { return 0, nil })
	schedule := entity.Method(jobs, "schedule", func(_ *entity.None, c entity.Ctx, _ entity.None) (entity.None, error) {
		report.EnsureReminder(c, "hourly", deliver.Every(time.Hour), entity.None{})
		return entity.None{}, nil
	})

	ctx, client := context.Background(), release(sandbox, jobs)
	_, err := schedule(ctx, client, "reports", entity.None{}) // on every node, at each start
	fmt.Println(err)
	// Output: <nil>
}
