package troupe_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/troupetest"
)

// The only member of the east has crashed. A node in the west cannot know that no other member runs
// there, so the operator checks that, and then forces the down.
func ExampleNode_ForceDown() {
	cluster, err := troupetest.Start[struct{}](2, nil, func(i int, cfg *troupe.Config) {
		cfg.DataCenter = []string{"west", "east"}[i]
	})
	if err != nil {
		panic(err)
	}
	defer cluster.Close()
	cluster.Kill(1)

	ctx, west, crashed := context.Background(), cluster.Node(0), cluster.Address(1)
	fmt.Println(errors.Is(west.Down(ctx, crashed), troupe.ErrDownRefused))
	fmt.Println(west.ForceDown(ctx, crashed))
	// Output:
	// true
	// <nil>
}
