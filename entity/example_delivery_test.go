package entity_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity"
)

func Example_unknownOutcome() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	keyed := entity.WithKey(context.Background(), "payment-1")
	impatient, giveUp := context.WithCancel(keyed)
	defer giveUp()
	slow := make(chan struct{})

	typ := entity.Stored[int]("balance")
	add := entity.Method(typ, "add", func(cents *int, _ entity.Ctx, amount int) (int, error) {
		giveUp() // stands for a timeout while the method runs
		<-slow
		*cents += amount
		return *cents, nil
	})
	balances, err := typ.In(sandbox)
	if err != nil {
		panic(err)
	}

	_, err = add(impatient, balances, "ann", 250)
	if failure, ok := errors.AsType[*actor.AskError](err); ok {
		fmt.Println("safe to retry without a key:", failure.SafeToRetry())
	}
	close(slow)
	fmt.Println(add(keyed, balances, "ann", 250))
	// Output:
	// safe to retry without a key: false
	// 250 <nil>
}
