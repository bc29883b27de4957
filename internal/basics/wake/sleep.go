package wake

import (
	"context"
	"time"
)

// SleepUnless waits for d, and reports whether a signal on wake ended the wait.
func SleepUnless(ctx context.Context, wake <-chan struct{}, d time.Duration) bool {
	select {
	case <-wake:
		return true
	case <-time.After(d):
	case <-ctx.Done():
	}
	return false
}

// Offer sends v unless c is full.
func Offer[T any](c chan<- T, v T) {
	select {
	case c <- v:
	default:
	}
}

// Signal wakes the goroutine that waits on a channel of capacity one. Signals that it has not yet received count as one.
func Signal(c chan<- struct{}) { Offer(c, struct{}{}) }

// Clear discards the value that waits in c, if there is one.
func Clear[T any](c <-chan T) {
	select {
	case <-c:
	default:
	}
}

// IsClosed reports whether a channel on which nothing is sent has been closed.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Await waits until c is signalled or closed. It reports false if ctx ends first.
func Await(ctx context.Context, c <-chan struct{}) (woken bool) {
	select {
	case <-c:
		return true
	case <-ctx.Done():
		return false
	}
}

// Sleep waits for d. It reports false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) (elapsed bool) {
	if d <= 0 {
		return ctx.Err() == nil
	}
	return Pause(ctx.Done(), d)
}

// Pause waits for d. It reports false if done is signalled or closed first.
func Pause(done <-chan struct{}, d time.Duration) (elapsed bool) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-done:
		return false
	}
}

// Context returns a context that is cancelled once done is closed. A goroutine waits for that.
func Context(done <-chan struct{}) context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		<-done
		cancel()
	}()
	return ctx
}

// Go runs f in a goroutine, and returns a channel that is closed when f has returned.
func Go(f func()) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	return done
}
