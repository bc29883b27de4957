package ring

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A seat is this node's place in the ring.
type seat struct {
	token uint64    // zero for none
	until time.Time // how long it may be trusted; zero for none
	spent uint64    // seats up to this one are over

	regained time.Time // when this lease replaced a lost one; zero for the first
}

// Seated tells whether this node has a seat, and by which token.
func (c *Core) LeaseToken() (token uint64, ok bool) { return c.seat.token, c.seat.token != 0 }

func (c *Core) seated(now time.Time, in LeaseGranted) {
	if in.Token < c.seat.token || in.Token <= c.seat.spent || !now.Before(in.Until) {
		return // of a seat that is over
	}
	if in.Token == c.seat.token {
		c.seat.until = in.Until
		return
	}
	c.lose(now, "the store has granted this node another ring lease")
	c.seat.token, c.seat.until = in.Token, in.Until
	if c.seat.spent != 0 {
		c.seat.regained = now
	}
	c.desk.retryAt = time.Time{} // the store answers
	c.tell(LeaseAcquired{Token: in.Token})
	c.lookAround(now)
}

// lookAround has everybody read the table, for this node's part of it has changed.
func (c *Core) lookAround(now time.Time) {
	c.look(now)
	if c.view == nil {
		return
	}
	for _, id := range c.others() {
		if id != c.self {
			c.say(id, protocol.TableChanged{})
		}
	}
}

// expire ends a seat that was not kept in time. Whatever the store may still say of
// it, others may have its shards from soon on.
func (c *Core) expire(now time.Time) {
	if c.seat.token != 0 && !now.Before(c.seat.until) {
		c.lose(now, "the store has not confirmed it in time")
	}
}

// lose ends the seat, and everything that hangs on it at once.
func (c *Core) lose(now time.Time, cause string) {
	if c.seat.token == 0 {
		return
	}
	had := 0
	for _, s := range c.sorted {
		if !s.lock.IsZero() {
			had++
			s.since = now
		}
		if !s.lock.IsZero() && !s.lock.Less(s.latest.epoch) { // a later owner stays the known one
			s.latest = tenure{epoch: s.lock, node: c.self, carries: c.self, token: c.seat.token, state: lost}
		}
		c.void(now, s)
	}
	c.tell(LeaseEnded{Token: c.seat.token, Shards: had, Cause: cause})
	c.seat = seat{spent: c.seat.token}
	c.busy, c.ended = true, true
	c.look(now)
}

// leave gives away all that is here; the others must not give this node more.
func (c *Core) leave(now time.Time) {
	if c.leaving {
		return
	}
	c.leaving = true
	if c.seat.token != 0 {
		// Read the table before any lock is released, even if it was read just now: it may lack the
		// node that replaces this one, and in a rolling upgrade shards stay where they first go.
		c.desk.lookDue = now
	}
	c.assign()
	for _, s := range c.sorted {
		delete(c.desk.taking, s.name)
		c.giveUnused(s)
	}
	c.giveAway(now)
}

// wish is whether this node should have a seat. One that leaves keeps it until
// nothing is here any more: who has a seat may still carry something over.
func (c *Core) wish() DesiredLease {
	w := DesiredLease{Spent: c.seat.spent, Metadata: c.staying}
	if c.leaving {
		w.Metadata = c.going
	}
	switch {
	case c.over:
		w.Wanted = true // until the shell has ended what was hosted here
	case c.view == nil:
	case c.leaving:
		w.Wanted = c.seat.token != 0 && !c.idle()
	case c.ending:
		w.Wanted = c.seat.token != 0 // what is here goes on until this node leaves
	default:
		self, _ := c.view.SelfMember()
		w.Wanted = self.Status == member.Up && self.HasRole(c.set.Role) && c.meeting.met
	}
	return w
}

// idle tells whether there is nothing left here.
func (c *Core) idle() bool {
	for _, s := range c.sorted {
		if s.wanted || !s.lock.IsZero() || !s.told.IsZero() {
			return false
		}
	}
	_, taking := c.desk.out.(AcquireLocks)
	return !taking
}
