package entity_test

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/troupe-go/troupe/entity"
)

func ExampleRetryFor() {
	ledgers := entity.Stored[string]("ledger", entity.RetryFor(entity.Forever))
	var mended atomic.Bool
	book := entity.Method(ledgers, "book", func(ledger *string, _ entity.Ctx, entry string) (string, error) {
		if !mended.Swap(true) {
			panic("a bad release")
		}
		*ledger += entry
		return *ledger, nil
	})
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	client, err := ledgers.In(sandbox)
	if err != nil {
		panic(err)
	}

	fmt.Println(book.SendDurable(context.Background(), client, "ann", "+5"))
	fmt.Println(book.CallDurable(context.Background(), client, "ann", "-3"))
	// Output:
	// <nil>
	// +5-3 <nil>
}
