package entity_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/entity"
)

type Purse struct{ Cents int }

var Purses = entity.Stored[Purse]("purse")

var Fill = entity.Method(Purses, "fill", func(p *Purse, _ entity.Ctx, cents int) (int, error) {
	p.Cents += cents // one call at a time, so it needs no lock
	return p.Cents, nil
})

// The smallest stored entity has one field and one method.
func Example_smallestEntity() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx := ok(entity.Join(context.Background(), sandbox, entity.Sharding{}, Purses))
	for range 2 {
		// On any node. A retry with the same key is applied once, even after a crash.
		cents, err := Fill(entity.WithKey(ctx, "payment-17"), Purses, "ann", 250)
		fmt.Println(cents, err)
	}
	// Output:
	// 250 <nil>
	// 250 <nil>
}
