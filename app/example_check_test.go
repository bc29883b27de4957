package app_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
)

func ExampleCheck() {
	ctx := context.Background()
	config := app.Config{Node: troupe.Config{Store: store.NewMemory(), Log: slog.New(slog.DiscardHandler)}}

	// The running release stores a coupon.
	type current struct{ Coupon string }
	carts := entity.Stored[current]("cart")
	redeem := entity.Method(carts, "redeem", func(c *current, _ entity.Ctx, coupon string) (entity.None, error) {
		c.Coupon = coupon
		return entity.None{}, nil
	})
	node, err := troupe.Start(ctx, config.Node)
	if err != nil {
		panic(err)
	}
	defer node.Kill()
	client, err := carts.Join(node)
	if err == nil {
		_, err = redeem(ctx, client, "ann", "WELCOME")
	}
	if err != nil {
		panic(err)
	}

	// The candidate lacks that field.
	type Cart struct{ Items []string }
	_, err = app.Check(ctx, config, func(_ context.Context, n *app.Node) (http.Handler, error) {
		_, err := entity.Stored[Cart]("cart").Join(n.Node, n.Sharding)
		return nil, err
	})
	fmt.Println(err)
	// Output:
	// this build does not fit the stored data:
	// cart: 1 of its entities, such as ["ann"]
	//   Cause:  it would lose the data in unknown fields: ["Cart.Coupon"]
	//   Remedy: declare the field under its stored key, or embed wire.Unknown in its struct
	//
	// Checked 1 of 1 entities of cart.
	// Checked 0 of 0 messages and reminders.
	// Findings: 1
}
