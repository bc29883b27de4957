package e2e_test

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/wire"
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
		text, err := json.Marshal(s)
		return string(text), err
	})
	fmt.Println(op(context.Background(), release(sandbox, typ), "lamp", entity.None{}))
}

func Example_addAField() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	type before struct {
		wire.Unknown // keeps the fields of newer releases
		OnHand       int
	}
	type after struct {
		wire.Unknown
		OnHand, Reserved int
	}

	show(sandbox, func(s *before) { s.OnHand = 500 })
	show(sandbox, func(s *after) { s.Reserved = 3 })
	show(sandbox, func(s *before) { s.OnHand++ }) // rolled back
	show(sandbox, func(*after) {})                // deployed again
	// Output:
	// {"OnHand":500} <nil>
	// {"OnHand":500,"Reserved":3} <nil>
	// {"OnHand":501} <nil>
	// {"OnHand":501,"Reserved":3} <nil>
}
