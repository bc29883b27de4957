// Package renewer runs the state machine of package lease against a store, for named leases and for
// ring leases.
package renewer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/problems"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/storage/lease"
	"github.com/troupe-go/troupe/internal/storage/storebase"
	"github.com/troupe-go/troupe/store/driver"
)

// Config describes the lease of a [Handle].
type Config struct {
	What   string // names the lease in errors
	Timing lease.Config
	// Send makes one request to the store, and returns the lease's token and remaining time.
	Send    func(context.Context, lease.Request) (storebase.Token, time.Duration, error)
	Lost    func(error) // may be nil
	Renewed func()      // may be nil
}

// A Handle holds a lease and renews it in the background. It implements store.Lease, whose
// documentation has the rules.
type Handle struct {
	config Config

	holding atomic.Pointer[holding] // nil when not held
	command chan command
	touch   chan struct{} // what a renewal tells has changed; has room for one
	ended   chan struct{} // closed when run has returned

	ctx  context.Context // of the requests to the store
	stop context.CancelFunc
	work sync.WaitGroup // the request in hand and calls of lost
}

type holding struct {
	token storebase.Token
	until time.Time
}

// A command goes from a caller to the goroutine that owns the machine. Each is
// answered once, at the latest when another one takes its place.
type command struct {
	in     lease.Input    // Want or Drop
	answer chan<- outcome // has room for one
	ends   chan<- outcome // if set, the answer of the command that it may replace
}

type outcome struct {
	token storebase.Token
	err   error
}

// Start returns a handle that holds nothing yet. Its goroutine ends with [Handle.Close].
func Start(c Config) *Handle {
	l := &Handle{config: c}
	l.command, l.touch, l.ended = make(chan command), make(chan struct{}, 1), make(chan struct{})
	l.ctx, l.stop = context.WithCancel(context.Background())
	go l.run(lease.New(c.Timing))
	return l
}

// Acquire acquires the lease, or confirms that it is held, and returns its token.
func (l *Handle) Acquire(ctx context.Context) (storebase.Token, error) {
	got, err := l.do(ctx, lease.Want{})
	if err != nil {
		return 0, fmt.Errorf("acquire %s: %w", l.config.What, err)
	}
	return got, nil
}

// Release stops holding the lease at once, and waits for the store to free it.
func (l *Handle) Release(ctx context.Context) error {
	if _, err := l.do(ctx, lease.Drop{}); err != nil {
		return fmt.Errorf("release %s: %w", l.config.What, err)
	}
	return nil
}

// Close releases the lease, and ends the handle whether or not the store has answered.
func (l *Handle) Close(ctx context.Context) error {
	var err error
	if !wake.IsClosed(l.ended) {
		err = l.Release(ctx)
	}
	l.abandon()
	return err
}

// abandon ends the handle; what the store has granted runs out.
func (l *Handle) abandon() {
	l.stop()
	<-l.ended
	l.work.Wait()
}

// Held reports whether the lease is held at this moment, and with which token. It reads the clock
// and nothing else: cheap enough for each batch of work.
func (l *Handle) Held() (storebase.Token, bool) {
	h := l.holding.Load()
	if h == nil || !h.covers(time.Now()) {
		return 0, false
	}
	return h.token, true
}

// Valid is [Handle.Held] for a caller that has just called time.Now.
func (l *Handle) Valid(now time.Time) bool {
	h := l.holding.Load()
	return h != nil && h.covers(now)
}

// covers asks the monotonic clock, and the wall clock of this machine as well,
// because the former stands still while the machine is suspended. If the wall
// clock was merely set, the next renewal makes the holding valid again.
func (h *holding) covers(now time.Time) bool {
	return now.Before(h.until) && now.Round(0).Before(h.until.Round(0))
}

// do commands the machine and waits for the answer. When the context ends first
// the lease is given up, so that an error of Acquire is true.
func (l *Handle) do(ctx context.Context, in lease.Input) (storebase.Token, error) {
	answer := make(chan outcome, 1)
	if !l.tell(command{in: in, answer: answer}) {
		return 0, unknown(errClosed, nil)
	}
	select {
	case got := <-answer:
		return got.token, got.err
	case <-ctx.Done():
	}
	l.tell(command{in: lease.Drop{}, answer: make(chan outcome, 1), ends: answer})
	switch got := <-answer; {
	case driver.Refused(got.err):
		return 0, got.err
	case got.err != nil:
		return 0, unknown(ctx.Err(), got.err)
	default: // granted a moment too late
		return 0, unknown(ctx.Err(), nil)
	}
}

func (l *Handle) tell(c command) bool {
	select {
	case l.command <- c:
		return true
	case <-l.ended:
		return false
	}
}

// Timing returns the durations with their defaults. It validates all but the TTL.
func Timing(what string, ttl, renew, try, margin time.Duration) (lease.Config, error) {
	ttl = cmp.Or(ttl, 10*time.Second)
	t := lease.Config{
		TTL:    ttl,
		Renew:  cmp.Or(renew, ttl/5),
		Try:    cmp.Or(try, ttl/5),
		Margin: cmp.Or(margin, ttl/8),
	}
	var found problems.List
	found.Check(t.Renew >= 0 && t.Try >= 0 && t.Margin >= 0,
		"%w: %s: Renew %v, Try %v and Margin %v must not be negative", storebase.ErrBadArgument, what, t.Renew, t.Try, t.Margin)
	found.Check(t.Renew+2*t.Try+t.Margin <= t.TTL,
		"%w: %s: Renew %v + twice Try %v + Margin %v exceed TTL %v, so that one lost answer loses it: raise TTL or lower Try",
		storebase.ErrBadArgument, what, t.Renew, t.Try, t.Margin, t.TTL)
	return t, errors.Join(found...)
}
