package cql

import (
	"cmp"
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
)

// ForAll calls f for each item, a bounded number at a time, and returns the first error.
func ForAll[T any](items []T, f func(T) error) error {
	return cmp.Or(Each(len(items), func(i int) error { return f(items[i]) })...)
}

// MapAll is forAll with a result for each item.
func MapAll[T, R any](items []T, f func(T) (R, error)) ([]R, error) {
	results := make([]R, len(items))
	errs := Each(len(items), func(i int) (err error) {
		results[i], err = f(items[i])
		return err
	})
	return results, cmp.Or(errs...)
}

// FilterAll calls keep for the items concurrently, and returns those that it has accepted, in order.
func FilterAll[T any](items []T, keep func(T) (bool, error)) (kept []T, err error) {
	accepted, err := MapAll(items, keep)
	for i, item := range items {
		if accepted[i] {
			kept = append(kept, item)
		}
	}
	return kept, err
}

// BackOff waits after a transaction has lost against another.
func BackOff(ctx context.Context, attempt int) {
	wake.Sleep(ctx, rand.N(2*time.Millisecond<<min(attempt, 5)))
}

// Background runs loops until stop is called, which waits for them.
func Background(loops ...func(context.Context)) (stop func()) {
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

// Each calls f for 0 to n-1, a bounded number at a time, and returns the errors by index.
func Each(n int, f func(i int) error) []error {
	const workers = 64
	errs := make([]error, n)
	var next atomic.Int64
	var all sync.WaitGroup
	for range min(n, workers) {
		all.Go(func() {
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				errs[i] = f(i)
			}
		})
	}
	all.Wait()
	return errs
}

// Sample shuffles items and returns up to n of them.
func Sample[T any](items []T, n int) []T {
	rand.Shuffle(len(items), func(i, j int) { items[i], items[j] = items[j], items[i] })
	return items[:min(len(items), n)]
}
