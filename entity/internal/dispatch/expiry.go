package dispatch

import (
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/watch"
	"github.com/troupe-go/troupe/internal/entities/engine"
)

// expiryName names the reminder, which is stored, and the timer that brings it up to date.
const expiryName = "troupe.expire"

// A lastChange is the argument of the expiry reminder. The reminder deletes only an entity that is
// still at Seq, so it is harmless when it is outdated.
type lastChange struct {
	Seq int64 `cbor:"1,keyasint"`
	At  int64 `cbor:"2,keyasint"` // Unix microseconds
}

var lastChanges = message.MustValue[lastChange]()

func (l lastChange) age() time.Duration { return time.Since(time.UnixMicro(l.At)) }

// An expiry keeps an incarnation's reminder up to date. Rewriting that with each change would add a
// write to every commit. So only a change after a quiet time sets it in the same commit. A run of
// changes starts a timer, which sets it once more when the entity is quiet again.
type expiry struct {
	after time.Duration // the option Expire
	quiet time.Duration // how long no change must come for a run of changes to end

	last     lastChange // zero until this incarnation has changed the entity
	reminded int64      // the Seq in the reminder, if this incarnation has set it
	checked  bool       // the entity is known to have a reminder
	timing   bool       // the timer is running
}

// newExpiry returns nil for a type that does not expire.
func (h *DurableHost) newExpiry() *expiry {
	d := h.Type.Settings.Expire
	if d == nil {
		return nil
	}
	return &expiry{after: *d, quiet: min(*d/2, watch.Renewal(h.Idle, false))} // shorter than the time to passivation
}

// renewExpiry is the hook after each method.
func (c *command) renewExpiry(tx *engine.Tx, err error) error {
	switch x := c.of.expiry; {
	case x == nil || err != nil:
	case c.call.Deleted:
		tx.OnSuccess(x.reset)
	default:
		x.beforeCommit(&c.of.entity, tx, c.call, c.before)
	}
	return err
}

// beforeCommit follows a method that has succeeded and has not deleted the entity. One that has
// changed nothing sets the reminder only if there is none, as for an entity that was stored before
// its type had the option.
func (x *expiry) beforeCommit(e *engine.Entity, tx *engine.Tx, c *running.Call, before int64) {
	_, deleted := e.Seq()
	followsChange := x.last.age() < x.quiet && before != deleted
	if followsChange || c.Message.Method == "" { // without a method, it is the timer or the reminder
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

// remind sets the reminder to the time at which a change expires.
func (x *expiry) remind(c *running.Call, l lastChange) {
	due := deliver.At(time.UnixMicro(l.At).Add(x.after))
	m := message.Message{Method: message.ExpirePrefix, Arg: message.Encode(lastChanges, l)}
	_ = message.DeliveryTo(c.Site.Name).Remind(c.Tx, expiryName, due, m) // an error has failed the transaction
	c.OnSuccess(func() { x.reminded, x.checked = l.Seq, true })
}

// restartExpiry is the hook after each change. It starts the timer if the reminder is now outdated.
func (e *incarnation) restartExpiry(a *actor.Ctx[message.Message]) {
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

// wait starts the timer for the rest of the quiet time.
func (x *expiry) wait(a *actor.Ctx[message.Message]) {
	x.timing = a.Schedule(expiryName, max(x.quiet-x.last.age(), 0), message.Message{Method: message.ExpirePrefix, Timer: true}) == nil
}

// expire is the invoker of both the timer and the reminder. A type that no longer expires ignores
// the reminder.
func (e *incarnation) expire(_ any, c *running.Call) ([]byte, error) {
	defer c.End()
	x := e.expiry
	seq, deleted := e.entity.Seq()
	switch {
	case x == nil || seq == deleted:
	case !c.Message.Timer:
		return nil, x.due(c, seq)
	case x.last.Seq != seq || x.reminded == seq:
		x.timing = false
	case x.last.age() < x.quiet:
		x.wait(c.Actor)
	default:
		x.timing = false
		x.remind(c, x.last)
	}
	return nil, nil
}

// due deletes the entity if it has not changed for long enough, and otherwise sets the reminder
// again.
func (x *expiry) due(c *running.Call, seq int64) error {
	l, _, err := lastChanges.Decode(c.Message.Arg)
	switch {
	case err != nil:
		return err
	case x.last.Seq == seq:
		l = x.last
	case l.Seq != seq: // the time of that change is lost
		l = lastChange{seq, time.Now().UnixMicro()}
	}
	c.Deleted = l.age() >= x.after
	if !c.Deleted {
		x.remind(c, l)
	}
	return nil
}
