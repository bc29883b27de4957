package main

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/workflow"
)

// A Courier is an outside service. Book makes one booking for each key. Cancel cancels
// the booking with that key, if there is one, and refuses the key from then on.
type Courier interface {
	Book(ctx context.Context, key, address string) (parcel string, err error)
	Cancel(ctx context.Context, key string) error
}

type Order struct {
	Address string `json:"address"`
}

var (
	Checkouts = workflow.New("checkout", checkout, workflow.Version(1))
	Shipped   = workflow.NewSignal[entity.None]("shipped")
	Bookings  = entity.NewLimit("bookings", entity.PerKey(1), entity.Rate(10, time.Second))
)

func checkout(w workflow.Ctx, order Order) (string, error) {
	user := entity.SplitID(w.ID())[0]

	w.Undo("order", func(w workflow.Ctx) error {
		lines, _, _ := workflow.UndoOutcome[[]Line](w)
		_, err := workflow.Call(w, "return", ReturnItems, user, lines)
		return err
	})
	lines, err := workflow.Call(w, "order", OrderItems, user, entity.None{})
	if err != nil {
		return "", err
	}
	var total Amount
	for _, line := range lines {
		total.Cents += line.Cents
	}

	w.Undo("pay", func(w workflow.Ctx) error {
		_, err := workflow.Call(w, "refund", Deposit, user, total)
		return err
	})
	if _, err := workflow.Call(w, "pay", Withdraw, user, total); err != nil {
		return "", err
	}

	w.Undo("book", workflow.UndoStep("cancel", func(ctx context.Context, key string) error {
		return entity.Get[Courier](ctx).Cancel(ctx, key)
	}))
	parcel, err := workflow.Step(w, "book", func(ctx context.Context) (string, error) {
		return entity.Get[Courier](ctx).Book(ctx, entity.TaskKey(ctx), order.Address)
	}, Bookings.For(user), entity.RetryFor(time.Hour))
	if err != nil {
		return "", err
	}

	_, err = Shipped.Wait(w, "shipment", 72*time.Hour)
	return parcel, err
}

type Progress struct {
	Status workflow.Status `json:"status"`
	Parcel string          `json:"parcel,omitempty"`
	Reason string          `json:"reason,omitempty"`
}

func checkoutRoutes(api *gateway.API) {
	progress := func(run workflow.Run, parcel string) Progress { return Progress{run.Status, parcel, run.Rejection} }
	gateway.Start(api, "/users/{user}/orders/{order}", Checkouts)
	gateway.Status(api, "/users/{user}/orders/{order}", Checkouts, progress, gateway.Reauthorize())
	gateway.Signal(api, "/staff/orders/{customer}/{order}/shipped", Checkouts, Shipped)
}

// fakeCourier stands for the client of a real service.
type fakeCourier struct{}

func (fakeCourier) Book(_ context.Context, key, address string) (string, error) {
	fmt.Println("booked", key)
	return "parcel to " + address, nil
}

func (fakeCourier) Cancel(_ context.Context, key string) error {
	fmt.Println("cancelled", key)
	return nil
}
