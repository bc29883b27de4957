package projection_test

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
)

// A limitedIndex refuses its first request.
type limitedIndex struct{ requests int }

func (x *limitedIndex) upload(events []projection.Event) (retryAfter time.Duration, refused bool) {
	x.requests++
	fmt.Println("request with", len(events), "events")
	return 50 * time.Millisecond, x.requests == 1
}

func ExampleThrottled() {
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
	for range 3 {
		_, err = add(ctx, stocks, "lamp", 1)
		check(err)
	}

	var index limitedIndex
	handler := projection.AtLeastOnce(func(_ context.Context, events []projection.Event) error {
		if retryAfter, refused := index.upload(events); refused {
			return projection.Throttled(retryAfter)
		}
		return nil
	}, nil)
	search, err := projection.Join(node, stocks, projection.Config{Name: "search", Handler: handler})
	check(err)
	check(search.CatchUp(ctx))
	// Output:
	// request with 3 events
	// request with 3 events
}
