package callerr

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/basics/errtree"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
)

// An Outcome says what an error means for the call that has returned it. The values rise with the
// caller's certainty, and equal those of entity.Outcome.
type Outcome uint8

// The outcomes.
const (
	Unknown    Outcome = iota // the call may have taken effect, or still may
	NotHandled                // the method has not run, and will not
	Rejected                  // the error is the method's final answer
	Succeeded                 // there is no error
)

// String describes the outcome.
func (o Outcome) String() string {
	return [...]string{"outcome unknown", "not handled", "rejected", "succeeded", "invalid outcome"}[min(o, Succeeded+1)]
}

// OutcomeOf classifies an error, also if it is wrapped. It prefers an outcome that [WithOutcome]
// has recorded, and otherwise judges by the causes. In doubt it returns Unknown, which is always
// safe.
func OutcomeOf(err error) Outcome {
	if err == nil {
		return Succeeded
	}
	if isFinal(err) {
		return Rejected
	}
	if known, ok := LeastKnown(err); ok && (known != Rejected || !Unresolved(err)) {
		return known
	}
	ask, asked := errors.AsType[*actor.AskError](err)
	switch {
	case asked && ask.SafeToRetry(), err == deliver.ErrBacklog: //nolint:errorlint // a method may have wrapped it
		return NotHandled
	case Unresolved(err):
		return Unknown
	case driver.Refused(err) || errors.Is(err, ErrNotJoined):
		return NotHandled
	}
	if HasSentinel(err) {
		return Rejected
	}
	return Unknown
}

// isFinal reports whether err wraps the error of a run that has ended, and nothing that is less
// certain.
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

// HasSentinel reports whether err is or wraps a sentinel.
func HasSentinel(err error) (found bool) {
	errtree.Walk(err, func(e error) bool {
		found = found || sentinel(e)
		return !found
	})
	return found
}

// LeastKnown returns the least certain of the outcomes that are recorded in an error's tree. It
// reports false if there is none.
func LeastKnown(err error) (least Outcome, ok bool) {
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

// Unresolved reports whether an error cannot be a method's final answer.
func Unresolved(err error) bool {
	return persist.Temporary(err) || errors.Is(err, ErrUnknownMethod) || errors.Is(err, persist.ErrUnreadable) ||
		errors.Is(err, deliver.ErrPending) || errors.Is(err, deliver.ErrDeadLetter)
}

// sentinel reports whether err is an Error or a registered error, which callers may compare with
// ==.
func sentinel(err error) bool {
	return wire.DecodeError(wire.AppendError(nil, err)) == err //nolint:errorlint // identity is the question
}

// An outcomeError adds the outcome to an error, without changing its text.
type outcomeError struct {
	error
	outcome Outcome
}

func (e *outcomeError) Unwrap() error { return e.error }

// WithOutcome makes [OutcomeOf] return o, and returns nil for nil. Callers may compare a sentinel
// with ==, so it wraps err only if that is needed, or if a caller may wrap it in a way that hides a
// sentinel.
func WithOutcome(err error, o Outcome) error {
	if err == nil || OutcomeOf(err) == o && (o != Rejected || sentinel(err)) {
		return err
	}
	return &outcomeError{err, o}
}

// TimedOut reports whether a context has ended the call.
func TimedOut(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// OfAsk completes the error of a plain call. It records the outcome, and makes every timeout an
// actor.AskError that says what the call was waiting for.
func OfAsk(err error, to fmt.Stringer, method string) error {
	ask, unanswered := err.(*actor.AskError) //nolint:errorlint // only actor.Ask's own
	switch {
	case unanswered && TimedOut(err) && ask.Stage == actor.StageUnknown && ask.Waited == "":
		ask.Waited = "its node has not reported on it"
		if ask.SafeToRetry() {
			ask.Waited = "the time ran out before the method began"
		}
		return err
	case unanswered:
		return err
	case TimedOut(err): // the method noticed before its caller did
		return &actor.AskError{To: to.String(), Request: method, Err: err, Stage: actor.StageRunning}
	case Unresolved(err):
		return WithOutcome(err, Unknown)
	default:
		return WithOutcome(err, Rejected)
	}
}

// OfSend completes the error of a send or of a call through the inbox. The error of a context does
// not say what has timed out, so that is added.
func OfSend(err error, o Outcome, typ, id, method string) error {
	if TimedOut(err) {
		err = fmt.Errorf("send %s to %s/%s (%s): %w", method, typ, printable.ID(id), o, err)
	}
	return WithOutcome(err, o)
}

// InboxOutcome returns the outcome of an error from a call through the inbox.
func InboxOutcome(err error) Outcome {
	switch {
	case actor.FateOf(err) == actor.NotHandled:
		return NotHandled
	case Unresolved(err):
		return Unknown
	default:
		return Rejected
	}
}

// IsFault reports whether an error shows a bug of the application, and no mistake of its caller.
func IsFault(err error) bool {
	return errtree.IsAny(err,
		ErrCycle, ErrKeyRequired, ErrNotJoined, ErrNotProvided, ErrNotDurable, ErrViewChanged, ErrViewPanicked,
		persist.ErrUnjournaled, persist.ErrUnreadable, shard.ErrDisagree, shard.ErrShardNumber, wire.ErrUnencodable, wire.ErrUndecodable,
	)
}

// MethodOutcome classifies a method's result for the node's rates of errors. A sentinel is an
// ordinary rejection. Any other final error is counted apart, because it may hide an outage.
func MethodOutcome(err error) outcomes.Outcome {
	switch {
	case err == nil:
		return outcomes.Succeeded
	case Unresolved(err) || IsFault(err):
		return outcomes.Failed
	case HasSentinel(err) && !engine.IsDefect(err):
		return outcomes.Rejected
	}
	return outcomes.Refused
}

// AttemptOutcome classifies the result of a task's or a step's function. Only a declared error is
// an ordinary outcome, also if RetryAfter asks for another attempt.
func AttemptOutcome(err error) outcomes.Outcome {
	if delayed, ok := errors.AsType[work.Delayed](err); ok {
		return AttemptOutcome(delayed.Err)
	}
	if o := MethodOutcome(err); o == outcomes.Succeeded || o == outcomes.Rejected && IsPermanent(err) {
		return o
	}
	return outcomes.Failed
}
