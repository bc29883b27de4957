package work

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAttemptEnds(t *testing.T) {
	const timeout = time.Minute
	failure := errors.New("failure")
	for name, c := range map[string]struct {
		f        func(context.Context) error
		took     time.Duration
		text     string
		timedOut bool
	}{
		"error":            {func(context.Context) error { return failure }, 0, "failure", false},
		"abort":            {func(context.Context) error { panic(Abort{failure}) }, 0, "failure", false},
		"panic":            {func(context.Context) error { panic("boom") }, 0, "panicked: boom", false},
		"goexit":           {func(context.Context) error { runtime.Goexit(); return nil }, 0, "panicked: runtime.Goexit", false},
		"timeout":          {func(ctx context.Context) error { <-ctx.Done(); return failure }, timeout, "failure (the attempt timed out", true},
		"does not return":  {func(context.Context) error { time.Sleep(time.Hour); return nil }, timeout + ReturnGrace, "the function did not return", true},
		"succeeds in time": {func(context.Context) error { time.Sleep(timeout + ReturnGrace/2); return nil }, timeout + ReturnGrace/2, "", false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, began := &Attempt{Key: "key", Timeout: timeout}, time.Now()
				_, returned, err := a.Do(t.Context(), func(ctx context.Context) ([]byte, error) {
					if AttemptOf(ctx) != a {
						t.Error("the context lacks its attempt")
					}
					return nil, c.f(ctx)
				})
				if took := time.Since(began); took != c.took || (err == nil) != (c.text == "") ||
					err != nil && !strings.HasPrefix(err.Error(), c.text) || errors.Is(err, context.DeadlineExceeded) != c.timedOut {
					t.Errorf("got %v after %v; want %q after %v, timed out: %v", err, took, c.text, c.took, c.timedOut)
				}
				<-returned
			})
		})
	}
}

func TestInsist(t *testing.T) {
	for name, c := range map[string]struct {
		failures, calls int
		retry           bool
		took            time.Duration
	}{
		"success":          {0, 1, true, 0},
		"backs off":        {3, 4, true, 140 * time.Millisecond},
		"not worth it":     {3, 1, false, 0},
		"its context ends": {100, 10, true, 4 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
				defer cancel()
				calls, began := 0, time.Now()
				_, err := Insist(ctx, func() (int, error) {
					calls++
					if calls <= c.failures {
						return 0, errors.New("busy")
					}
					return calls, nil
				}, func(error) bool { return c.retry })
				if took := time.Since(began); calls != c.calls || took != c.took || (err == nil) != (c.calls > c.failures) {
					t.Errorf("%d calls in %v, error %v; want %d in %v", calls, took, err, c.calls, c.took)
				}
			})
		})
	}
}
