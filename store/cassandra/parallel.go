package cassandra

import (
	"cmp"
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
)

// forAll calls f for each item, a bounded number at a time, and returns the first error.
func forAll[T any](items []T, f func(T) error) error {
	return cmp.Or(each(len(items), func(i int) error { return f(items[i]) })...)
}

// mapAll is forAll with a result for each item.
func mapAll[T, R any](items []T, f func(T) (R, error)) ([]R, error) {
	results := make([]R, len(items))
	errs := each(len(items), func(i int) (err error) {
		results[i], err = f(items[i])
		return err
	})
	return results, cmp.Or(errs...)
}

// filterAll calls keep for the items concurrently, and returns those that it has accepted, in order.
func filterAll[T any](items []T, keep func(T) (bool, error)) (kept []T, err error) {
	accepted, err := mapAll(items, keep)
	for i, item := range items {
		if accepted[i] {
			kept = append(kept, item)
		}
	}
	return kept, err
}

// backOff waits after a transaction has lost against another.
func backOff(ctx context.Context, attempt int) {
	wake.Sleep(ctx, rand.N(2*time.Millisecond<<min(attempt, 5)))
}

// background runs loops until stop is called, which waits for them.
func background(loops ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, loop := range loops {
		running.Go(func() { loop(ctx) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}
