package wrong

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/testdata/vet/shop"
	"github.com/troupe-go/troupe/workflow"
)

func refundsShareAName(w workflow.Ctx, guests []string) error {
	for _, guest := range guests {
		w.Undo("charge "+guest, func(w workflow.Ctx) error {
			if _, err := workflow.Step(w, "look up "+guest, shop.Pay); err != nil {
				return err
			}
			_, err := workflow.Step(w, "refund", shop.Pay) // want `uses the name "refund"`
			return err
		})
		if _, err := workflow.Step(w, "charge "+guest, shop.Pay); err != nil {
			return err
		}
	}
	return nil
}

func helpersShareAName(w workflow.Ctx, months int) error {
	for i := 0; i < months; i++ {
		if err := chargeMonth(w, fmt.Sprint("month ", i)); err != nil {
			return err
		}
	}
	return nil
}

func chargeMonth(w workflow.Ctx, name string) error {
	w.Undo(name, voidMonth)
	_, err := workflow.Step(w, name, shop.Pay)
	return err
}

func voidMonth(w workflow.Ctx) error {
	if _, err := workflow.Step(w, "void", shop.Pay); err != nil { // want `uses the name "void"`
		return err
	}
	return nil
}

func payBack(w workflow.Ctx, name string, cents int) error {
	_, err := workflow.Step(w, name, func(context.Context) (int, error) { return cents, nil })
	return err
}

func undoReadsANamedResult(w workflow.Ctx) (receipt int, err error) {
	w.Undo("charge", func(w workflow.Ctx) error {
		return payBack(w, "refund", receipt) // want `reads the named result receipt, which the return at undo_bodies.go:63`
	})
	receipt, err = workflow.Step(w, "charge", shop.Pay)
	if err != nil {
		return 0, err
	}
	if _, err := workflow.Step(w, "ship", shop.Pay); err != nil {
		return 0, fmt.Errorf("ship %d: %w", receipt, err)
	}
	return receipt, nil
}

type booking struct{ Receipt, Fee int }

func undoReadsAFieldOfANamedResult(w workflow.Ctx) (b booking, err error) {
	w.Undo("charge", func(w workflow.Ctx) error {
		_, err := workflow.Step(w, "refund", func(context.Context) (int, error) {
			return b.Receipt, nil // want `reads the named result b`
		})
		return err
	})
	if b.Receipt, err = workflow.Step(w, "charge", shop.Pay); err != nil {
		return booking{}, err
	}
	return workflow.Step(w, "ship", func(context.Context) (booking, error) { return booking{}, nil })
}

// A Step that has failed may have had its effect, so its undo runs.
func aReturnAfterAFailedStep(w workflow.Ctx) (price int, err error) {
	price = 1000
	w.Undo("charge", func(w workflow.Ctx) error { return payBack(w, "refund", price) }) // want `reads the named result price`
	if _, err := workflow.Step(w, "charge", shop.Pay); err != nil {
		return 0, err
	}
	return price, nil
}

func aReturnAfterASuccessfulChild(w workflow.Ctx, book *workflow.Workflow[string, int]) (price int, err error) {
	w.Undo("book", func(w workflow.Ctx) error { return payBack(w, "refund", price) }) // want `reads the named result price`
	if price, err = workflow.Child(w, "book", book, w.ChildID("book"), ""); err != nil {
		return 0, err
	}
	return 0, workflow.Sleep(w, "rest", 0)
}

func aLoopClearsANamedList(w workflow.Ctx, book *workflow.Workflow[string, int], guests []string) (prices []int, err error) {
	for i, guest := range guests {
		w.Undo(guest, func(w workflow.Ctx) error { return payBack(w, "refund "+guest, prices[i]) }) // want `reads the named result prices`
		price, err := workflow.Child(w, guest, book, w.ChildID(guest), guest)
		if err != nil {
			return nil, err
		}
		prices = append(prices, price)
	}
	return prices, nil
}

func aLoopClearsTheListOfAnOnFailure(w workflow.Ctx, guests []string) (prices []int, err error) {
	w.OnFailure("refund all", func(w workflow.Ctx) error { return payBack(w, "refund", len(prices)) }) // want `reads the named result prices`
	for _, guest := range guests {
		price, err := workflow.Step(w, guest, shop.Pay)
		if err != nil {
			return nil, err
		}
		prices = append(prices, price)
	}
	return prices, nil
}
