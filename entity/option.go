package entity

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/wire"
)

// An Option changes how a type is encoded and stored, or how a task is run.
type Option func(*settings)

type settings struct {
	*persist.Options
	backlog, attempts    int
	expire               *time.Duration // nil without Expire
	keepDead             *time.Duration // nil without KeepDeadLetters
	retry                work.Policy    // of a task
	parallel             int            // of a task
	upcasts              string         // their names, one on each line
	removed, startAtZero string         // the arguments of those options, likewise
	batchJoins           bool
	keepOnMove           bool
	find                 findMode
	keepTimers           bool
	twoLimits            bool
}

func (s settings) check(durable bool) error {
	switch {
	case s.retry.Interruptible:
		return errors.New("the option Interruptible is for the steps of workflows")
	case s.retry.Isolation != 0:
		return errors.New("the option Isolation is for the SQL steps of workflows")
	case s.retry.Need != work.Need{}:
		return errors.New("a limit and Priority are for tasks and the steps of workflows")
	case s.retry != work.Policy{RetryFor: s.retry.RetryFor} || s.parallel != 0:
		return errors.New("the options Backoff, Timeout and Parallel are for tasks")
	case s.backlog < 0 || s.attempts < 0:
		return errors.New("the options Backlog and Attempts must not be negative")
	case s.retry.RetryFor < 0 || s.retry.RetryFor > 0 && s.attempts > 0:
		return errors.New("the option RetryFor of a type must not be negative, or be combined with Attempts")
	case s.backlog == 0 && s.attempts == 0 && s.retry.RetryFor == 0:
	case !durable:
		return fmt.Errorf("options RetryFor, Backlog and Attempts: %w", ErrNotDurable)
	}
	return nil
}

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
	return func(o *settings) { o.Formats, o.upcasts = append(o.Formats, f), o.upcasts+name+"\n" }
}

// stateVersion changes when the same stored data may give another state. It is empty for the first version.
func stateVersion(s settings) string {
	name := cmp.Or(s.StateName, "state")
	if name == "state" && s.upcasts == "" {
		return ""
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Appendf(nil, "%q %q", name, slices.Sorted(strings.Lines(s.upcasts)))))
}

// StateName names the current version of the state. The default is "state".
func StateName(name string) Option { return func(o *settings) { o.StateName = name } }

// Codec sets the encoding of arguments, results, events and state. The default is [wire.CBOR].
func Codec(c wire.Codec) Option { return func(o *settings) { o.Codec = c } }

// SnapshotEvery sets the number of events between snapshots: 1000 by default, negative for none.
func SnapshotEvery(n int) Option { return func(o *settings) { o.SnapshotEvery = n } }

// KeepEvents makes each snapshot delete all but the last n events. Zero, the default, keeps all.
func KeepEvents(n int) Option { return func(o *settings) { o.KeepEvents = n } }

// KeyTTL sets how long an idempotency key is remembered: 24 h by default, and at least 1 h.
// It also applies to the keys that the type's methods make with [Ctx.Key], whichever entity gets them.
func KeyTTL(d time.Duration) Option { return func(o *settings) { o.KeyTTL = d } }

// Backlog sets how many durable messages may wait for one entity. The default is 10,000.
func Backlog(n int) Option { return func(o *settings) { o.backlog = n } }

// Attempts sets how often a durable message may fail before it becomes a dead letter. The delay
// between attempts doubles from 100 ms up to 30 s. Without the option it is 10, and a message that meets
// an outage, such as [ErrTemporary] or a timeout, is retried until it has been due for 24 h. See also [RetryFor].
//
// For a task, it sets how many attempts may fail. By default only [RetryFor] limits them.
func Attempts(n int) Option { return func(o *settings) { o.attempts = n } }
