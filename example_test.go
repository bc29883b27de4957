package troupe_test

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/troupe-go/troupe"
)

func Example() {
	ctx, stop := troupe.UntilSignal(context.Background(), slog.Default())
	defer stop()
	node, err := troupe.Start(ctx, troupe.Config{
		Name:   "shop",
		Listen: "127.0.0.1:25521",
		Seeds:  []string{"127.0.0.1:25520", "127.0.0.1:25521", "127.0.0.1:25522"},
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	// Join entity types and serve requests here.
	select {
	case <-ctx.Done():
		fmt.Println("left:", node.Leave(context.Background()))
	case <-node.Done():
		fmt.Println("stopped:", node.Err())
	}
}
