// Package persist (low-level) makes an actor's state durable, as events or as a single value. Package
// entity is a simpler API on top of it; use persist with your own message types, or in a singleton.
//
// Declare a [Model], [Open] it on each node, call [Recover] in the actor's Start, and handle each
// message with [Entity.Handle] or [Respond].
//
// A handler does not wait for its commit. The actor continues with the next message, while the
// reply, the acknowledgement and after-commit effects are held until everything that the handler
// saw is durable. Writes that queue up meanwhile share the next transaction.
package persist

import (
	"fmt"

	"github.com/troupe-go/troupe/internal/entities/engine"
)

// Errors that errors.Is recognizes on every node.
const (
	// ErrNoJournal means that the node has no store.
	ErrNoJournal = engine.ErrNoJournal
	// ErrKeyReused means that an idempotency key was already used for a different command.
	ErrKeyReused = engine.ErrKeyReused
	// ErrTooLarge rejects a command with an event, state or reply over 1 MiB, or 4 MiB of events.
	ErrTooLarge = engine.ErrTooLarge
	// ErrGap means that the events after a cursor were pruned or deleted.
	ErrGap = engine.ErrGap
	// ErrUnjournaled fails a command that changes event-sourced state other than through Emit. It is
	// detected only with troupe.Config.Roundtrip, and in an entity.Sandbox.
	ErrUnjournaled = engine.ErrUnjournaled
	// ErrUnreadable means that an entity's stored data has a gap, is damaged or is of unknown type.
	ErrUnreadable = engine.ErrUnreadable
)

// A RecoveryError names the record that stopped a recovery. It is an [ErrUnreadable].
type RecoveryError struct {
	Type, ID string
	Seq      int64
	Err      error
}

func (e *RecoveryError) Error() string {
	return fmt.Sprintf("recover %s %.80q at sequence number %d: %v", e.Type, e.ID, e.Seq, e.Err)
}

// Unwrap returns ErrUnreadable and the cause.
func (e *RecoveryError) Unwrap() []error { return []error{ErrUnreadable, e.Err} }

// ErrTemporary, wrapped in a handler's error, keeps that error from being stored under the
// command's key. A retry then runs the handler again, and a durable message waits for up to 24 h.
// In the error of a codec, it makes stored work wait until the codec is back.
const ErrTemporary = engine.ErrTemporary

// ErrOverloaded fails an ask that was refused before the entity's behavior saw it, so a retry is safe. That happens only
// after most of the asks that had waited as long have lost their callers before the reply.
const ErrOverloaded = engine.ErrOverloaded

// Temporary reports whether a handler failed on a timeout, an unanswered ask, a full backlog or an
// [ErrTemporary]. Such an error is not stored, so that a retry with the same key runs the handler
// again.
func Temporary(err error) bool { return engine.Temporary(err) }
