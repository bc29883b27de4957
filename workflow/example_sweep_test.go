package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

var Samples = workflow.New("samples", func(w workflow.Ctx, shop string) (int, error) {
	return workflow.Sweep(w, "reserve", Stocks.IDs(shop+"/"), 200, func(ctx context.Context, id string) error {
		_, err := Reserve(entity.WithKey(ctx, workflow.ItemKey(ctx)), Stocks, id, 1)
		return err
	})
})

func ExampleSweep() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx, err := entity.Join(context.Background(), sandbox, entity.Sharding{}, Stocks, Samples)
	check(err)
	for _, id := range []string{"oslo/lamps", "oslo/desks", "lima/lamps"} {
		_, err := Reserve(ctx, Stocks, id, 5)
		check(err)
	}

	check(Samples.Start(ctx, "spring-fair", "oslo"))
	fmt.Println(Samples.Result(ctx, "spring-fair"))
	for id, err := range Samples.IDs("spring-")(ctx, "") {
		fmt.Println(id, err)
	}
	// Output:
	// 2 <nil>
	// spring-fair <nil>
}

func ExampleSweep_source() {
	invoices := func(_ context.Context, after int) iter.Seq2[int, error] {
		return func(yield func(int, error) bool) {
			for n := after + 1; n <= 3; n++ { // in SQL: WHERE number > $1 ORDER BY number
				if !yield(n, nil) {
					return
				}
			}
		}
	}
	Mailing := workflow.New("mailing", func(w workflow.Ctx, _ entity.None) (int, error) {
		return workflow.Sweep(w, "send", invoices, 1, func(_ context.Context, n int) error {
			fmt.Println("invoice", n)
			return nil
		})
	})
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	runs, err := Mailing.In(sandbox)
	check(err)
	check(runs.Start(ctx, "may", entity.None{}))
	fmt.Println(runs.Result(ctx, "may"))
	// Output:
	// invoice 1
	// invoice 2
	// invoice 3
	// 3 <nil>
}

func ExampleManager_RetryItems() {
	var open atomic.Bool
	Counts := workflow.New("count", func(w workflow.Ctx, _ entity.None) (int, error) {
		return workflow.Sweep(w, "stocks", Stocks.IDs(""), 10, func(_ context.Context, id string) error {
			if id == "lima" && !open.Load() {
				return entity.Permanent(errors.New("the shop is closed"))
			}
			return nil
		})
	})
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx, err := entity.Join(context.Background(), sandbox, entity.Sharding{}, Stocks, Counts)
	check(err)
	for _, id := range []string{"lima", "oslo"} {
		_, err := Reserve(ctx, Stocks, id, 5)
		check(err)
	}
	runs := Counts.From(ctx)
	check(runs.Start(ctx, "may", entity.None{}))
	_, err = runs.Result(ctx, "may")
	fmt.Println(err)

	sweeps, err := runs.Sweeps(ctx, "may")
	check(err)
	fmt.Println(sweeps[0].Succeeded, "succeeded,", sweeps[0].Failed, "failed")
	open.Store(true)
	_, err = runs.RetryItems(ctx, "may", "stocks", sweeps[0].Failures[0].Number)
	check(err)
	fmt.Println(runs.Result(ctx, "may"))
	// Output:
	// stocks item 1 (lima): the shop is closed
	// 1 succeeded, 1 failed
	// 2 <nil>
}

func ExampleSchedule() {
	sent := make(chan string)
	report := func(w workflow.Ctx, due time.Time) (entity.None, error) {
		return workflow.Step(w, "send", func(ctx context.Context) (entity.None, error) {
			select {
			case sent <- "a report for a time in " + due.Location().String():
			case <-ctx.Done():
			}
			return entity.None{}, ctx.Err()
		})
	}
	when := deliver.Every(100 * time.Millisecond) // or cron.Schedule("@daily", "Europe/Oslo")
	Reports := workflow.New("report", report, workflow.Schedule(when), workflow.CatchUp(time.Hour), workflow.NoOverlap())

	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	_, err := Reports.In(sandbox)
	check(err)
	fmt.Println(<-sent)
	// Output: a report for a time in UTC
}
