package main

import (
	"context"
	"errors"
	"net/http"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/workflow"
)

// start joins the stock and the orders, and lists the routes. It reads startVersion after the flags are parsed.
func start(checkout func(workflow.Ctx, Order) (entity.None, error), version int, startVersion *int) app.StartFunc {
	return func(_ context.Context, n *app.Node) (http.Handler, error) {
		stock, stockErr := Stocks.Join(n.Node, n.Sharding)
		purchases, purchasesErr := Purchases.Join(n.Node, n.Sharding)
		flow := workflow.New("checkout", listed(checkout), workflow.Version(version), workflow.StartVersion(*startVersion))
		orders, err := flow.Join(n.Node, n.Sharding)
		if err := errors.Join(stockErr, purchasesErr, err); err != nil {
			return nil, err
		}
		api := gateway.New(gateway.AllowAll)
		api.Title = "Shop"
		gateway.Post(api, "/stock/{sku}/add", stock, Add)
		gateway.Get(api, "/stock/{sku}", stock, Available)
		gateway.List(api, "/customers/{customer}/orders", purchases, ByCustomer)
		gateway.Start(api, "/orders/{id}", orders)
		gateway.Status(api, "/orders/{id}", orders, statusOf)
		gateway.Signal(api, "/orders/{id}/confirm", orders, Confirmed, // a late or repeated one changes nothing
			gateway.OnError(workflow.ErrFinished, http.StatusAccepted), gateway.OnError(workflow.ErrFull, http.StatusAccepted))
		return api, nil
	}
}
