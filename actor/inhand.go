package actor

import (
	"fmt"
	"reflect"
	"time"

	"github.com/troupe-go/troupe/internal/basics/askstate"
)

// Busy returns the type of the message that a managed cell is handling, or nil during Start; ok is
// false if it is idle. since is [Cell.IdleSince], so it may include up to 63 earlier messages of
// the same batch. After a call, the next message records its own time.
func (c *Cell[M]) Busy() (message reflect.Type, since time.Time, ok bool) {
	work, since, ok := c.Working()
	if message, _ = work.(reflect.Type); message == nil && work != nil {
		message = reflect.TypeFor[M]()
	}
	return message, since, ok
}

// Label names the current message in [Cell.Working], for a behavior whose messages all have one Go
// type. It is extension API.
func (c *Ctx[M]) Label(name fmt.Stringer) { c.base.cell().label(name) }

func (c *Cell[M]) label(name fmt.Stringer) {
	if o := c.owner; o != nil {
		c.mu.Lock()
		o.inHand = name
		c.mu.Unlock()
	}
}

// Working is [Cell.Busy], but returns the message's label in place of its type if it has one.
func (c *Cell[M]) Working() (message fmt.Stringer, since time.Time, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.owner == nil:
	case c.phase == starting:
		return nil, c.IdleSince(), true
	case c.phase == running, c.phase == looping:
		if c.owner.inHand != nil {
			c.owner.Flags.Or(askstate.FlagWatched)
		}
		message, ok = c.owner.inHand.(fmt.Stringer)
		return message, c.IdleSince(), ok
	}
	return nil, time.Time{}, false
}

// Queued returns the number of messages in the mailbox, without the batch that is being handled.
func (c *Cell[M]) Queued() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return int(c.waiting)
}

// took notes what came out of the mailbox, nil for nothing; the cell's mutex is held.
func (o *owner[M]) took(k *chunk[M], s *System) {
	if k == nil {
		o.inHand = nil
		return
	}
	o.inHand = reflect.TypeOf(k.slots[k.r].m)
	o.saw(s)
}

// show makes known what is in the hands of a managed cell. That takes a lock only if it differs from the message before.
func (c *Cell[M]) show(s *slot[M]) {
	if t := reflect.TypeOf(s.m); any(t) != c.owner.inHand {
		c.mu.Lock()
		c.owner.inHand = t
		c.mu.Unlock()
	}
}

// skips reports whether a managed cell passes over s, because s is an abandoned ask.
// Otherwise it marks the ask in s as running and stores it in ask.
func (c *Cell[M]) skips(s *slot[M], ask *askstate.Tracker) bool {
	if c.owner.has(askstate.FlagWatched) {
		c.owner.Flags.And(^uint32(askstate.FlagWatched))
		c.owner.saw(c.sys)
	}
	if s.note() != nil { // a timer, a watch or a Go result
		return false
	}
	if !c.owner.has(askstate.FlagAskable) {
		return false
	}
	t := track(s.m)
	switch {
	case t.IsZero():
	case t.Skippable():
		c.sys.letters.add(DeadLetter{c.path(), s.m, ReasonExpired})
		if d, ok := c.owner.self.door.(interface{ Expired(key string) }); ok {
			d.Expired(c.owner.self.key)
		}
		c.at = s
		c.done()
		return true
	default:
		c.owner.noteBegun(t.Started())
		t.Advance(askstate.StageRunning)
		*ask = t
	}
	return false
}
