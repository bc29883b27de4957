package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/errtree"
	"github.com/troupe-go/troupe/internal/entities/admission"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/wire"
)

// Package persist documents these errors.
const (
	ErrTemporary   = codecwait.ErrTemporary
	ErrNoJournal   = actor.Error("persist: troupe.Config.Store is nil or does not implement store.Journal")
	ErrKeyReused   = actor.Error("persist: idempotency key reused with a different command")
	ErrTooLarge    = actor.Error("persist: too large")
	ErrGap         = actor.Error("persist: events after the cursor are no longer stored")
	ErrUnjournaled = actor.Error("persist: event-sourced state was changed without Emit")
	ErrOverloaded  = admission.ErrOverloaded
	ErrUnreadable  = actor.Error("persist: unreadable stored data")
)

// ErrAborted accompanies the ErrTemporary of a panic or another defect, so that a stored message does not take it for an outage.
const ErrAborted = actor.Error("entity: the method was aborted")

// A BadRecord is one that has stopped a recovery.
type BadRecord struct {
	Type, ID string
	Seq      int64
	Err      error
}

// Temporary reports whether a retry may not get an error, which is then not stored.
func Temporary(err error) bool {
	var ask *actor.AskError
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) ||
		errors.Is(err, store.ErrUnknown) || errors.Is(err, ErrTemporary) || errors.Is(err, store.ErrBacklog) ||
		errors.Is(err, actor.ErrNoReply) || errors.Is(err, ErrOverloaded) || errors.As(err, &ask)
}

// isOutage reports whether a stored message should wait for an error to pass, instead of using up its attempts.
func isOutage(err error) bool { return reportsOutage(err) || Temporary(err) && !IsDefect(err) }

// MarkDefect keeps an error that is no outage from counting as one once it has been made temporary.
func MarkDefect(err error) error {
	if isOutage(err) {
		return err
	}
	return fmt.Errorf("%w%.0w", err, ErrAborted)
}

// defects are the errors of bad code or bad data. They may be temporary too, since a deployment can fix them.
var defects = []error{
	ErrAborted, ErrUnreadable, ErrTooLarge, transport.ErrTooLarge, wire.ErrUndecodable, wire.ErrUnencodable,
	store.ErrBadArgument, shard.ErrNoID, shard.ErrLongID, shard.ErrPoison,
}

// IsDefect reports whether an error comes from a panic, a bad argument or damaged data, so that waiting does not help.
func IsDefect(err error) bool {
	ask, asked := errors.AsType[*actor.AskError](err)
	calleeFailed := asked && ask.Fate == actor.Handled && !Temporary(ask.Err)
	return calleeFailed || errtree.IsAny(err, defects...)
}

// reportsOutage reports whether the application has wrapped [ErrTemporary] in an error, and not only Troupe.
func reportsOutage(err error) (found bool) {
	errtree.Walk(err, func(e error) (descend bool) {
		added, isAdded := e.(temporaryError)                                               //nolint:errorlint // one node of the tree
		found = found || e == error(ErrTemporary) || isAdded && reportsOutage(added.error) //nolint:errorlint // likewise
		return !isAdded
	})
	return found && !errors.Is(err, ErrAborted)
}

// recorded reports whether a handler's error is stored as its command's result.
func recorded(err error) bool {
	_, unrecorded := errors.AsType[Unrecorded](err)
	return !unrecorded && !Temporary(err)
}

// Portable returns a handler's error in a form that other nodes understand. If it is [Temporary], or
// temporary is set, it matches ErrTemporary there too. An error whose methods panic, as those of a
// nil pointer do, is replaced by one that says so.
func Portable(err error, temporary bool) (portable error) {
	if err == nil {
		return nil
	}
	defer func() {
		if p := recover(); p != nil {
			portable = fmt.Errorf("the handler returned an unusable error of type %T; if that is a nil pointer, return a plain nil: %v", err, p)
		}
	}()
	wire.AppendError(nil, err)                                                                                                   // calls the error's methods
	if _, marked := errors.AsType[temporaryError](err); !marked && (temporary || Temporary(err)) && err != error(ErrTemporary) { //nolint:errorlint // keeps the identity of the bare constant
		return temporaryError{err}
	}
	return err
}

// A temporaryError matches ErrTemporary, and keeps the text and identity of the error it wraps.
type temporaryError struct{ error }

// Unwrap puts ErrTemporary first, because only the first causes are sent to another node.
func (e temporaryError) Unwrap() []error { return []error{ErrTemporary, e.error} }
