package shard

import (
	"slices"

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
		s.r.control.Post(region.EntitiesEnded{Shard: s.shard})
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

// waits tells what the store has not done yet for what is remembered here.
func (s *slot) waits() []troupe.Wait {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.host.running() || s.host.remembered == nil || !s.host.remembered.kept {
		return nil
	}
	w := troupe.Wait{What: member.WaitStore, Since: s.host.remembered.since, Act: "check that the store is reachable"}
	w.Why = "writing the IDs of remembered entities to the store"
	if !s.host.remembered.read {
		w.Why = "reading the IDs of remembered entities from the store"
	}
	return []troupe.Wait{w}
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

// disown stops the shard here at once, and has its authority told.
func (s *slot) disown(epoch, highest protocol.Epoch) {
	var cells []cell
	s.mu.Lock()
	s.r.control.Post(region.Fenced{Shard: s.shard, Epoch: epoch, Highest: highest})
	if h := s.host; h != nil && h.epoch == epoch {
		h.graceful = false
		cells = h.close()
	}
	s.mu.Unlock()
	for _, c := range cells {
		c.Stop()
	}
	s.r.emit(Event{Kind: Fenced, Shard: s.shard})
}
