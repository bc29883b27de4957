package troupe_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
)

// A node joins only members that use its database.
func ExampleStart_anotherDatabase() {
	type database struct{ *store.Memory } // stands for PostgreSQL; bare memory stores need not be shared
	ctx := context.Background()
	start := func(seeds ...string) *troupe.Node {
		config := troupe.Config{Store: database{store.NewMemory()}, Seeds: seeds, Log: slog.New(slog.DiscardHandler)}
		node, err := troupe.Start(ctx, config)
		if err != nil {
			panic(err)
		}
		return node
	}
	production := start()
	defer production.Kill()
	fmt.Println("production:", production.WhenUp(ctx))

	staging := start(production.ID().Address.String())
	fmt.Println("staging is refused:", errors.Is(staging.WhenUp(ctx), troupe.ErrRefused))
	// Output:
	// production: <nil>
	// staging is refused: true
}
