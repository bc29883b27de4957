package actor

import (
	"reflect"
	"time"
)

// Busy tells what a managed cell is at: the type of the message in hand, or nil for its Start; ok is false if it is at neither.
// since is [Cell.IdleSince]. Up to 64 messages are taken out of the mailbox at a time, and no clock is read for each, so that
// the time may include those in front of this one.
func (c *Cell[M]) Busy() (message reflect.Type, since time.Time, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.owner == nil:
	case c.phase == starting:
		return nil, c.IdleSince(), true
	case c.phase == running, c.phase == looping:
		return c.owner.inHand, c.IdleSince(), c.owner.inHand != nil
	}
	return nil, time.Time{}, false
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
	if t := reflect.TypeOf(s.m); t != c.owner.inHand {
		c.mu.Lock()
		c.owner.inHand = t
		c.mu.Unlock()
	}
}
