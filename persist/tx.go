package persist

import (
	"context"

	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/store/driver"
)

// A Tx collects the changes of one command. It is valid until its handler returns.
type Tx[S any] struct {
	// State is the entity's state. An event-sourced entity must change it only through Emit.
	State *S

	core *engine.Tx
}

// Seq returns the entity's sequence number: the count of its events, state changes and deletions.
// With [Options.Purge], the count may start above 1.
func (tx *Tx[S]) Seq() int64 { return tx.core.Seq() }

// FinalSeq returns the sequence number that the entity has if the handler succeeds now. It encodes a
// state that is not event-sourced, and fails the command if the codec returns a temporary error.
func (tx *Tx[S]) FinalSeq() int64 { return tx.core.FinalSeq() }

// Emit applies an event to the state now, and stores it if the handler succeeds. An event that is
// undeclared, too large or not encodable fails the command.
func (tx *Tx[S]) Emit(event any) { tx.core.Emit(event) }

// Post adds an encoded message to the command's commit, or fails the command with err. name is for
// interceptors. Use it through deliver.Type.Post and Remind.
func (tx *Tx[S]) Post(name string, m driver.Message, err error) error {
	return tx.core.Post(name, m, err)
}

// Reminder returns the named reminder, or the zero Message if there is none. It waits for earlier
// commits and reads the store. Use it through deliver.Type.EnsureReminder.
func (tx *Tx[S]) Reminder(name string) (driver.Message, error) { return tx.core.Reminder(name) }

// CancelReminder deletes the named reminder, if it exists and the handler succeeds. It does not run
// after this command, even if it is already due.
func (tx *Tx[S]) CancelReminder(name string) { tx.core.CancelReminder(name) }

// Delete erases the entity's events, state and reminders if the handler succeeds. The next command
// sees the zero state. Unexpired results stay stored, and so do the ID and the sequence number
// unless [Options.Purge] is set.
func (tx *Tx[S]) Delete() { tx.core.Delete() }

// AfterCommit runs f once the command has succeeded and is durable, before its reply. A crash may
// skip f, and a duplicate command does not repeat it. An entity's callbacks run in order, but
// concurrently with its handlers: f must not use the state or wait for the same entity.
func (tx *Tx[S]) AfterCommit(f func(context.Context)) { tx.core.AfterCommit(f) }

// OnSuccess runs f on the actor when the command has succeeded, before its commit. Use it for
// changes that end with the incarnation, such as timers.
func (tx *Tx[S]) OnSuccess(f func()) { tx.core.OnSuccess(f) }
