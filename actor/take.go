package actor

import (
	"slices"

	"github.com/troupe-go/troupe/internal/basics/cell"
	"github.com/troupe-go/troupe/internal/basics/extension"
)

// This file moves messages from the mailbox to Cell.taken, and between that and the stash.
//
// A routing package can evict a managed cell's queued messages while a handler runs. Three rules make
// that safe without a lock for each message:
//
//   - The runner claims each taken message with an atomic operation, and the eviction claims the rest.
//   - Cell.taken, the stash and the backlog of a curtailed cell change only under the core's mutex.
//   - A chunk is recycled only after it has left Cell.taken, so the eviction never reads a reused one.

// needsFetch reports whether no taken message is left.
func (r *runner[M]) needsFetch() bool {
	return r.taken == nil || r.taken.next == nil && r.taken.isSpent()
}

// fetch takes the next chunk of messages. If there is none, a cell that has been drained asks for its
// stop. Any other rests, as cell.Runner.RestLocked describes, and a worker must then not touch it again.
func (r *runner[M]) fetch(loopWillWait bool) (rests bool) {
	core := &r.core
	core.Mu.Lock()
	spent, k := r.taken, r.mailbox.take()
	if spent != nil {
		defer r.cell().messageType().chunks.put(spent)
	}
	if b := r.owner.skipped(); k == nil && b != nil {
		k = b.release()
	}
	r.taken = k
	if m := core.Monitor; m != nil && k != nil {
		m.Current = r.cell().messageType().typeOf(&k.slots[k.r].m) // so that Working never finds a busy cell without a message
		m.Touch(core.Runtime())
	} else if m != nil {
		m.Current = nil
	}
	if k != nil {
		cell.Intake{Core: core}.TakenLocked(k.counted)
		core.Mu.Unlock()
		return false
	}
	rests = cell.Runner{Core: core}.RestLocked(loopWillWait)
	core.Mu.Unlock()
	// A drain is an orderly end, whose cleanup may save the actor's state. So its stop waits for the end of a pause.
	if isDrained := !rests && !core.IsStopping(); isDrained && !(cell.Pause{Core: core}).Holds() {
		core.Stop()
	}
	return rests
}

// next returns the next taken message, or nil.
func (r *runner[M]) next() *slot[M] {
	if r.owner != nil {
		return r.claim(r.owner.backlog.Load())
	}
	for k := r.taken; k != nil; k = r.taken {
		if k.r < k.w {
			s := &k.slots[k.r]
			k.r++
			return s
		}
		r.taken = k.next
		r.cell().messageType().chunks.put(k)
	}
	return nil
}

// claim is next for a managed cell. It diverts the messages to a backlog unless that is nil. It leaves
// the last chunk in Cell.taken, for fetch to recycle under the lock that it takes anyway.
func (r *runner[M]) claim(b *backlog[M]) (s *slot[M]) {
	for k := r.taken; k != nil; k = r.taken {
		if b == nil {
			s = k.claim()
		} else {
			r.core.Mu.Lock() // or an eviction could miss a message on its way to the backlog
			s = b.divertLocked(k)
			r.core.Mu.Unlock()
		}
		if s != nil || k.next == nil {
			return s
		}
		r.core.Mu.Lock()
		r.taken = k.next
		r.core.Mu.Unlock()
		r.cell().messageType().chunks.put(k)
	}
	return nil
}

// takeQueuedLocked removes and returns all messages that the actor has not begun, oldest first.
func (c *Cell[M]) takeQueuedLocked() (all []slot[M]) {
	if c.extras != nil {
		all, c.extras.stash = c.extras.stash, nil
	}
	taken := c.taken.claimAll()
	switch b := c.owner.skipped(); {
	case b == nil:
		all = append(all, taken...)
	case c.taken != nil && &c.taken.slots[0] == b.released: // it was the first of the backlog
		all, b.slots = slices.Concat(all, taken, b.slots), nil
	default:
		all, b.slots = slices.Concat(all, b.slots, taken), nil
	}
	all = append(all, c.mailbox.first.claimAll()...)
	c.mailbox, c.core.Waiting = mailbox[M]{}, 0
	return all
}

// Receipt returns the receipt of the current message, or nil if that has none or there is no current
// message. Only the actor may call it, like most methods of its Ctx.
func (c *Cell[M]) Receipt() extension.Receipt {
	switch s := c.current; {
	case s == nil:
		return nil
	case s.isStashed(): // It is the last in the stash, unless that has been emptied since.
		c.core.Mu.Lock()
		defer c.core.Mu.Unlock()
		stash := c.extras.stash
		if len(stash) == 0 {
			return nil
		}
		return stash[len(stash)-1].receipt
	default:
		return s.receipt
	}
}

// Stash sets the current message aside until Unstash. It is idempotent, and returns ErrStashFull or
// ErrNoMessage if it cannot. After a restart, stashed messages precede the mailbox.
func (c *Ctx[M]) Stash() error { return plainControlsOf(&c.base).stash() }

func (c *Cell[M]) stash() error {
	if c.current == nil {
		return ErrNoMessage
	}
	x := c.needExtras()
	if c.current.isStashed() {
		return nil
	}
	c.core.Mu.Lock()
	defer c.core.Mu.Unlock()
	if len(x.stash) >= c.core.Kind.Stash {
		return ErrStashFull
	}
	x.stash = append(x.stash, *c.current)
	c.current.receipt = stashed{}
	return nil
}

// Unstash puts all stashed messages, in order, in front of the mailbox.
func (c *Ctx[M]) Unstash() { plainControlsOf(&c.base).unstash() }

func (c *Cell[M]) unstash() {
	if c.extras == nil {
		return
	}
	c.core.Mu.Lock()
	defer c.core.Mu.Unlock()
	stash := c.extras.stash
	if len(stash) == 0 {
		return
	}
	c.extras.stash = nil
	if b := c.owner.skipped(); b != nil { // They are older than all that it has skipped.
		b.slots = append(stash, b.slots...)
		return
	}
	c.taken = &chunk[M]{next: c.taken, w: int32(len(stash)), slots: stash}
}

// stashRequeued puts the messages that the incarnation's tasks have requeued in front of the stash, from
// where the next incarnation or the cell's owner gets them. Those tasks have all returned.
func (r *runner[M]) stashRequeued() {
	all := systemOf(&r.core).requeued.take(&r.core)
	if all == nil {
		return
	}
	var slots []slot[M]
	for _, one := range all {
		m, _ := one.m.(M) // fails only for a nil interface, which is the zero M
		slots = append(slots, slot[M]{m, one.receipt})
	}
	x := r.cell().needExtras()
	r.core.Mu.Lock()
	defer r.core.Mu.Unlock()
	x.stash = append(slots, x.stash...)
}
