package cell

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/askstate"
)

// A Monitor shows a routing package what its managed cell is doing. That package passivates idle cells,
// and explains what a slow handoff waits for. The methods of [Core] in this file read it.
type Monitor struct {
	askstate.Monitor // flags and a count of asks, which need no lock

	// Current is the reflect.Type or the label of the message that is being handled, or nil. Only the
	// runner writes it, under the cell's mutex, so the runner may read it without.
	Current any
	// active is the Runtime.Now of the last activity. It is set once for each batch of messages, because
	// reading the clock costs as much as handling a small message.
	active atomic.Int64
}

// Has reports whether one of the flags of askstate.Monitor is set.
func (m *Monitor) Has(flags uint32) bool { return m.Flags.Load()&flags != 0 }

// Touch records an activity.
func (m *Monitor) Touch(r *Runtime) { m.active.Store(int64(r.Now())) }

// SetBegunBefore records whether a handler has had the current ask before. It writes nothing for a
// series of new asks.
func (m *Monitor) SetBegunBefore(before bool) {
	if before {
		m.Flags.Or(askstate.FlagBegunBefore)
	} else if m.Has(askstate.FlagBegunBefore) {
		m.Flags.And(^uint32(askstate.FlagBegunBefore))
	}
}

// AskMonitor returns the monitor that counts the cell's asks, which is its own or that of its nearest
// managed ancestor. It returns nil if there is none.
func (f Family) AskMonitor() *askstate.Monitor {
	for c := f.Core; c != nil; c = c.links.parent {
		if m := c.Monitor; m != nil {
			return &m.Monitor
		}
	}
	return nil
}

// SetCurrent sets Monitor.Current, if the cell is managed.
func (r Runner) SetCurrent(message any) {
	c := r.Core
	if m := c.Monitor; m != nil {
		c.Mu.Lock()
		m.Current = message
		c.Mu.Unlock()
	}
}

// FetchTime returns the present time if the cell has just read the clock to take its messages, and otherwise zero.
func (r Runner) FetchTime() time.Time {
	if !r.Core.HasJustFetched {
		return time.Time{}
	}
	return r.Core.IdleSince()
}

// IdleSince returns about when the cell last took messages out of its mailbox, or was created or
// restarted. For a cell that is not managed, it returns the start of the system. It needs no lock.
func (c *Core) IdleSince() time.Time {
	start := c.Runtime().start
	if c.Monitor == nil {
		return start
	}
	return start.Add(time.Duration(c.Monitor.active.Load()))
}

// Working returns the type or the label of the message that a managed cell is handling, or nil during its
// Start. ok is false if it is doing neither. since may be the time of an earlier message in the batch, so
// the call makes the next message record its own.
func (c *Core) Working() (message fmt.Stringer, since time.Time, ok bool) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	switch m := c.Monitor; {
	case m == nil:
	case c.phase == Starting:
		return nil, c.IdleSince(), true
	case c.phase == Running && !c.queued: // a pause has parked it, perhaps with messages that it has taken
	case c.phase == Running, c.phase == Looping:
		if m.Current != nil {
			m.Flags.Or(askstate.FlagWatched)
		}
		message, ok = m.Current.(fmt.Stringer)
		return message, c.IdleSince(), ok
	}
	return nil, time.Time{}, false
}

// Preload reads both ends of a managed cell's core, and its monitor, so that they enter the processor's
// cache. It needs no lock, and its result means nothing.
func (c *Core) Preload() uint32 {
	return uint32(c.Kind.Mailbox) + c.stop.Load() + c.Monitor.Flags.Load()
}

// Queued returns Core.Waiting.
func (c *Core) Queued() int {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	return int(c.Waiting)
}

// Asking reports whether a managed cell, its tasks or its children are waiting for a reply. The token
// changes whenever such an ask begins or ends, so two equal tokens show that the same asks still wait.
func (c *Core) Asking() (waiting bool, token uint32) {
	if c.Monitor != nil {
		token = c.Monitor.Asks.Load()
	}
	return token%askstate.AskEnded != 0, token
}

// IsDraining reports whether a managed cell has been drained or curtailed. It needs no lock.
func (c *Core) IsDraining() bool { return c.Monitor != nil && c.Monitor.Has(askstate.FlagDraining) }
