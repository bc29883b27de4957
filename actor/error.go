package actor

import (
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/internal/basics/cell"
)

// Error is an error that is a constant, so that errors.Is holds on every node it travels to.
type Error string

func (e Error) Error() string { return string(e) }

// Errors returned by this package wrap one of these and name the actor.
const (
	// ErrStopped means that the actor has ended or takes no more messages: not accepted.
	ErrStopped = Error("actor: stopped")
	// ErrFull means that the mailbox is at its bound (see [Mailbox]): not accepted.
	ErrFull = Error("actor: mailbox full")
	// ErrUnhandled is what a behavior returns for a message it does not know: a dead letter, but no failure.
	ErrUnhandled = Error("actor: message not handled")
	// ErrStashFull means that the stash is at its limit (see [StashLimit]); the message was not
	// stashed.
	ErrStashFull = Error("actor: stash full")
	// ErrNoMessage means that there is no current message to stash: in Start and in cleanup
	// functions.
	ErrNoMessage = Error("actor: no message in hand")
	// ErrNoReply means that a request was dropped and will not be answered.
	ErrNoReply = Error("actor: stopped without a reply")
	// ErrNameTaken means that a live sibling has the name.
	ErrNameTaken = Error("actor: name taken")
	// ErrBadName means that a name contains a slash, or begins with $, which is reserved for
	// generated names.
	ErrBadName = Error("actor: name contains a slash, or begins with $")
	// ErrBadOption means that an option is out of its range.
	ErrBadOption = Error("actor: option out of range")
	// ErrBadDuration means that a timer was given a negative duration, or a ticker none at all.
	ErrBadDuration = Error("actor: negative duration")
	// ErrNotWatchable means that the ref is not that of an actor in this process.
	ErrNotWatchable = Error("actor: only local actors can be watched")
	// ErrNoBehavior means that Start returned neither a behavior nor an error.
	ErrNoBehavior = Error("actor: start returned no behavior")
)

// A refusal is the error of an actor that has not accepted a message or a child. Its text is formatted
// only on demand, because an overloaded actor refuses often.
type refusal struct {
	to    *cell.Core
	limit int // of the mailbox that is full
	err   Error
	cause error // the error of the context that has ended a wait for room, or nil
}

func (r *refusal) Error() string {
	switch {
	case r.cause != nil:
		return fmt.Sprintf("%v: %s holds %d messages (option actor.Mailbox): %v", r.err, pathOf(r.to), r.limit, r.cause)
	case r.err == ErrFull:
		return fmt.Sprintf("%v: %s holds %d messages (option actor.Mailbox)", r.err, pathOf(r.to), r.limit)
	case r.to == r.to.Runtime().Root():
		return fmt.Sprintf("%v: the system", r.err)
	default:
		return fmt.Sprintf("%v: %s", r.err, pathOf(r.to))
	}
}

func (r *refusal) Unwrap() []error {
	if r.cause == nil {
		return []error{r.err}
	}
	return []error{r.err, r.cause}
}

// AskError describes an ask that ended without a reply.
type AskError struct {
	To      string // the recipient
	Request string // the Go type of the request
	Fate    Fate   // the outcome, as far as it is known
	Err     error  // ErrNoReply, the context's error, or why the request was refused or dropped
	Waited  string // the state of the route when the context ended, if the [Door] describes it
	Stage   Stage  // where the request was when its context ended
}

// SafeToRetry reports whether the request is known not to have been handled.
func (e *AskError) SafeToRetry() bool { return e.Fate == NotHandled }

func (e *AskError) Error() string {
	text := fmt.Sprintf("ask %s %s (%s): %v", e.To, e.Request, e.Fate, e.Err)
	if e.Stage != StageUnknown {
		text += ": " + e.Stage.String()
	}
	if e.Waited != "" {
		text += " (" + e.Waited + ")"
	}
	return text
}

// Unwrap returns the cause.
func (e *AskError) Unwrap() error { return e.Err }

// An unsent wraps the reason why a reply could not be sent. That is not the actor's fault, so a handler may return it
// without failing.
type unsent struct{ err error }

func (u *unsent) Error() string { return fmt.Sprintf("reply not sent: %v", u.err) }

func (u *unsent) Unwrap() error { return u.err }

// A panicked is a panic, or a runtime.Goexit, in a user's function. Its stack is only logged, and never sent to a caller.
type panicked struct {
	value any // nil for Goexit
	stack []byte
}

func (p *panicked) Error() string {
	if p.value == nil {
		return "the goroutine was ended by runtime.Goexit"
	}
	return fmt.Sprintf("panic: %v", p.value)
}

func (p *panicked) Unwrap() error {
	err, _ := p.value.(error)
	return err
}

// attributes returns the log attributes of a failure.
func attributes(err error) []any {
	attrs := []any{"error", err}
	var p *panicked
	if errors.As(err, &p) {
		attrs = append(attrs, "stack", string(p.stack))
	}
	return attrs
}
