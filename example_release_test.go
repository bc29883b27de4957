package troupe_test

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/troupe-go/troupe"
)

// A rolling upgrade of Troupe has ended when all members have the same release.
func ExampleMember_release() {
	ctx := context.Background()
	node, err := troupe.Start(ctx, troupe.Config{Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		panic(err)
	}
	defer node.Kill()
	if err := node.WhenUp(ctx); err != nil {
		panic(err)
	}
	for _, m := range node.View().Members {
		fmt.Println(m.Release)
	}
	// Output: 0.14.0
}
