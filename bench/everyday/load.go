package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/bench/internal/arrivals"
)

// A load makes deposits of one cent, and counts them.
type load struct {
	to    *service
	made  []atomic.Int64 // by account
	total atomic.Int64
}

func newLoad(to *service) *load { return &load{to: to, made: make([]atomic.Int64, *accounts)} }

func (l *load) pay(ctx context.Context, account int) (balance int64) {
	l.made[account].Add(1)
	l.total.Add(1)
	deposit := l.to.entries[rand.N(len(l.to.entries))]
	return must(deposit(ctx, "account-"+strconv.Itoa(account), fmt.Sprintf("%016x%016x", rand.Uint64(), rand.Uint64())))
}

// fill creates all accounts.
func (l *load) fill(ctx context.Context) {
	const callers = 500
	var all sync.WaitGroup
	for first := range callers {
		all.Go(func() {
			for i := first; i < *accounts; i += callers {
				l.pay(ctx, i)
			}
		})
	}
	all.Wait()
}

// offer makes deposits at random times, whether or not earlier ones have ended. Each latency counts from the planned time.
func (l *load) offer(ctx context.Context, rate float64, length time.Duration) (sorted []time.Duration) {
	end := time.Now().Add(length)
	sorted = arrivals.Offer(rate, length, func(planned time.Time) time.Duration {
		l.pay(ctx, rand.N(*accounts))
		return time.Since(planned)
	})
	time.Sleep(time.Until(end))
	return sorted
}

// verify checks the balances of some accounts.
func (l *load) verify(ctx context.Context) {
	for i := range min(200, *accounts) {
		balance := l.pay(ctx, i)
		if want := l.made[i].Load(); balance != want {
			check(fmt.Errorf("account %d has %d cents after %d deposits", i, balance, want))
		}
	}
}
