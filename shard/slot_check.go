package shard

import (
	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/outbound"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/region"
	"github.com/troupe-go/troupe/shard/internal/routecheck"
)

// A checkedSlot implements [routecheck.Slot], which documents its methods.
type checkedSlot struct{ *slot }

func (s checkedSlot) Review(to *outbound.Destination) (r envelope.Route, confirmed uint64, isCurrent bool) {
	s.Lock()
	defer s.Unlock()
	return envelope.Route{Type: s.typ.Name, Shard: s.number, Epoch: to.Epoch}, s.confirmed, s.route.Target() == to
}

func (s checkedSlot) Confirm(home outbound.Destination, version uint64) {
	s.Lock()
	defer s.Unlock()
	if to := s.route.Target(); to != nil && *to == home {
		s.confirmed = version
	}
}

func (s checkedSlot) Check(from troupe.ID, at protocol.Epoch) (isHosted bool) {
	s.Lock()
	defer s.Unlock()
	if !s.host.Serves(at) {
		s.control.Note(region.StaleRoute{From: from, Shard: s.shard, Epoch: at})
		return false
	}
	return s.host.IsRunning()
}

func (j *joined) slotOf(r envelope.Route) routecheck.Slot {
	typ, err := j.named(r.Type)
	if err != nil {
		return nil
	}
	if s, exists := typ.r.slots.numbered(r.Shard); exists {
		return checkedSlot{s}
	}
	return nil
}
