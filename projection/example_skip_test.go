package projection_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
)

func ExampleProjection_Skip() {
	check := func(err error) {
		if err != nil {
			panic(err)
		}
	}
	ctx := context.Background()
	node, err := troupe.Start(ctx, troupe.Config{Store: store.NewMemory(), Log: slog.New(slog.DiscardHandler)})
	check(err)
	defer node.Kill()
	typ := entity.Stored[int]("stock", entity.Changes())
	add := entity.Method(typ, "add", func(n *int, _ entity.Ctx, by int) (int, error) { *n += by; return *n, nil })
	stocks, err := typ.Join(node)
	check(err)
	failing := projection.AtLeastOnce(func(context.Context, []projection.Event) error { return errors.New("no such product") }, nil)
	report, err := projection.Join(node, stocks, projection.Config{Name: "report", Handler: failing})
	check(err)
	_, err = add(ctx, stocks, "lamp", 1)
	check(err)

	var status projection.Status
	for status.Failure == "" {
		time.Sleep(50 * time.Millisecond)
		status, err = report.Status(ctx)
		check(err)
	}
	fmt.Println(status.Failure)
	fmt.Println(report.Skip(ctx, "lamp", 1), report.CatchUp(ctx))
	// Output:
	// event 1 of "lamp": no such product
	// <nil> <nil>
}
