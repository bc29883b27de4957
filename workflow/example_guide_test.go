package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func ExampleSleep() {
	const period = time.Millisecond
	subscription := func(w workflow.Ctx, month int) (int, error) {
		_, err := workflow.Call(w, "ship", Reserve, "coffee", 1)
		if err != nil || month == 12 {
			return month, err
		}
		if err := workflow.Sleep(w, "next month", period); err != nil {
			return month, err
		}
		return 0, workflow.Continue(w, month+1)
	}
	Subscriptions := workflow.New("subscription", subscription)
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx, err := entity.Join(context.Background(), sandbox, entity.Sharding{}, Stocks, Subscriptions)
	check(err)
	check(Subscriptions.Start(ctx, "ann", 1))
	fmt.Println(Subscriptions.Result(ctx, "ann"))
	fmt.Println(Reserve(ctx, Stocks, "coffee", 0))
	// Output:
	// 12 <nil>
	// 12 <nil>
}

// A child's ID names the day and the entity, so a second parent for that day repeats no work.
func ExampleChild_forEachEntity() {
	Restock := workflow.New("restock", func(w workflow.Ctx, id string) (int, error) {
		return workflow.Call(w, "reserve", Reserve, id, 10)
	})
	nightly := func(w workflow.Ctx, due time.Time) ([]int, error) {
		ids, err := workflow.Step(w, "list", func(ctx context.Context) (ids []string, _ error) {
			for id, err := range Stocks.From(ctx).IDs(ctx, "") {
				if err != nil {
					return nil, err
				}
				ids = append(ids, id)
			}
			return ids, nil
		})
		if err != nil {
			return nil, err
		}
		day := due.UTC().Format(time.DateOnly)
		return workflow.Each(w, "stocks", ids, 20, func(w workflow.Ctx, id string) (int, error) {
			return workflow.Child(w, "restock", Restock, entity.JoinID(day, id), id)
		})
	}
	Nightly := workflow.New("nightly", nightly)
	Large := workflow.New("large", func(w workflow.Ctx, day string) (int, error) {
		return workflow.Sweep(w, "stocks", Stocks.IDs(""), 200, func(ctx context.Context, id string) error {
			return Restock.Start(ctx, entity.JoinID(day, id), id)
		})
	})

	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx, err := entity.Join(context.Background(), sandbox, entity.Sharding{}, Stocks, Restock, Nightly, Large)
	check(err)
	for i, id := range []string{"desks", "lamps"} {
		_, err := Reserve(ctx, Stocks, id, i+1)
		check(err)
	}
	for _, run := range []string{"first", "second"} {
		check(Nightly.Start(ctx, run, time.Date(2027, 3, 1, 2, 0, 0, 0, time.UTC)))
		fmt.Println(Nightly.Result(ctx, run))
	}
	check(Large.Start(ctx, "third", "2027-03-02"))
	fmt.Println(Large.Result(ctx, "third"))
	fmt.Println(Restock.Result(ctx, "2027-03-02/lamps"))
	// Output:
	// [11 12] <nil>
	// [11 12] <nil>
	// 2 <nil>
	// 22 <nil>
}

func ExampleManager_Cancel() {
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	reviews, err := Review.In(sandbox)
	check(err)
	check(reviews.Start(ctx, "budget", entity.None{}))

	check(reviews.Cancel(ctx, "budget"))
	_, err = reviews.Result(ctx, "budget") // waits for the compensations
	fmt.Println(errors.Is(err, workflow.ErrCancelled))
	// Output: true
}

func ExampleNew() {
	greet := workflow.New("greet", func(w workflow.Ctx, name string) (string, error) {
		if err := workflow.Sleep(w, "pause", time.Millisecond); err != nil {
			return "", err
		}
		return workflow.Step(w, "send", func(context.Context) (string, error) {
			return "Hello, " + name, nil // I/O goes here, and is retried
		})
	})

	sandbox := entity.NewStrictSandbox() // stands in for a node
	defer sandbox.Close()
	ctx, err := entity.Join(context.Background(), sandbox, entity.Sharding{}, greet)
	if err != nil {
		panic(err)
	}
	if err := greet.Start(ctx, "greeting-1", "Ann"); err != nil {
		panic(err)
	}
	fmt.Println(greet.Result(ctx, "greeting-1"))
	// Output: Hello, Ann <nil>
}

func ExampleVersion() {
	checkFraud := func(context.Context) (int, error) { return fmt.Println("checked") }
	pay := func(w workflow.Ctx, _ entity.None) (string, error) {
		if w.Version() >= 2 { // declared with workflow.Version(2)
			if _, err := workflow.Step(w, "check fraud", checkFraud); err != nil {
				return "", err
			}
		}
		return "paid", nil
	}
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	runs, err := workflow.New("pay", pay, workflow.Version(2)).In(sandbox)
	check(err)
	check(runs.Start(ctx, "order-1", entity.None{}))
	fmt.Println(runs.Result(ctx, "order-1"))
	// Output:
	// checked
	// paid <nil>
}
