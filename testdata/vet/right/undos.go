package right

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/testdata/vet/shop"
	"github.com/troupe-go/troupe/workflow"
)

func payBack(w workflow.Ctx, name string, cents int) error {
	_, err := workflow.Step(w, name, func(context.Context) (int, error) { return cents, nil })
	return err
}

func refundOnce(w workflow.Ctx) error {
	_, err := workflow.Step(w, "refund", shop.Pay)
	return err
}

// Only the undo of the one child that has succeeded runs.
func firstProviderThatAccepts(w workflow.Ctx, providers []string, book *workflow.Workflow[string, int]) (err error) {
	for _, p := range providers {
		w.Undo(p, refundOnce)
		if _, err := workflow.Child(w, p, book, w.ChildID(p), p); err == nil {
			break
		}
	}
	for _, p := range providers {
		w.Undo("again "+p, func(w workflow.Ctx) error { return workflow.Sleep(w, "rest", 0) })
		if _, err := workflow.Child(w, "again "+p, book, w.ChildID("again "+p), p); err != nil {
			continue
		}
		return nil
	}
	err = errors.New("not booked")
	for i := 0; err != nil; i++ {
		name := fmt.Sprint("try ", i)
		w.Undo(name, func(w workflow.Ctx) error { return workflow.Sleep(w, "pause", 0) })
		_, err = workflow.Child(w, name, book, w.ChildID(name), "")
	}
	return nil
}

func loopsWithNamesThatAreUsedOnce(w workflow.Ctx, guests []string) error {
	for i, guest := range guests {
		w.Undo("charge "+guest, func(w workflow.Ctx) error {
			if err := payBack(w, "refund "+guest, 1); err != nil {
				return err
			} else if i == 1 && workflow.Sleep(w, "second", 0) != nil {
				return nil
			}
			if i > 0 {
				return nil
			}
			return workflow.Sleep(w, "apologize", 0)
		})
		if _, err := workflow.Step(w, "charge "+guest, shop.Pay); err != nil {
			return err
		}
		if i == 0 {
			w.Undo("deposit", refundOnce)
			if _, err := workflow.Step(w, "deposit", shop.Pay); err != nil {
				return err
			}
		}
		_, err := workflow.Each(w, "nights of "+guest, []int{1, 2}, 1, func(w workflow.Ctx, _ int) (int, error) {
			w.Undo("charge", refundOnce)
			return workflow.Step(w, "charge", shop.Pay)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func undoReadsItsOutcome(w workflow.Ctx) (receipt int, err error) {
	w.Undo("charge", func(w workflow.Ctx) error {
		if _, outcome, _ := workflow.UndoOutcome[int](w); outcome == entity.Rejected {
			return nil
		}
		_, err := workflow.Step(w, "refund", func(ctx context.Context) (int, error) {
			receipt, _, _ := workflow.UndoOutcome[int](w)
			paid, err := shop.Pay(ctx)
			return receipt + paid, err
		})
		return err
	})
	if receipt, err = workflow.Step(w, "charge", shop.Pay); err != nil {
		return 0, err
	}
	return 0, workflow.Sleep(w, "rest", 0)
}

// No return overwrites a receipt, and the named error tells the undo why the function has failed.
func namedResultsKeepTheirValues(w workflow.Ctx, express bool) (receipt int, err error) {
	w.Undo("charge", func(w workflow.Ctx) error {
		if errors.Is(err, workflow.ErrCancelled) {
			return payBack(w, "refund", receipt/2)
		}
		return payBack(w, "refund", receipt)
	})
	receipt, err = workflow.Step(w, "charge", shop.Pay)
	if err != nil {
		return 0, err
	}
	if _, err = workflow.Step(w, "ship", func(context.Context) (int, error) { return 0, errors.New("no carrier") }); err != nil {
		return
	}
	if express {
		return 0, nil
	}
	return receipt, workflow.Sleep(w, "rest", 0)
}

func alternativesDoNotOverwriteEachOther(w workflow.Ctx, kind int) (receipt int, err error) {
	switch kind {
	case 0:
		w.Undo("charge", func(w workflow.Ctx) error { return payBack(w, "refund", receipt) })
		receipt, err = workflow.Step(w, "charge", shop.Pay)
		return receipt, errors.Join(err, workflow.Sleep(w, "rest", 0))
	case 1:
		return 0, errors.New("not supported")
	}
	return workflow.Step(w, "invoice", shop.Pay)
}

func undosShareOnlyScratchVariables(w workflow.Ctx, guests []string) (int, error) {
	var (
		err          error
		cents, count int
		state        struct{ Receipt, Fee int }
	)
	for _, guest := range guests {
		fee := 0
		w.Undo(guest, func(w workflow.Ctx) error {
			fee += 10
			count++
			w.Log().Info("undoing", "count", count)
			cents, err = workflow.Step(w, "look up "+guest, shop.Pay)
			if err != nil {
				return err
			}
			return payBack(w, "refund "+guest, cents-fee-state.Receipt)
		})
		if _, err := workflow.Step(w, guest, shop.Pay); err != nil {
			return 0, err
		}
	}
	w.Undo("book", func(w workflow.Ctx) error {
		state.Fee, err = workflow.Step(w, "cancel", shop.Pay)
		return errors.Join(err, payBack(w, "return", state.Fee))
	})
	state.Receipt, err = workflow.Step(w, "book", shop.Pay)
	return 0, err
}

func onlyTheStepsOwnErrorsClearItsResult(w workflow.Ctx) (receipt int, err error) {
	var refunded []int
	w.Undo("charge", func(w workflow.Ctx) error {
		refunded = append(refunded, receipt)
		return payBack(w, "refund", receipt)
	})
	receipt, err = workflow.Step(w, "charge", shop.Pay)
	w.Log().Info("charged")
	if errors.Is(err, workflow.ErrCancelled) {
		return 0, errors.New("never mind")
	}
	if err == nil {
		w.Undo("ship", func(workflow.Ctx) error { refunded = append(refunded, 0); return nil })
		_, err = workflow.Step(w, "ship", shop.Pay)
		return receipt, err
	}
	return 0, err
}

// The first return precedes the undo, so that undo never sees its zero.
func aReturnBeforeTheUndo(w workflow.Ctx) (price int, err error) {
	if price, err = workflow.Step(w, "quote", shop.Pay); err != nil {
		return 0, err
	}
	if price > 1000 {
		return 0, errors.New("too expensive")
	}
	w.Undo("charge", func(w workflow.Ctx) error { return payBack(w, "refund", price) })
	_, err = workflow.Step(w, "charge", shop.Pay)
	return price, err
}

// The undo of a child does not run after that child's own error.
func aReturnAfterAFailedChild(w workflow.Ctx, book *workflow.Workflow[string, int]) (price int, err error) {
	price = 1000
	w.Undo("book", func(w workflow.Ctx) error { return payBack(w, "refund", price) })
	if _, err := workflow.Child(w, "book", book, w.ChildID("book"), ""); err != nil {
		return 0, err
	}
	return price, workflow.Sleep(w, "rest", 0)
}

func aLaterReturnAfterAFailedChild(w workflow.Ctx, book *workflow.Workflow[string, int]) (price int, err error) {
	price = 1000
	w.Undo("book", func(w workflow.Ctx) error { return payBack(w, "refund", price) })
	_, err = workflow.Child(w, "book", book, w.ChildID("book"), "")
	if err != nil {
		return 0, err
	}
	return price, workflow.Sleep(w, "rest", 0)
}

// A replay passes through the undos that have ended, so they may share variables.
func undosShareAFee(w workflow.Ctx) error {
	fee := 0
	w.Undo("charge", func(w workflow.Ctx) error {
		return payBack(w, "refund", 1000-fee)
	})
	if _, err := workflow.Step(w, "charge", shop.Pay); err != nil {
		return err
	}
	w.Undo("book", func(w workflow.Ctx) (err error) {
		fee, err = workflow.Step(w, "cancel", shop.Pay)
		return err
	})
	_, err := workflow.Step(w, "book", shop.Pay)
	return err
}

func undosOfALoopShareATotal(w workflow.Ctx, guests []string) error {
	var total struct{ Fee int }
	for _, guest := range guests {
		w.Undo(guest, func(w workflow.Ctx) error {
			total.Fee += 100
			return payBack(w, "refund "+guest, 1000-total.Fee)
		})
		if _, err := workflow.Step(w, guest, shop.Pay); err != nil {
			return err
		}
	}
	return nil
}

func aLoopReturnsItsNamedList(w workflow.Ctx, guests []string) (prices []int, err error) {
	w.OnFailure("refund all", func(w workflow.Ctx) error { return payBack(w, "refund", len(prices)) })
	for _, guest := range guests {
		price, err := workflow.Step(w, guest, shop.Pay)
		if err != nil {
			return prices, err
		}
		prices = append(prices, price)
	}
	return prices, nil
}
