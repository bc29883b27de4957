package client

import (
	"context"
	"sync"
	"time"
)

// These are numbers of retries.
const (
	startingRetries  = 100 // also the most that time alone saves up
	maxRetries       = 1000
	retriesPerSecond = 10
	perFirstSuccess  = 0.2
	// With this, retries multiply while most of them succeed, as after a burst, and die down while most are refused.
	perRetrySuccess = 2
)

// minOverloadDelay is the gateway's Retry-After, which a socket's answer does not carry.
const minOverloadDelay = time.Second

// A retryBudget limits how often all the calls of a client are repeated after the answer "overloaded". Backing off each
// call is not enough: a minute of retries would still multiply a steady load by fifteen. The zero value is ready for use.
type retryBudget struct {
	mu      sync.Mutex
	left    float64
	updated time.Time
}

// succeeded follows a successful call. refused means that the service had refused it before.
func (b *retryBudget) succeeded(refused bool) {
	earned := perFirstSuccess
	if refused {
		earned = perRetrySuccess
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.left = min(b.left+earned, maxRetries)
}

func (b *retryBudget) take(now time.Time) (granted bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	saved := min(b.left+now.Sub(b.updated).Seconds()*retriesPerSecond, startingRetries)
	b.left, b.updated = max(b.left, saved), now
	if b.left < 1 {
		return false
	}
	b.left--
	return true
}

// await backs off until the call may be repeated, or its context ends.
func (b *retryBudget) await(ctx context.Context, delay *backoff, retryAfter time.Duration) {
	for {
		sleep(ctx, delay.next(max(retryAfter, minOverloadDelay)))
		if ctx.Err() != nil {
			return
		}
		granted := b.take(time.Now())
		if granted {
			return
		}
	}
}
