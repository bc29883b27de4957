package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

type Stock struct{ Reserved int }

type Order struct {
	SKU   string
	Count int
}

var (
	Stocks  = entity.Stored[Stock]("stock")
	Reserve = entity.Method(Stocks, "reserve", func(s *Stock, _ entity.Ctx, n int) (int, error) {
		s.Reserved += n
		return s.Reserved, nil
	})

	Confirmed = workflow.NewSignal[entity.None]("confirmed")
	Checkout  = workflow.New("checkout", checkout)
)

func checkout(w workflow.Ctx, o Order) (receipt string, err error) {
	w.Undo("reserve", func(w workflow.Ctx) error {
		_, err := workflow.Call(w, "release", Reserve, o.SKU, -o.Count)
		return err
	})
	if _, err := workflow.Call(w, "reserve", Reserve, o.SKU, o.Count); err != nil {
		return "", err
	}
	w.Undo("charge", workflow.UndoStep("refund", refund))
	receipt, err = workflow.Step(w, "charge", func(ctx context.Context) (string, error) {
		return charge(ctx, entity.TaskKey(ctx), w.ID(), o)
	}, entity.Timeout(time.Minute))
	if err != nil {
		return "", err
	}
	_, err = Confirmed.Wait(w, "confirmation", 30*24*time.Hour)
	return receipt, err
}

// refund returns what was charged with an idempotency key, if anything, and refuses later charges with that key.
func refund(context.Context, string) error { return nil }

// charge stands for a call to a payment service, with an idempotency key and the order's ID.
func charge(_ context.Context, _, _ string, o Order) (string, error) {
	return fmt.Sprint("paid for ", o.Count, " ", o.SKU), nil
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func Example() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx, err := entity.Join(context.Background(), sandbox, entity.Sharding{}, Stocks, Checkout)
	check(err)

	check(Checkout.Start(ctx, "order-1", Order{"lamps", 2}))
	check(Confirmed.Send(ctx, Checkout, "order-1", entity.None{}))
	fmt.Println(Checkout.Result(ctx, "order-1"))
	// Output: paid for 2 lamps <nil>
}

var (
	Approved = workflow.NewSignal[string]("approved")
	Rejected = workflow.NewSignal[string]("rejected")

	Review = workflow.New("review", func(w workflow.Ctx, _ entity.None) (string, error) {
		approval := workflow.Go(w, func(w workflow.Ctx) (string, error) { return Approved.Wait(w, "approval", entity.Forever) })
		rejection := workflow.Go(w, func(w workflow.Ctx) (string, error) { return Rejected.Wait(w, "rejection", entity.Forever) })
		if workflow.Race(w, "decision", approval, rejection) == 1 {
			by, err := rejection.Get(w)
			return "rejected by " + by, err
		}
		by, err := approval.Get(w)
		return "approved by " + by, err
	})
)

func ExampleRace() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	reviews, err := Review.In(sandbox)
	check(err)
	ctx := context.Background()
	check(reviews.Start(ctx, "budget", entity.None{}))
	check(Rejected.Send(ctx, reviews, "budget", "ann"))
	fmt.Println(reviews.Result(ctx, "budget"))
	// Output: rejected by ann <nil>
}

func TestUnconfirmedOrderReturnsItsStock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		ctx, err := entity.Join(t.Context(), sandbox, entity.Sharding{}, Stocks, Checkout)
		check(err)
		check(Checkout.Start(ctx, "order-1", Order{"lamps", 2}))
		if _, err := Checkout.Result(ctx, "order-1"); !errors.Is(err, workflow.ErrTimeout) { // a month later
			t.Errorf("result: %v", err)
		}
		if reserved, err := Reserve(ctx, Stocks, "lamps", 0); reserved != 0 || err != nil {
			t.Errorf("reserved: %d, %v", reserved, err)
		}
	})
}
