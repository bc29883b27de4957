package app_test

import (
	"context"
	"encoding/json"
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
	candidate := func(_ context.Context, n *app.Node) (http.Handler, error) {
		_, err := entity.Stored[Cart]("cart").Join(n.Node, n.Sharding)
		return nil, err
	}
	report, err := app.Check(ctx, config, candidate)
	fmt.Println("fails:", err != nil)
	var result struct {
		Findings []struct{ ID, Type string }
	}
	if err := json.Unmarshal(report, &result); err != nil {
		panic(err)
	}
	fmt.Printf("%+v\n", result.Findings)

	// Nobody needs the old coupons, so the operator accepts that finding.
	config.CheckAccept = []string{result.Findings[0].ID}
	_, err = app.Check(ctx, config, candidate)
	fmt.Println("fails:", err != nil)
	// Output:
	// fails: true
	// [{ID:63038e64 Type:cart}]
	// fails: false
}
