package coordinator

import (
	"time"

	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// saving is the way of wishes into the store, one at a time: what all regions keep
// outlasts every node, what the store keeps also a stop of all of them.
type saving struct {
	asked bool      // the store has not answered yet
	due   time.Time // when it is tried again, after it could not
}

// save puts out a wish that the store does not keep yet, if none is on the way.
func (c *Core) save(now time.Time) *protocol.Pin {
	if c.saving.asked || now.Before(c.saving.due) {
		return nil
	}
	w := c.unsaved()
	if w == nil {
		return nil
	}
	c.saving = saving{asked: true}
	return &w.Pin
}

// unsaved returns the oldest wish that the store lacks. All pins share one fence, so the store
// refuses a pin once it has a later one of any shard.
func (c *Core) unsaved() (oldest *wish) {
	if c.reign == nil || !c.set.Stored {
		return nil
	}
	for _, w := range protocol.ByShard(c.reign.wishes) {
		if !w.saved && !w.fenced && (oldest == nil || w.At.Less(oldest.At)) {
			oldest = w
		}
	}
	return oldest
}

func (c *Core) saved(now time.Time, in PinSaved) {
	c.saving.asked = false
	switch {
	case !in.Kept && !in.Fenced:
		c.saving.due = now.Add(c.set.Retry)
	case c.reign != nil:
		if w := c.reign.wishes[in.Shard]; w != nil && !in.At.Less(w.At) {
			// A pin of an earlier term needs a new epoch. In this term, only a successor can have raised the fence.
			w.fenced = in.Fenced && w.At.Term < c.reign.term
			w.saved = !w.fenced
		}
	}
}

func (c *Core) saveWake() time.Time {
	if c.saving.asked || c.unsaved() == nil {
		return time.Time{}
	}
	return c.saving.due
}

// recall takes in the wishes that the store keeps, at the beginning of a reign.
func (c *Core) recall(now time.Time, kept []protocol.Pin) {
	for _, k := range kept {
		if c.set.Exists(k.Shard) {
			c.reign.wish(&wish{Pin: k, due: now, saved: true})
		}
	}
}
