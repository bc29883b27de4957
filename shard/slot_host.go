package shard

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/region"
)

// end applies region.Drain and region.Kill: entities work off what they
// have and stop, or stop at once. The core hears Drained when the last has ended.
func (s *slot) end(graceful bool) *host {
	s.mu.Lock()
	h := s.host
	if h == nil {
		s.mu.Unlock()
		s.r.control.Post(region.Drained{Shard: s.shard})
		return nil
	}
	h.graceful = graceful
	cells := h.close()
	s.mu.Unlock()
	for _, c := range cells {
		if graceful {
			s.r.shell.drain(c)
		} else {
			c.Stop()
		}
	}
	return h
}

// describeEntities tells of those that hold up messages. It looks at each, and so is
// not for every ask that runs out of time.
func (s *slot) describeEntities() (text string) {
	s.mu.Lock()
	if h := s.host; h != nil {
		text = h.those("in restart backoff", (*entity).backingOff) + h.those("wait for their turn to start", (*entity).expected)
		text += h.failures.describe()
	}
	s.mu.Unlock()
	return text + s.describeSlow(time.Now())
}

// releaseInOrderLocked goes through the shard, and returns when the next is due.
func (s *slot) releaseInOrderLocked(now time.Time) (next time.Time) {
	h := s.host
	if h == nil || h.ending {
		return next
	}
	for id, o := range h.orders { // in any order: entities do not mind each other
		h.releaseInOrder(o, now)
		if at := o.Wake(); !at.IsZero() && (next.IsZero() || at.Before(next)) {
			next = at
		}
		if o.Over(now.Add(-s.r.typ.OrderWithin)) {
			delete(h.orders, id)
		}
	}
	return next
}

// waits tells what the store has not done yet for what is remembered here.
func (s *slot) waits() []troupe.Wait {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.host == nil || s.host.ending || s.host.remembered == nil || !s.host.remembered.kept {
		return nil
	}
	w := troupe.Wait{What: member.WaitStore, Since: s.host.remembered.since, Act: "check that the store is reachable"}
	w.Why = "writing the IDs of remembered entities to the store"
	if !s.host.remembered.read {
		w.Why = "reading the IDs of remembered entities from the store"
	}
	return []troupe.Wait{w}
}

func (s *slot) restart(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.host; h != nil && !h.ending {
		if e := h.find(id); e != nil && e.backingOff() {
			h.start(e)
		}
	}
}

// entities returns a copy of the list, so that messages do not wait for a search.
func (s *slot) entities() []*entity {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.host == nil {
		return nil
	}
	return slices.Clone(s.host.entities)
}

// slow finds the entities of a shard that have been at one thing since before a time.
func (s *slot) slow(before time.Time) (found []Slow) {
	for _, e := range s.entities() {
		cell := e.cell()
		if cell == nil {
			continue
		}
		if message, since, ok := cell.Working(); ok && !since.After(before) {
			one := Slow{ID: e.id, Shard: s.shard, Since: since}
			if message != nil {
				one.Message = message.String()
			}
			found = append(found, one)
		}
	}
	return found
}

// describeSlow names the slowest entities of a shard; nothing if none is slow.
func (s *slot) describeSlow(now time.Time) (text string) {
	const named = 3
	found := s.slow(now.Add(-SlowAfter))
	for _, e := range longest(found, named) {
		text += fmt.Sprintf("; %.80q has been at %s for %v", e.ID, cmp.Or(e.Message, "its Start"), now.Sub(e.Since).Round(time.Second))
	}
	if len(found) > named {
		text += fmt.Sprintf("; %d more are slow", len(found)-named)
	}
	return text
}

// idle looks at some of the entities in front of at, or from the end on if at is
// zero, and returns those that were idle since before, how many it looked at, and
// where to go on: zero when it is through.
func (s *slot) idle(into []cell, at int, before time.Time) (idle []cell, seen, next int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.host
	if h == nil || h.ending {
		return into, 0, 0
	}
	if n := len(h.entities); at == 0 || at > n {
		at = n
	}
	next = max(0, at-sweepHold)
	for _, e := range h.entities[next:at] {
		cell := e.cell()
		if !e.always && e.pending.Load() == nil && !cell.IdleSince().After(before) {
			into = append(into, cell)
		}
	}
	return into, at - next, next
}

// disown stops the shard here at once, and has its authority told.
func (s *slot) disown(epoch, highest protocol.Epoch) {
	var cells []cell
	s.mu.Lock()
	s.r.control.Post(region.Disowned{Shard: s.shard, Epoch: epoch, Highest: highest})
	if h := s.host; h != nil && h.epoch == epoch {
		h.graceful = false
		cells = h.close()
	}
	s.mu.Unlock()
	for _, c := range cells {
		c.Stop()
	}
	s.r.emit(Event{Kind: TenureDenied, Shard: s.shard})
}
