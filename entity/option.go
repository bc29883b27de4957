package entity

import (
	"strings"
	"time"

	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/wire"
)

// An Option changes how a type is encoded and stored, or how a task is run.
type Option func(*settings)

type settings = spec.Settings

// Event declares that events of type E are stored under name.
func Event[E any](name string) Option {
	return func(o *settings) { o.Formats = append(o.Formats, persist.Event[E](name)) }
}

// Upcast converts an old event or state, stored under name, to its current type when it is read.
func Upcast[Old, New any](name string, convert func(Old) New) Option {
	return upcast(name, persist.Upcast(name, convert))
}

//go:noinline
func upcast(name string, f persist.Format) Option {
	return func(o *settings) { o.Formats, o.Upcasts = append(o.Formats, f), o.Upcasts+name+"\n" }
}

// StateName names the current version of the state. The default is "state".
func StateName(name string) Option { return func(o *settings) { o.StateName = name } }

// Removed declares that fields were removed on purpose, so their data may be lost. Without it, Join refuses a state, an
// event, an argument, a result, a push or an index value that lacks a field of an earlier build, because a renamed field
// would read as zero. It is an option of a type or of a task.
//
// Name each field by the path of its keys, as in "Coupon" or "Lines[].Gift". That applies to all those values. To name a
// field of only one, put the name of its event, method, push or index first, as in "paid:Note". The name alone, as in
// "paid:", removes a whole event or an upcast state.
//
// An entity's next save erases the data, unless its struct embeds wire.Unknown. Stored events are never rewritten.
func Removed(fields ...string) Option {
	return func(o *settings) { o.Removed += strings.Join(fields, "\n") + "\n" }
}

// StartsAtZero declares that no stored event sets these new fields of an event-sourced state, so the existing snapshots
// remain valid. If Apply computes a new field from existing events, give the state a new [StateName] instead. Join
// refuses a new field that has neither. It also admits a new field of an index value that is zero for all stored
// entities. Name the fields as for [Removed].
func StartsAtZero(fields ...string) Option {
	return func(o *settings) { o.StartAtZero += strings.Join(fields, "\n") + "\n" }
}

// Codec sets the encoding of arguments, results, events and state. The default is [wire.CBOR].
func Codec(c wire.Codec) Option { return func(o *settings) { o.Codec = c } }

// SnapshotEvery sets the number of events between snapshots: 1000 by default, negative for none.
func SnapshotEvery(n int) Option { return func(o *settings) { o.SnapshotEvery = n } }

// KeepEvents makes each snapshot delete all but the last n events. Zero, the default, keeps all.
func KeepEvents(n int) Option { return func(o *settings) { o.KeepEvents = n } }

// KeyTTL sets how long an idempotency key is remembered: 24 h by default, and at least 1 h.
// It also applies to the keys that the type's methods make with [Ctx.Key], whichever entity gets them.
func KeyTTL(d time.Duration) Option { return func(o *settings) { o.KeyTTL = d } }

// Changes makes each new state and each deletion of a [Stored] type an event for package projection.
// Its Value is an S or projection.Deleted. An entity keeps at least its last 20 states, or as many as
// [KeepEvents] says; projections miss none. For an [EventSourced] type it adds only the deletions.
func Changes() Option { return func(o *settings) { o.Changes = true } }

// Purge removes all rows of a deleted entity after an hour, once its stored replies have expired.
// The first change of a new entity then gets a Seq above that of every purged one, instead of 1.
func Purge() Option { return func(o *settings) { o.Purge = true } }

// Expire deletes a durable entity, as [Ctx.Delete] does, once it has not changed for d. Calls that
// change nothing do not count. It is never early; after a crash or a move it may take up to twice as
// long. An entity that was stored without the option starts to expire at its next method. Expire
// includes [Purge].
func Expire(d time.Duration) Option {
	return func(o *settings) { o.Expire, o.Purge = &d, true }
}

// Backlog sets how many durable messages may wait for one entity. The default is 10,000.
func Backlog(n int) Option { return func(o *settings) { o.Backlog = n } }

// Attempts sets how often a durable message may fail before it becomes a dead letter. The delay
// between attempts doubles from 100 ms up to 30 s. Without the option it is 10, and a message that meets
// an outage, such as [ErrTemporary] or a timeout, is retried until it has been due for 24 h. See also [RetryFor].
//
// For a task, it sets how many attempts may fail. By default only [RetryFor] limits them.
func Attempts(n int) Option { return func(o *settings) { o.Attempts = n } }

// KeepDeadLetters deletes each dead letter of a durable type after d, and logs that. By default they stay until they are
// retried or discarded, or until [Client.Erase], because one may be the only record of a payment.
func KeepDeadLetters(d time.Duration) Option { return func(o *settings) { o.KeepDead = &d } }
