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
	start := func(db database, seeds ...string) *troupe.Node {
		config := troupe.Config{Store: db, Seeds: seeds, Log: slog.New(slog.DiscardHandler)}
		node, err := troupe.Start(ctx, config)
		if err != nil {
			panic(err)
		}
		return node
	}
	live := database{store.NewMemory()}
	first, second := start(live), start(live)
	defer first.Kill()
	defer second.Kill()
	fmt.Println("production:", errors.Join(first.WhenUp(ctx), second.WhenUp(ctx)))

	staging := start(database{store.NewMemory()}, first.ID().Address.String())
	fmt.Println("staging is refused:", errors.Is(staging.WhenUp(ctx), troupe.ErrRefused))
	// Output:
	// production: <nil>
	// staging is refused: true
}
