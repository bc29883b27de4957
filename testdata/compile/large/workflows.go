package large

import (
	"context"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

type (
	Order struct {
		Customer, Product, Address string
		Count                      int
		Cents                      uint32
	}
	Receipt struct {
		Balance int64
		Sent    time.Time
	}
	Claim struct {
		Customer string
		Cents    uint32
	}
	Approval struct{ Granted bool }
	Purchase struct {
		Product string
		Count   int64
	}
)

var Approved = workflow.NewSignal[Approval]("approved")

var Checkout = workflow.New("checkout", func(w workflow.Ctx, o Order) (Receipt, error) {
	r := Reservation{w.ID(), o.Count}
	if _, err := workflow.Call(w, "reserve", Reserve, o.Product, r); err != nil {
		return Receipt{}, err
	}
	w.OnFailure("undo", func(w workflow.Ctx) error {
		_, err := workflow.Call(w, "release", Release, o.Product, r)
		return err
	})
	wallet, err := workflow.Call(w, "pay", Withdraw, o.Customer, Amount{o.Cents})
	if err != nil {
		return Receipt{}, err
	}
	sent, err := workflow.Child(w, "ship", Ship, w.ID(), Label{o.Address})
	return Receipt{wallet.Cents, sent}, err
})

var Ship = workflow.New("ship", func(w workflow.Ctx, l Label) (time.Time, error) {
	if _, err := workflow.Call(w, "prepare", Prepare, w.ID(), l); err != nil {
		return time.Time{}, err
	}
	return workflow.Call(w, "dispatch", Dispatch, w.ID(), entity.None{})
})

var Refund = workflow.New("refund", func(w workflow.Ctx, c Claim) (int64, error) {
	if a, err := Approved.Wait(w, "approval", 72*time.Hour); err != nil || !a.Granted {
		return 0, err
	}
	return workflow.Call(w, "credit", Deposit, c.Customer, Amount{c.Cents})
})

var Onboard = workflow.New("onboard", func(w workflow.Ctx, c Customer) (string, error) {
	if _, err := workflow.Call(w, "register", Register, w.ID(), c); err != nil {
		return "", err
	}
	if err := workflow.Sleep(w, "a day", 24*time.Hour); err != nil {
		return "", err
	}
	return workflow.Step(w, "welcome", func(ctx context.Context) (string, error) { return entity.TaskKey(ctx), nil })
})

var Replenish = workflow.New("replenish", func(w workflow.Ctx, p Purchase) (Stock, error) {
	quote := workflow.Go(w, func(w workflow.Ctx) (Booked, error) {
		return workflow.Step(w, "quote", func(context.Context) (Booked, error) { return Booked{100 * p.Count, p.Product}, nil })
	})
	price, err := quote.Get(w)
	if err != nil {
		return Stock{}, err
	}
	if _, err := workflow.Call(w, "book", Book, "purchases", price); err != nil {
		return Stock{}, err
	}
	return workflow.Call(w, "restock", Restock, p.Product, int(p.Count))
})
