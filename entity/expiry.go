package entity

import (
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/entities/engine"
)

// Expire deletes a durable entity, as [Ctx.Delete] does, once it has not changed for d. Calls that
// change nothing do not count. It is never early; after a crash or a move it may take up to twice as
// long. An entity that was stored without the option starts to expire at its next method. Expire
// includes [Purge].
func Expire(d time.Duration) Option {
	return func(o *settings) { o.expire, o.Purge = &d, true }
}

// expiryName names the reminder, which is stored, and the timer that brings it up to date.
const expiryName = "troupe.expire"

// A lastChange is the argument of the expiry reminder. The reminder deletes only an entity that is
// still at Seq, so it is harmless when it is outdated.
type lastChange struct {
	Seq int64 `cbor:"1,keyasint"`
	At  int64 `cbor:"2,keyasint"` // Unix microseconds
}

var lastChanges = mustValue[lastChange]()

func (l lastChange) age() time.Duration { return time.Since(time.UnixMicro(l.At)) }

// An expiry keeps an incarnation's reminder up to date. A change after a quiet time sets it in the
// same commit. A run of changes sets it once more, when the entity is quiet again.
type expiry struct {
	after, quiet time.Duration
	last         lastChange // zero until this incarnation has changed the entity
	reminded     int64      // the Seq in the reminder, if this incarnation has set it
	checked      bool       // the entity is known to have a reminder
	timing       bool
}

// newExpiry returns nil for a type that does not expire.
func (h *host) newExpiry() *expiry {
	d := h.of.settings.expire
	if d == nil {
		return nil
	}
	return &expiry{after: *d, quiet: min(*d/2, renewal(h.idle, false))} // shorter than the time to passivation
}

func renewExpiry(c *command, tx *engine.Tx, err error) error {
	switch x := c.of.expiry; {
	case x == nil || err != nil:
	case c.call.deleted:
		tx.OnSuccess(x.reset)
	default:
		x.beforeCommit(&c.of.entity, tx, c.call, c.before)
	}
	return err
}

// beforeCommit follows a method that has succeeded and has not deleted the entity.
func (x *expiry) beforeCommit(e *engine.Entity, tx *engine.Tx, c *call, before int64) {
	_, deleted := e.Seq()
	followsChange := x.last.age() < x.quiet && before != deleted
	if followsChange || c.message.Method == "" { // without a method, it is the timer or the reminder
		return
	}
	seq := tx.CommitSeq()
	if seq == before {
		if x.checked || seq == deleted {
			return
		}
		if stored, err := tx.Reminder(expiryName); err != nil || stored.Reminder != "" {
			x.checked = err == nil
			return
		}
	}
	x.remind(c, lastChange{seq, time.Now().UnixMicro()})
}

func (x *expiry) remind(c *call, l lastChange) {
	due := deliver.At(time.UnixMicro(l.At).Add(x.after))
	m := Message{Method: expirePrefix, Arg: encode(lastChanges, l)}
	_ = messagesOf(c.site.name).Remind(c.tx, expiryName, due, m) // an error has failed the transaction
	c.onSuccess = append(c.onSuccess, func() { x.reminded, x.checked = l.Seq, true })
}

func restartExpiry(e *incarnation, a *actor.Ctx[Message]) {
	x := e.expiry
	switch seq, deleted := e.entity.Seq(); {
	case x == nil:
	case seq == deleted:
		x.reset()
	default:
		x.last = lastChange{seq, time.Now().UnixMicro()}
		if seq != x.reminded && !x.timing {
			x.wait(a)
		}
	}
}

// reset follows a deletion, which has ended the reminder and the timer.
func (x *expiry) reset() { *x = expiry{after: x.after, quiet: x.quiet} }

func (x *expiry) wait(a *actor.Ctx[Message]) {
	x.timing = a.Schedule(expiryName, max(x.quiet-x.last.age(), 0), Message{Method: expirePrefix, Timer: true}) == nil
}

// expire handles the timer and the reminder. A type that no longer expires ignores the reminder.
func (e *incarnation) expire(_ any, c *call) ([]byte, error) {
	defer c.end()
	x := e.expiry
	seq, deleted := e.entity.Seq()
	switch {
	case x == nil || seq == deleted:
	case !c.message.Timer:
		return nil, x.due(c, seq)
	case x.last.Seq != seq || x.reminded == seq:
		x.timing = false
	case x.last.age() < x.quiet:
		x.wait(c.actor)
	default:
		x.timing = false
		x.remind(c, x.last)
	}
	return nil, nil
}

func (x *expiry) due(c *call, seq int64) error {
	l, _, err := lastChanges.Decode(c.message.Arg)
	switch {
	case err != nil:
		return err
	case x.last.Seq == seq:
		l = x.last
	case l.Seq != seq: // the time of that change is lost
		l = lastChange{seq, time.Now().UnixMicro()}
	}
	if c.deleted = l.age() >= x.after; !c.deleted {
		x.remind(c, l)
	}
	return nil
}

// checkRetention validates the options Changes, Expire, KeepDeadLetters and Purge. persist.Open checks the store.
func (s settings) checkRetention(durable bool) error {
	switch {
	case s.keepDead != nil && (!durable || *s.keepDead <= 0):
		return errors.New("the option KeepDeadLetters needs a positive time and a durable type")
	case !s.Changes && !s.Purge:
	case !durable:
		return fmt.Errorf("options Changes, Expire and Purge: %w", ErrNotDurable)
	case s.expire == nil:
	case *s.expire <= 0:
		return errors.New("the option Expire must be positive")
	}
	return nil
}
