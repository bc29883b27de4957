package entity

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/basics/errtree"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
)

// An Outcome says what an error means for the call or send that returned it.
type Outcome uint8

// The outcomes.
const (
	// Unknown means that the call may have taken effect, or still may, or that its method failed
	// temporarily. Repeat it with the same key.
	Unknown Outcome = iota
	// NotHandled means that the method has not run and will not run. Repeating the call is safe.
	NotHandled
	// Rejected means that the method returned the error, or that the key belongs to another call.
	// A durable entity is unchanged, and a repeat with the same key gets the same error.
	Rejected
	// Succeeded means that there is no error.
	Succeeded
)

// String describes the outcome.
func (o Outcome) String() string {
	return [...]string{"outcome unknown", "not handled", "rejected", "succeeded", "invalid outcome"}[min(o, Succeeded+1)]
}

// OutcomeOf classifies the error of an [Op] or of one of its send methods, also if it is wrapped.
// The error of a workflow's run that has ended is [Rejected], even if the run has failed with a timeout.
//
// Use it to tell a caller's mistake from an outage. errors.As with an [Error] cannot, because
// Troupe's own errors have that type too.
func OutcomeOf(err error) Outcome {
	if err == nil {
		return Succeeded
	}
	if isFinal(err) {
		return Rejected
	}
	if known, ok := leastKnown(err); ok && (known != Rejected || !unresolved(err)) {
		return known
	}
	ask, asked := errors.AsType[*actor.AskError](err)
	switch {
	case asked && ask.SafeToRetry(), err == deliver.ErrBacklog: //nolint:errorlint // a method may have wrapped it
		return NotHandled
	case unresolved(err):
		return Unknown
	case driver.Refused(err) || errors.Is(err, ErrNotJoined):
		return NotHandled
	}
	if hasSentinel(err) {
		return Rejected
	}
	return Unknown
}

// isFinal reports whether err wraps the error of a run that has ended, and nothing that is less certain.
func isFinal(err error) bool {
	switch e := err.(type) { //nolint:errorlint // one node of the tree
	case work.FinalError:
		return true
	case *outcomeError, *actor.AskError: // these describe a call whose method has returned such an error
	case interface{ Unwrap() error }:
		return isFinal(e.Unwrap())
	case interface{ Unwrap() []error }:
		uncertain := func(part error) bool { return OutcomeOf(part) < Rejected }
		return slices.ContainsFunc(e.Unwrap(), isFinal) && !slices.ContainsFunc(e.Unwrap(), uncertain)
	}
	return false
}

func hasSentinel(err error) (found bool) {
	errtree.Walk(err, func(e error) bool {
		found = found || sentinel(e)
		return !found
	})
	return found
}

// leastKnown returns the least certain of the outcomes that are recorded in an error's tree.
func leastKnown(err error) (least Outcome, ok bool) {
	least = Succeeded
	errtree.Walk(err, func(e error) bool {
		known, is := e.(*outcomeError) //nolint:errorlint // one node of the tree
		if is {
			least = min(least, known.outcome)
		}
		return !is
	})
	return least, least != Succeeded
}

// unresolved reports whether an error cannot be a method's final answer.
func unresolved(err error) bool {
	return persist.Temporary(err) || errors.Is(err, ErrUnknownMethod) || errors.Is(err, persist.ErrUnreadable) ||
		errors.Is(err, deliver.ErrPending) || errors.Is(err, deliver.ErrDeadLetter)
}

// sentinel reports whether err is an Error or a registered error, which callers may compare with ==.
func sentinel(err error) bool {
	return wire.DecodeError(wire.AppendError(nil, err)) == err //nolint:errorlint // identity is the question
}

// An outcomeError adds the outcome to an error, without changing its text.
type outcomeError struct {
	error
	outcome Outcome
}

func (e *outcomeError) Unwrap() error { return e.error }

// withOutcome makes OutcomeOf return o. It wraps err only if that is needed, or if a caller may wrap
// it in a way that hides a sentinel.
func withOutcome(err error, o Outcome) error {
	if err == nil || OutcomeOf(err) == o && (o != Rejected || sentinel(err)) {
		return err
	}
	return &outcomeError{err, o}
}

func timedOut(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// askFailed completes the error of a plain call.
func askFailed(err error, to fmt.Stringer, method string) error {
	ask, unanswered := err.(*actor.AskError) //nolint:errorlint // only actor.Ask's own
	switch {
	case unanswered && timedOut(err) && ask.Stage == actor.StageUnknown && ask.Waited == "":
		if ask.Waited = "its node has not reported on it"; ask.SafeToRetry() {
			ask.Waited = "the time ran out before the method began"
		}
		return err
	case unanswered:
		return err
	case timedOut(err): // the method noticed before its caller did
		return &actor.AskError{To: to.String(), Request: method, Err: err, Stage: actor.StageRunning}
	case unresolved(err):
		return withOutcome(err, Unknown)
	default:
		return withOutcome(err, Rejected)
	}
}

// sendFailed completes the error of a send or a durable call.
func sendFailed(err error, o Outcome, typ, id, method string) error {
	if timedOut(err) {
		err = fmt.Errorf("send %s to %s/%s (%s): %w", method, typ, printable.ID(id), o, err)
	}
	return withOutcome(err, o)
}

// durableOutcome returns the outcome of an error from the inbox.
func durableOutcome(err error) Outcome {
	switch {
	case actor.FateOf(err) == actor.NotHandled:
		return NotHandled
	case unresolved(err):
		return Unknown
	default:
		return Rejected
	}
}
