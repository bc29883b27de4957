package quic_test

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/transport/quic"
)

func Example() {
	ctx := context.Background()
	config := troupe.Config{
		Transport: quic.Transport{},
		Secret:    "read this from a file instead",
		Log:       slog.New(slog.DiscardHandler),
	}
	for range 2 {
		node, err := troupe.Start(ctx, config)
		if err != nil {
			panic(err)
		}
		defer node.Kill()
		fmt.Println(node.WhenUp(ctx), len(node.View().Members))
		config.Seeds = []string{node.ID().Address.String()}
	}
	// Output:
	// <nil> 1
	// <nil> 2
}
