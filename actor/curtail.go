package actor

import (
	"slices"

	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/cell"
	"github.com/troupe-go/troupe/internal/basics/extension"
)

// Curtail makes a draining managed cell skip its backlog, which goes to [CellConfig].Ended. Unlike
// Stop it does not cancel the actor's context: the current handler and Go functions finish, and
// their results are handled. Call it again whenever the results of t may have changed.
func (c *Cell[M]) Curtail(t extension.Triage[M]) {
	o, core := c.owner, &c.core
	if o == nil {
		return
	}
	if o.backlog.Load() == nil {
		o.backlog.CompareAndSwap(nil, &backlog[M]{triage: t})
	}
	o.monitor.Flags.Or(askstate.FlagDraining)
	core.CancelDrainContext()
	core.Mu.Lock()
	phase, isEmpty := core.Phase(), c.mailbox.first == nil
	core.Mu.Unlock()
	switch {
	case phase == cell.BackingOff: // The handoff must not wait for a restart.
		core.Stop()
	case isEmpty: // This wakes the runner, which discards it and consults the triage again.
		c.post(&selfMessage[M]{isCancelled: true}, 0)
	}
}

// A backlog holds the messages that a curtailed cell has skipped. The cell handles some of them after
// all if its triage finds that the handoff depends on one. The core's mutex guards it.
type backlog[M any] struct {
	triage   extension.Triage[M]
	slots    []slot[M] // oldest first
	needed   int       // the index at which the last search has found a needed message; it saves most searches
	released *slot[M]  // the last message that release has returned, which must not be skipped again
}

// skipped returns the backlog of a curtailed cell, and otherwise nil. o may be nil.
func (o *owner[M]) skipped() *backlog[M] {
	if o == nil {
		return nil
	}
	return o.backlog.Load()
}

// divertLocked moves a chunk's messages to the backlog, up to one that a curtailed cell handles. It
// returns that one, or nil.
func (b *backlog[M]) divertLocked(k *chunk[M]) *slot[M] {
	for s := k.claim(); s != nil; s = k.claim() {
		if s.self() != nil || s == b.released {
			return s
		}
		b.slots = append(b.slots, *s)
	}
	return nil
}

// release removes the next message to handle, and returns it as a chunk, or nil if there is none. While
// any message is needed, that is the oldest ordinary one, which keeps their order. Afterwards it is the
// last message of Cell.DrainWith.
func (b *backlog[M]) release() *chunk[M] {
	needed := func(s slot[M]) bool { return b.triage.Needed(s.m) }
	if b.needed < 0 || b.needed >= len(b.slots) || !needed(b.slots[b.needed]) {
		b.needed = slices.IndexFunc(b.slots, needed)
	}
	final := b.needed < 0
	i := slices.IndexFunc(b.slots, func(s slot[M]) bool { return b.triage.Final(s.m) == final })
	if i < 0 {
		return nil
	}
	k := &chunk[M]{w: 1, slots: []slot[M]{b.slots[i]}}
	copy(b.slots[1:], b.slots[:i])
	b.slots, b.released = b.slots[1:], &k.slots[0]
	b.needed--
	return k
}
