package actor

import (
	"slices"

	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/extension"
)

// Curtail makes a draining managed cell skip its backlog, which goes to [CellConfig].Ended. Unlike
// Stop it does not cancel the actor's context: the current handler and Go functions finish, and
// their results are handled. Call it again whenever the results of t may have changed.
func (c *Cell[M]) Curtail(t extension.Triage[M]) {
	if c.owner == nil {
		return
	}
	if c.owner.backlog.Load() == nil {
		c.owner.backlog.CompareAndSwap(nil, &backlog[M]{triage: t})
	}
	c.owner.Flags.Or(askstate.FlagDraining)
	c.cancelDrainContext()
	c.mu.Lock()
	phase, empty := c.phase, c.box.first == nil
	c.mu.Unlock()
	switch {
	case phase == backingOff:
		c.Stop()
	case empty:
		c.post(&note[M]{gone: true}, 0) // wakes the runner and is discarded
	}
}

// Inject adds m to the mailbox even if it is full or draining; r may be nil. It reports false if
// the cell has ended. It is extension API, for messages that a drain depends on.
func (c *Cell[M]) Inject(m M, r extension.Receipt) bool {
	c.mu.Lock()
	if c.phase >= ended {
		c.mu.Unlock()
		return false
	}
	c.waiting++
	c.box.push(c.kind.chunks, m, r)
	ready := c.arrived()
	c.mu.Unlock()
	c.enqueue(ready)
	return true
}

// A backlog holds the messages that a curtailed cell has skipped. The cell's mutex guards it.
type backlog[M any] struct {
	triage   extension.Triage[M]
	slots    []slot[M]
	needed   int      // where the last search found a needed message
	released *slot[M] // taken out to be handled next
}

// skipped returns the backlog of a curtailed cell, or nil.
func (c *Cell[M]) skipped() *backlog[M] {
	if c.owner == nil {
		return nil
	}
	return c.owner.backlog.Load()
}

// release takes out the next message to handle. It returns nil if there is none.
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
