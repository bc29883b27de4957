package persist

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/errtree"
	"github.com/troupe-go/troupe/internal/extension"
	"github.com/troupe-go/troupe/internal/txoptions"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/wire"
)

// ErrTemporary, wrapped in a handler's error, keeps that error from being stored under the
// command's key. A retry then runs the handler again, and a durable message waits for up to 24 h.
// In the error of a codec, it makes stored work wait until the codec is back.
const ErrTemporary = actor.Error("temporary failure")

// Temporary reports whether a handler failed on a timeout, an unanswered ask, a full backlog or an
// [ErrTemporary]. Such an error is not stored, so that a retry with the same key runs the handler
// again.
func Temporary(err error) bool {
	var ask *actor.AskError
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) ||
		errors.Is(err, store.ErrUnknown) || errors.Is(err, ErrTemporary) || errors.Is(err, store.ErrBacklog) ||
		errors.Is(err, actor.ErrNoReply) || errors.As(err, &ask)
}

// reportsOutage reports whether the application has wrapped [ErrTemporary] in an error, and not only Troupe.
func reportsOutage(err error) (found bool) {
	errtree.Walk(err, func(e error) (descend bool) {
		added, isAdded := e.(temporaryError)                                               //nolint:errorlint // one node of the tree
		found = found || e == error(ErrTemporary) || isAdded && reportsOutage(added.error) //nolint:errorlint // likewise
		return !isAdded
	})
	return found && !errors.Is(err, txoptions.ErrAborted)
}

// recorded reports whether a handler's error is stored as its command's result.
func recorded(err error) bool {
	_, unrecorded := errors.AsType[extension.Unrecorded](err)
	return !unrecorded && !Temporary(err)
}

// Portable returns a handler's error in a form that other nodes understand. If it is [Temporary], or
// temporary is set, it matches ErrTemporary there too. An error whose methods panic, as those of a
// nil pointer do, is replaced by one that says so. It is extension API.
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
