package running

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/entity/internal/callerr"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/shard"
)

// failures has what went wrong during a method, apart from the error that it returns. An
// application may ignore an error, or return it without wrapping it, so that error alone does not
// show whether the method's answer is final.
type failures struct {
	misuse error // the first wrong use of the Ctx; only the actor sets it

	refused atomic.Pointer[error] // the first nested call that Troupe has refused
	defect  atomic.Pointer[error] // the error of the last unanswered nested call, unless that was an outage

	unanswered atomic.Bool // a nested call has failed in a way that a retry may not
	notFound   atomic.Bool // a nested call has returned ErrNotFound
	aborts     atomic.Bool // see ExpectAbort
}

// Fail makes the method fail with err, whatever it returns. It ignores nil, and all errors after
// the first.
func (f *failures) Fail(err error) { f.misuse = cmp.Or(f.misuse, err) }

// Misuse returns the error of Fail, or nil.
func (f *failures) Misuse() error { return f.misuse }

// Refuse fails both a nested call and the method, which might otherwise take the error for the
// callee's answer and commit. It returns the error for the nested call. That is temporary, so it is
// not stored as the method's result, and a retry can succeed once the code is fixed.
func (f *failures) Refuse(err error) error {
	err = engine.Portable(err, true)
	f.refused.CompareAndSwap(nil, new(err))
	return callerr.WithOutcome(err, callerr.NotHandled)
}

// ExpectAbort precedes a panic with a work.Abort, which [Call.Guard] then turns into the method's
// error.
func (f *failures) ExpectAbort() { f.aborts.Store(true) }

// Observe records the error of a nested call, and returns it. c is nil for a call from outside a
// method.
func (c *Call) Observe(err error) error {
	if c == nil {
		return err
	}
	if callerr.OutcomeOf(err) != callerr.Rejected {
		c.unanswered.Store(true)
		c.defect.Store(nil)
		if engine.IsDefect(err) {
			c.defect.Store(new(err))
		}
	}
	if errors.Is(err, callerr.ErrNotFound) {
		c.notFound.Store(true)
	}
	return err
}

// conclude returns the error of a method that has returned err. After an unanswered nested call, or
// after the deadline, any error is temporary, so that it does not become the stored result of an
// idempotency key.
func (f *failures) conclude(err error, deadline time.Time) error {
	if refused := f.refused.Load(); refused != nil {
		err = *refused
	}
	err = engine.Portable(cmp.Or(f.misuse, err), false)
	if err == nil {
		return nil
	}
	if defect := f.defect.Load(); defect != nil {
		err = engine.MarkDefect(err)
		for _, cause := range []error{shard.ErrNoID, shard.ErrLongID} { // a gateway answers these with their own status
			if errors.Is(*defect, cause) && engine.IsDefect(err) {
				err = fmt.Errorf("%w%.0w", err, cause)
			}
		}
	}
	err = callerr.HideRefusal(err)
	if f.notFound.Load() {
		err = callerr.HideNotFound(err)
	}
	_, unhandled := err.(callerr.UnhandledError) //nolint:errorlint // not that of a nested call
	return engine.Portable(err, unhandled || f.unanswered.Load() || errors.Is(err, callerr.ErrNotJoined) || !time.Now().Before(deadline))
}
