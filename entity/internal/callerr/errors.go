package callerr

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/errtree"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/wire"
)

// Package entity exports these errors, and documents them.
const (
	ErrCursor        = actor.Error("entity: the cursor is ahead of the entity")
	ErrCycle         = actor.Error("entity: call cycle")
	ErrKeyRequired   = actor.Error("entity: a nested call that can change its entity needs an idempotency key")
	ErrNotDurable    = actor.Error("entity: the type is not durable")
	ErrNotFound      = actor.Error("entity: not found")
	ErrNotJoined     = actor.Error("entity: type is not joined on this node")
	ErrNotProvided   = actor.Error("entity: dependency not provided")
	ErrUnknownMethod = actor.Error("entity: unknown method")
	ErrViewChanged   = actor.Error("entity: a view changed the state")
	ErrViewPanicked  = actor.Error("entity: a view panicked")
)

const (
	// ErrUnlisted refuses the call of a socket that is not among the entity's connections. After a
	// crash that is temporary, so the socket's node repeats the call.
	ErrUnlisted = actor.Error("entity: the connection is closed, or its entity has not listed it again")
	// ErrTaskAborted is the result of a task that an operator has cancelled.
	ErrTaskAborted = actor.Error("the task was cancelled by an operator")

	errCalleeNotFound = actor.Error("entity: another entity that the call needs was not found")
)

// NotJoined returns the error of a call that has no client. If the context carries no node, the
// type may well be joined, so the text then names that cause.
func NotJoined(ctx context.Context, typ string) error {
	if !work.HasComponents(ctx) {
		return fmt.Errorf("%w: %s: its client is nil, or %s", ErrNotJoined, typ, work.NoNode)
	}
	return fmt.Errorf("%w: %s", ErrNotJoined, typ)
}

// UnknownMethod returns the error for a method that a type does not declare on this node.
func UnknownMethod(typ, name string) error {
	return fmt.Errorf("%w: %.80q of %s", ErrUnknownMethod, name, typ)
}

// An UnhandledError means that this version of the program cannot run a call, and has not begun to.
// It is temporary, so that a retry succeeds once the node is upgraded.
type UnhandledError struct{ Err error }

func (e UnhandledError) Error() string { return e.Err.Error() }
func (e UnhandledError) Unwrap() error { return e.Err }

// IsUnhandled reports whether err is or wraps an [UnhandledError].
func IsUnhandled(err error) bool {
	_, found := errors.AsType[UnhandledError](err)
	return found
}

// Permanent marks the error of a task or a step as not worth retrying. It returns nil for nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return permanentError{err}
}

type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

// IsPermanent reports whether an error ends a task at once. Besides [Permanent], that is so for an
// application's constant error, unless the task has asked for a delayed retry.
func IsPermanent(err error) bool {
	_, marked := errors.AsType[permanentError](err)
	unhandled := IsUnhandled(err)
	_, constant := errors.AsType[actor.Error](err)
	_, delayed := errors.AsType[work.Delayed](err)
	return marked || !unhandled && !delayed && constant && OutcomeOf(err) == Rejected
}

// A calleeNotFoundError is a method's error with errCalleeNotFound in place of ErrNotFound.
type calleeNotFoundError struct {
	text   string
	causes []error
}

func (e *calleeNotFoundError) Error() string { return e.text }

func (e *calleeNotFoundError) Unwrap() []error { return e.causes }

// HideNotFound removes [ErrNotFound] from the error of a method whose nested call has returned it.
// The method's caller would otherwise conclude that the entity which it has called is missing. The
// text and the other causes stay.
func HideNotFound(err error) error {
	if !errors.Is(err, ErrNotFound) {
		return err
	}
	var others []error
	errtree.Walk(err, func(e error) bool {
		matches := errors.Is(e, ErrNotFound)
		if !matches {
			others = append(others, e)
		}
		return matches
	})
	return &calleeNotFoundError{"in a nested call: " + err.Error(), append(others, errCalleeNotFound)}
}

// HideRefusal replaces a method's error that comes from a nested call which was refused in an
// overload. The method itself has run, so its caller must not take the error for a refusal. A
// stored message then waits, as in an outage.
func HideRefusal(err error) error {
	if !errors.Is(err, persist.ErrOverloaded) {
		return err
	}
	return fmt.Errorf("%w: in a nested call: %s", persist.ErrTemporary, err.Error())
}

// EncodeReason encodes why a connection is refused or closed.
func EncodeReason(err error) []byte { return wire.AppendError(nil, engine.Portable(err, false)) }

// DecodeReason is the inverse of [EncodeReason]. The outcome tells the client whether connecting
// again can help.
func DecodeReason(data []byte) error {
	err := wire.DecodeError(data)
	if Unresolved(err) {
		return &outcomeError{err, NotHandled}
	}
	return &outcomeError{err, Rejected}
}
