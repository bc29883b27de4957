package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"net/netip"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/wire"
)

func init() {
	flag.BoolFunc("builds", "only compare builds with the recorded one; see builds.go", func(string) error {
		only = playBuilds
		return nil
	})
}

// playBuilds compares two builds with the one that the earlier generation has recorded, and then records its own.
// One of them has changed an argument's type, which the check can only find in a record.
func playBuilds(ctx context.Context, node *troupe.Node) {
	if *generation > 1 {
		equal("the check of the same build", checkBuild[int](ctx, node), "1 compared, 0 findings")
		equal("the check of a changed argument", checkBuild[string](ctx, node), "1 compared, 1 findings")
	}
	visits, visit := joinVisits[int](node)
	equal("visits", must(visit(ctx, visits, "home", 0)), *generation)
	await(ctx, "the check of this build", "1 compared, 0 findings", func() any { return checkBuild[int](ctx, node) })
	check(node.Leave(ctx))
}

// joinVisits joins a type whose only method takes an A.
func joinVisits[A any](node *troupe.Node) (*entity.Client[int], entity.Op[int, A, int]) {
	typ := entity.Stored[int]("visits")
	visit := entity.Method(typ, "visit", func(n *int, _ entity.Ctx, _ A) (int, error) {
		*n++
		return *n, nil
	})
	must(entity.Stored[netip.Prefix]("networks", entity.Codec(wire.JSON)).Join(node, sharding)) // since 0.13.0, its record says that it is a text
	return must(typ.Join(node, sharding)), visit
}

// checkBuild summarizes the report of app.Check for a build that calls joinVisits[A].
func checkBuild[A any](ctx context.Context, node *troupe.Node) string {
	config := app.Config{Node: troupe.Config{Name: node.Name(), Store: node.Store()}}
	data, err := app.Check(ctx, config, func(_ context.Context, n *app.Node) (http.Handler, error) {
		joinVisits[A](n.Node)
		return nil, nil
	})
	if data == nil { // with a report, the error only repeats its findings
		check(err)
	}
	var report struct{ Compared, Findings []json.RawMessage }
	check(json.Unmarshal(data, &report))
	return fmt.Sprintf("%d compared, %d findings", len(report.Compared), len(report.Findings))
}
