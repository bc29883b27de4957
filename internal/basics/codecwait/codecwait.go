// Package codecwait recognizes that an application's codec is unavailable for now, as when its key service is
// away, and waits for it.
package codecwait

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
)

// ErrTemporary is persist.ErrTemporary.
const ErrTemporary = actor.Error("temporary failure")

// errOutage tells the codec's own ErrTemporary from one that Troupe adds, such as to a value that another version
// of the program may decode.
const errOutage = actor.Error("the codec is unavailable")

// Mark returns the error of a codec, with the same text, so that [Is] recognizes it if it is temporary.
func Mark(err error) error {
	if errors.Is(err, ErrTemporary) {
		return fmt.Errorf("%w%.0w", err, errOutage)
	}
	return err
}

// Is reports whether a codec has returned ErrTemporary, also on another node.
func Is(err error) bool { return err != nil && errors.Is(err, errOutage) }

// Retry repeats call while the codec is unavailable, until ctx ends. Meanwhile report, which may be nil, gets
// each error, and in the end nil.
func Retry(ctx context.Context, report func(error), call func() error) error {
	err := call()
	if !Is(err) {
		return err
	}
	if report == nil {
		report = func(error) {}
	}
	defer report(nil)
	for delay := 20 * time.Millisecond; Is(err); delay = timing.Double(delay, time.Second) {
		report(fmt.Errorf("%w: %w", errOutage, err))
		if elapsed := wake.Sleep(ctx, delay); !elapsed {
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}
		err = call()
	}
	return err
}

// An Unencoded is the error of a function that has succeeded, and leaves the encoding of its result to its caller.
// The application's codec may be slow or unavailable, and that must not count against the function's timeout.
type Unencoded struct{ Encode func() ([]byte, error) }

func (*Unencoded) Error() string { return "the result is not encoded yet" }

// Await is [Retry] for the result. Once ctx has ended, it waits for a call only for grace.
func (u *Unencoded) Await(ctx context.Context, grace time.Duration, report func(error)) ([]byte, error) {
	var data []byte
	done := make(chan error, 1)
	go func() {
		done <- Retry(ctx, report, func() (err error) {
			data, err = u.Encode()
			return err
		})
	}()
	select {
	case err := <-done:
		return data, err
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return data, err
	case <-time.After(grace):
		return nil, fmt.Errorf("%w: its call did not return: %w", errOutage, ctx.Err())
	}
}
