package wrong

import (
	"github.com/troupe-go/troupe/testdata/vet/shop"
	"github.com/troupe-go/troupe/workflow"
)

func misplacedUndos(w workflow.Ctx, sku string, undo func(workflow.Ctx) error) error {
	w.Undo("pay", undo) // want `names "pay", but the next step is "charge"`
	if _, err := workflow.Step(w, "charge", shop.Pay); err != nil {
		return err
	}
	w.Undo("charge", undo)    // want `follows its step`
	w.Undo("other", undo)     // want `w.Undo follows this Undo`
	w.Undo("take "+sku, undo) // want `but the next step is`
	if _, err := workflow.Step(w, "reserve "+sku, shop.Pay); err != nil {
		return err
	}
	w.Undo("rest", undo) // want `workflow.Sleep follows this Undo`
	return workflow.Sleep(w, "rest", 0)
}

func matchingUndos(w workflow.Ctx, sku string, undo, helper func(workflow.Ctx) error) (int, error) {
	w.Undo("in a helper", undo)
	if err := helper(w); err != nil {
		return 0, err
	}
	name := "reserve " + sku
	if w.Version() > 0 {
		w.Undo(name, undo)
	}
	if _, err := workflow.Step(w, "reserve "+sku, shop.Pay); err != nil {
		return 0, err
	}
	w.Undo("charge", undo)
	return workflow.Step(w, "charge", shop.Pay)
}
