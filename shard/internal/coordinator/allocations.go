package coordinator

import (
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/shard/internal/handoff"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A shard is what a term knows of one shard.
type shard struct {
	name  string
	phase phase
	since time.Time      // when the current wait began, for Why
	host  member.ID      // zero while it is unallocated
	epoch protocol.Epoch // of the current or the last home; zero if none is known

	startAt time.Time        // when HostShards is repeated, while it is starting
	handoff *handoff.Handoff // set exactly while it is handingOff
	canStay bool             // the host still runs it, so the handoff can be abandoned

	previous  protocol.Home // the tenure whose backlog may wait for the next home; zero for none
	lastHost  member.Member // the latest member that has run it; zero if this term knows of none
	avoidance avoidance     // after a release, or a rebalance beside pins
	inquirers member.Set    // the regions that must be told its next home
}

type phase uint8

const (
	unallocated phase = iota
	starting          // the host has not confirmed HostShards
	running           // its home is told to every region that asks
	mustMove          // the host has stopped it, or is doing so, and no handoff has begun yet
	handingOff        // a handoff is in progress
)

func (s *shard) home() protocol.Home {
	return protocol.Home{Tenure: protocol.Tenure{Shard: s.name, Epoch: s.epoch}, Node: s.host}
}

// isInTransit reports whether the shard has a home at which it is starting, or which it is leaving.
func (s *shard) isInTransit() bool { return s.phase != unallocated && s.phase != running }

// canBeginHandoff reports whether the shard has started, and has no handoff yet.
func (s *shard) canBeginHandoff() bool { return s.phase == running || s.phase == mustMove }

// hasEnded reports whether the host has stopped the shard, or is doing so.
func (s *shard) hasEnded() bool { return s.phase == mustMove || s.phase == handingOff && !s.canStay }

// markEnded records that the host has stopped a shard that had started.
func (s *shard) markEnded() {
	s.canStay = false
	if s.phase == running {
		s.phase = mustMove
	}
}

func byName(a, b *shard) int { return strings.Compare(a.name, b.name) }

// A duplicate is a tenure that must be stopped. Another node has its shard with a higher epoch, or the
// type has no such shard.
type duplicate struct {
	protocol.Home
	stopAt time.Time // when StopShards is repeated
}

// allocations has the home and the phase of each shard during one term. It has these invariants:
//
//   - A home is a registered host, and has an epoch.
//   - A shard that waits for a home has none.
//   - Only a shard that has started is handed off.
//   - Each shard in transit is on the work list, so that timers need not visit the others.
type allocations struct {
	members *members
	retry   time.Duration

	state      *State // the shards of each region, and the shards that have lost their home
	byName     map[string]*shard
	sorted     []*shard // by name
	active     protocol.Worklist[*shard]
	wanted     map[string]struct{} // the shards that were asked for, and have no home yet
	duplicates []duplicate
	hasChanged bool // since the last call of takeChanged
}

func newAllocations(m *members, retry time.Duration) allocations {
	return allocations{members: m, retry: retry, state: NewState(true), byName: map[string]*shard{}, wanted: map[string]struct{}{}}
}

// find returns a shard, or nil if this term has not heard of it.
func (a *allocations) find(name string) *shard { return a.byName[name] }

// get returns a shard that the caller may change. It adds the shard if necessary, and puts it on the work list.
func (a *allocations) get(name string) *shard {
	s := a.byName[name]
	if s == nil {
		s = &shard{name: name}
		a.byName[name] = s
		at, _ := slices.BinarySearchFunc(a.sorted, s, byName)
		a.sorted = slices.Insert(a.sorted, at, s)
	}
	a.active.Add(s)
	return s
}

// isSettled reports whether a shard has a home that can be told to the regions.
func (a *allocations) isSettled(s *shard) bool { return s.phase == running && a.members.lives(s.host) }

// inTransit returns the shards that are in transit, in order. It is valid until the next call.
func (a *allocations) inTransit() []*shard { return a.active.Sorted((*shard).isInTransit, byName) }

// want records that a shard needs a home, unless it has one.
func (a *allocations) want(now time.Time, s *shard) {
	_, isWanted := a.wanted[s.name]
	if s.phase == unallocated && !isWanted {
		a.wanted[s.name], s.since = struct{}{}, now
	}
}

// homeless returns the names of the shards that were asked for, and of those that have lost their home.
func (a *allocations) homeless() []string {
	return append(sorting.Keys(a.wanted), a.state.Orphans()...)
}

// addRegion registers a region without shards.
func (a *allocations) addRegion(id member.ID, isProxy bool) {
	if isProxy {
		a.apply(a.state.AddProxy(id))
		return
	}
	a.apply(a.state.AddRegion(id))
}

// allocate gives a new home to an unallocated shard.
func (a *allocations) allocate(now time.Time, s *shard, to member.ID, epoch protocol.Epoch) {
	a.setHome(now, s, to, epoch)
	s.phase, s.startAt, s.avoidance = starting, now, avoidance{}
}

// started takes a region's ShardsStarted, and reports whether the shard was waiting for it.
func (a *allocations) started(now time.Time, s *shard, at protocol.Home) bool {
	if s.phase != starting || s.home() != at {
		return false
	}
	s.phase, s.since, s.lastHost = running, now, a.members.get(at.Node)
	return true
}

// adopt takes a shard from a region's first report, and reports whether that region keeps it. Of two
// regions that report one shard, the one with the lower epoch must stop it.
func (a *allocations) adopt(now time.Time, s *shard, from member.ID, hosted protocol.Hosted, out *outbox) (isKept bool) {
	reported := protocol.Home{Tenure: hosted.Tenure, Node: from}
	switch known := s.home(); {
	case s.phase == unallocated:
	case known.Node == from: // the report names it twice
		return false
	case !known.Epoch.Less(reported.Epoch):
		out.emit(DuplicateHost{Stays: known, Stops: reported})
		a.stopDuplicate(now, reported, out)
		return false
	default:
		out.emit(DuplicateHost{Stays: reported, Stops: known})
		a.stopDuplicate(now, known, out)
		a.deallocate(s)
	}
	a.setHome(now, s, from, reported.Epoch)
	s.phase, s.lastHost = running, a.members.get(from)
	if hosted.Draining {
		s.markEnded()
	}
	return true
}

func (a *allocations) setHome(now time.Time, s *shard, id member.ID, epoch protocol.Epoch) {
	a.apply(a.state.Allocate(s.name, id))
	delete(a.wanted, s.name)
	s.host, s.epoch, s.since = id, epoch, now
}

// deallocate takes away a shard's home.
func (a *allocations) deallocate(s *shard) {
	a.apply(a.state.Deallocate(s.name))
	s.phase, s.host, s.handoff = unallocated, member.ID{}, nil
}

// addBacklog records that a tenure has ended, and that its region waits for the next home.
func (a *allocations) addBacklog(s *shard, ended protocol.Home) {
	isLatest := s.previous.Epoch.Less(ended.Epoch) && !ended.Epoch.Less(s.epoch)
	if isLatest {
		s.previous = ended
	}
	if s.lastHost.ID.IsZero() {
		s.lastHost = a.members.get(ended.Node)
	}
	s.inquirers.Add(ended.Node)
}

// beginHandoff puts a started shard into a handoff. The regions in it will buffer, so each must be
// told the home that the shard has afterwards.
func (a *allocations) beginHandoff(now time.Time, s *shard, h *handoff.Handoff) {
	s.canStay = s.phase == running
	s.phase, s.handoff, s.since = handingOff, h, now
	for _, id := range h.Unacknowledged() {
		s.inquirers.Add(id)
	}
	a.active.Add(s)
}

// abandonHandoff lets a shard stay on its host.
func (a *allocations) abandonHandoff(now time.Time, s *shard) {
	s.phase, s.handoff, s.since = running, nil, now
}

// completeHandoff frees a shard that its host has stopped. That host has the backlog.
func (a *allocations) completeHandoff(now time.Time, s *shard) {
	s.previous, s.since = s.home(), now
	s.inquirers.Add(s.host)
	a.deallocate(s)
}

// announce tells the inquirers the home of a shard, if it is settled.
func (a *allocations) announce(s *shard, out *outbox) {
	if !a.isSettled(s) {
		return
	}
	for _, id := range s.inquirers {
		out.sendHome(id, s.home())
	}
	s.inquirers = nil
}

// forgetNode removes all references to a node that has certainly stopped. r is its region, or nil.
func (a *allocations) forgetNode(now time.Time, id member.ID, r *region) {
	for _, s := range a.sorted {
		s.inquirers.Remove(id)
		if s.previous.Node == id {
			s.previous = protocol.Home{}
		}
	}
	a.duplicates = slices.DeleteFunc(a.duplicates, func(d duplicate) bool { return d.Node == id })
	switch {
	case r == nil || !r.hasReported():
	case r.isProxy():
		a.apply(a.state.RemoveProxy(id))
	default:
		a.removeHost(now, id)
	}
}

func (a *allocations) removeHost(now time.Time, id member.ID) {
	for _, name := range a.state.Shards(id) {
		s := a.byName[name]
		if s.phase != starting { // an earlier backlog has gone to this host, and is lost with it
			s.previous = protocol.Home{}
		}
		s.phase, s.host, s.handoff, s.since = unallocated, member.ID{}, nil, now
	}
	a.apply(a.state.RemoveRegion(id))
}

// stopDuplicate makes a region stop a tenure, and repeats that until it confirms.
func (a *allocations) stopDuplicate(now time.Time, h protocol.Home, out *outbox) {
	a.duplicates = append(a.duplicates, duplicate{Home: h, stopAt: now})
	a.stopDuplicates(now, out)
}

// stopDuplicates sends the StopShards that are due.
func (a *allocations) stopDuplicates(now time.Time, out *outbox) {
	for i := range a.duplicates {
		d := &a.duplicates[i]
		if !now.Before(d.stopAt) {
			d.stopAt = now.Add(a.retry)
			out.send(d.Node, protocol.StopShards{Header: out.header(), Shards: []protocol.Tenure{d.Tenure}})
		}
	}
}

// duplicateStopped takes a ShardsStopped that may be for a duplicate.
func (a *allocations) duplicateStopped(h protocol.Home) {
	a.duplicates = slices.DeleteFunc(a.duplicates, func(d duplicate) bool { return d.Home == h })
}

// needsTick reports whether a shard waits for a home, is in transit, or has a duplicate.
func (a *allocations) needsTick() bool {
	return len(a.wanted) > 0 || len(a.state.orphans) > 0 || len(a.duplicates) > 0 || a.active.Any((*shard).isInTransit)
}

// apply takes the result of a change to the State. A refused change is a bug in this package.
func (a *allocations) apply(err error) {
	if err != nil {
		panic(err)
	}
	a.hasChanged = true
}

// takeChanged reports whether the State has changed since the last call.
func (a *allocations) takeChanged() bool {
	hasChanged := a.hasChanged
	a.hasChanged = false
	return hasChanged
}
