package entity_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/entity"
)

type Purse struct{ Cents int }

var Purses = entity.Stored[Purse]("purse") // one for each ID, on some node

var Fill = entity.Method(Purses, "fill", func(p *Purse, _ entity.Ctx, cents int) (int, error) {
	p.Cents += cents // one call at a time, and stored before the reply
	return p.Cents, nil
})

// The smallest stored entity has one field and one method.
func Example_smallestEntity() {
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	purses := ok(Purses.In(sandbox))
	fmt.Println(Fill(ctx, purses, "ann", 250))
	// Output: 250 <nil>
}
