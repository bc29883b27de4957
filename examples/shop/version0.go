package main

import (
	"maps"
	"slices"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// checkoutOfVersion0 is the checkout without Undo. It must stay while a run or a node has that version.
func (s *shop) checkoutOfVersion0(w workflow.Ctx, o Order) (none entity.None, err error) {
	for _, sku := range slices.Sorted(maps.Keys(o.Items)) {
		if _, err := workflow.Call(w, "reserve "+sku, Reserve, sku, o.Items[sku]); err != nil {
			return none, err
		}
		w.OnFailure("return "+sku, func(w workflow.Ctx) error {
			_, err := workflow.Call(w, "release "+sku, Release, sku, o.Items[sku])
			return err
		})
	}
	if err := s.pay(w, "charge"); err != nil {
		return none, err
	}
	w.OnFailure("repay", func(w workflow.Ctx) error { return s.pay(w, "refund") })
	return Confirmed.Wait(w, "confirmation", s.confirmWithin)
}
