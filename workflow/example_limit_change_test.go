package workflow_test

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/entity"
)

func Example_changeALimit() {
	ctx, node := context.Background(), entity.NewStrictSandbox() // or a *troupe.Node
	defer node.Close()
	check(Exporter.In(node))
	exports, err := Export.In(node)
	check(err)

	check(Exporter.Set(ctx, node, "acme", entity.PerKey(20), entity.KeyRate(600, time.Minute)))
	check(Exporter.Pause(ctx, node, "globex"))

	check(exports.Start(ctx, "first", "globex"))
	check(exports.Start(ctx, "second", "acme"))
	fmt.Println(exports.Result(ctx, "second"))
	first, err := exports.Inspect(ctx, "first")
	fmt.Println(first.Status, err)

	check(Exporter.Resume(ctx, node, "globex"))
	fmt.Println(exports.Result(ctx, "first"))
	// Output:
	// exported <nil>
	// running <nil>
	// exported <nil>
}
