package troupe_test

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/transport"
)

// Two nodes form a cluster without a port, an address or a secret. In production, each process opens the
// same PostgreSQL database.
func Example_linksThroughTheDatabase() {
	ctx, db := context.Background(), store.NewMemory()
	for range 2 {
		node, err := troupe.Start(ctx, troupe.Config{Store: db, Transport: transport.Relay{}, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			panic(err)
		}
		defer node.Kill()
		if err := node.WhenUp(ctx); err != nil {
			panic(err)
		}
		fmt.Println("members:", len(node.View().Members))
	}
	// Output:
	// members: 1
	// members: 2
}
