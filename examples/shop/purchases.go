package main

import (
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

// A Purchase is what a customer's list shows of an order. It has the order's ID, and outlives its run.
type Purchase struct {
	wire.Unknown
	Customer string    `json:"customer"`
	Placed   time.Time `json:"placed"`
	Status   string    `json:"status" jsonschema:"running, confirmed or cancelled"`
}

// The purchases, and their index.
var (
	Purchases  = entity.Stored[Purchase]("purchase", entity.StrictFind())
	Record     = entity.Method(Purchases, "record", (*Purchase).record)
	ByCustomer = entity.NewIndex(Purchases, "customer", func(p *Purchase) ([]entity.IndexKey, Purchase) {
		return []entity.IndexKey{{p.Customer, p.Placed}}, *p
	})
)

func (p *Purchase) record(_ entity.Ctx, next Purchase) (entity.None, error) {
	p.Customer, p.Status = next.Customer, next.Status
	if p.Status == "running" {
		p.Placed = time.Now().UTC()
	}
	return entity.None{}, nil
}

type checkoutFunc = func(workflow.Ctx, Order) (entity.None, error)

// listed adds a purchase to the checkout of an order that names its customer.
func listed(checkout checkoutFunc) checkoutFunc {
	return func(w workflow.Ctx, o Order) (none entity.None, err error) {
		if o.Customer == "" {
			return checkout(w, o)
		}
		record := func(w workflow.Ctx, status string) error {
			_, err := workflow.Call(w, "list as "+status, Record, w.ID(), Purchase{Customer: o.Customer, Status: status})
			return err
		}
		cancel := func(w workflow.Ctx) error { return record(w, "cancelled") }
		if w.Version() >= 1 {
			w.Undo("list as running", cancel)
		}
		if err := record(w, "running"); err != nil {
			return none, err
		}
		if w.Version() == 0 {
			w.OnFailure("list the failure", cancel)
		}
		if _, err := checkout(w, o); err != nil {
			return none, err
		}
		return none, record(w, "confirmed")
	}
}
