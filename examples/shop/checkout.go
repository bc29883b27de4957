package main

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// An Order has the count of each SKU.
type Order struct {
	Items    map[string]int64 `json:"items"`
	Customer string           `json:"customer,omitempty"`
}

const (
	maxItems    = 100
	maxSKU      = 200 // bytes; it is part of a step's name
	maxCustomer = 200 // bytes; it is part of an index's key
)

// Validate lets the gateway refuse an order before it is stored.
func (o Order) Validate() error {
	if len(o.Items) < 1 || len(o.Items) > maxItems {
		return fmt.Errorf("an order has 1 to %d items", maxItems)
	}
	if len(o.Customer) > maxCustomer {
		return fmt.Errorf("a customer has at most %d bytes", maxCustomer)
	}
	for sku, count := range o.Items {
		if sku == "" || len(sku) > maxSKU {
			return fmt.Errorf("a SKU has 1 to %d bytes", maxSKU)
		} else if count < 1 {
			return fmt.Errorf("%q: %w", sku, errCount)
		}
	}
	return nil
}

// Confirmed is the customer's confirmation of an order.
var Confirmed = workflow.NewSignal[entity.None]("confirmed")

// A shop has the settings of the checkout.
type shop struct {
	payments      string // a base URL
	confirmWithin time.Duration
	startVersion  int // of new orders
}

// checkoutVersion is the newest version that the checkout can run. Raise it when its steps change.
const checkoutVersion = 1

// checkout runs an order. If it returns an error, the undos run in reverse order.
func (s *shop) checkout(w workflow.Ctx, o Order) (none entity.None, err error) {
	if w.Version() == 0 {
		return s.checkoutOfVersion0(w, o)
	}
	for _, sku := range slices.Sorted(maps.Keys(o.Items)) {
		w.Undo("reserve "+sku, func(w workflow.Ctx) error {
			_, err := workflow.Call(w, "release "+sku, Release, sku, o.Items[sku])
			return err
		})
		if _, err := workflow.Call(w, "reserve "+sku, Reserve, sku, o.Items[sku]); err != nil {
			return none, err
		}
	}
	// This payment service refunds only what was paid, so pay retries until it knows the outcome, even after a
	// cancellation or a deadline. If your charge can give up or be interrupted, void it by w.UndoKey instead.
	var declined error
	w.Undo("charge", func(w workflow.Ctx) error {
		if declined != nil {
			return nil
		}
		return s.pay(w, "refund")
	})
	declined = s.pay(w, "charge")
	if declined != nil {
		return none, declined
	}
	return Confirmed.Wait(w, "confirmation", s.confirmWithin)
}

// OrderStatus is what a customer sees of an order.
type OrderStatus struct {
	Status string `json:"status" jsonschema:"running, confirmed or cancelled"`
}

func statusOf(run workflow.Run, _ entity.None) OrderStatus {
	switch {
	case run.Status == workflow.Succeeded:
		return OrderStatus{"confirmed"}
	case run.Status.Finished():
		return OrderStatus{"cancelled"}
	}
	return OrderStatus{"running"}
}
