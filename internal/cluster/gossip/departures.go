package gossip

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/timing"
)

// departures decides how other members have ended. That determines when their shards may start
// elsewhere; see package margin.
//
// An eviction is not a status. A member is evicted, and ends as Crashed, if it is Down and some member
// has marked it as Terminated. That mark travels with the state, so all have seen it before the removal.
//
// The node that removes a member writes its end into the tombstone (endOf, endOfReplaced). Each node
// then combines that with its own knowledge (observedEnd).
//
// Invariant: an evicted member is always reported as Exited or Crashed, even if that news follows its removal.
type departures struct {
	cfg *Config

	exited  ids         // members that have confirmed the end of their handoff
	evicted []member.ID // the last evictions, oldest first

	removed []member.Departure // the last removals, oldest first
	sorted  []member.Departure // the same by ID; views share it, so it is never changed in place

	probation probation

	delayed      []delayedQuarantine // earliest first
	quarantineAt time.Time
}

type delayedQuarantine struct {
	at time.Time
	id member.ID
}

// departuresKept is how many removals and evictions are remembered.
const departuresKept = 256

func (d *departures) confirmExit(id member.ID) { d.exited = d.exited.with(id) }

// evict records that a node can never act again, and corrects its end if it was removed already.
func (d *departures) evict(id member.ID) (isNew bool) {
	if slices.Contains(d.evicted, id) {
		return false
	}
	d.evicted = newest(append(d.evicted, id))
	if i := slices.IndexFunc(d.removed, func(r member.Departure) bool { return r.ID == id }); i >= 0 {
		d.removed[i].End = d.withEviction(id, d.removed[i].End)
		d.sortRemoved()
	}
	return true
}

// endOf returns the end for the tombstone of a member that the leader removes.
func (d *departures) endOf(s *State, id member.ID) member.End {
	if d.exited.has(id) {
		return member.Exited
	}
	return s.end(id)
}

// endOfReplaced returns the end for the tombstone of a member whose successor joins.
func (d *departures) endOfReplaced(s *State, id member.ID) member.End {
	return max(d.endOf(s, id), member.Downed)
}

// observedEnd returns the end that this node reports for a member that was removed between two states.
// A crash that it has seen counts, even if the member was removed for another reason.
func (d *departures) observedEnd(before, after *State, id member.ID) member.End {
	end := before.end(id)
	if i, ok := search(after.Tombstones, id, nodeOfTombstone); ok {
		end = strongerEnd(end, after.Tombstones[i].End)
	}
	if d.exited.has(id) {
		return member.Exited
	}
	return d.withEviction(id, end)
}

func (d *departures) withEviction(id member.ID, end member.End) member.End {
	if mayStillRun(end) && slices.Contains(d.evicted, id) {
		return member.Crashed
	}
	return end
}

// strongerEnd returns the one of two true reports that says more. An exited member has finished its
// work, whereas an evicted one only starts no more.
func strongerEnd(a, b member.End) member.End {
	if a == member.Exited || b == member.Exited {
		return member.Exited
	}
	return max(a, b)
}

func mayStillRun(end member.End) bool { return end < member.Exited }

// finalRemovals returns the removals among events that have left a tombstone. The others are members
// of a cluster that this node has given up. They may be healthy, or may follow it to its new cluster.
func finalRemovals(s *State, events []Event) (removals []MemberRemoved) {
	for _, e := range events {
		if e, ok := e.(MemberRemoved); ok && s.tombstoned(e.Member.ID) {
			removals = append(removals, e)
		}
	}
	return removals
}

// recordRemovals remembers the ends of the removed members, for readers that skip views.
func (d *departures) recordRemovals(before, after *State, removals []MemberRemoved) {
	for _, e := range removals {
		id := e.Member.ID
		d.removed = append(d.removed, member.Departure{ID: id, End: d.observedEnd(before, after, id)})
		d.exited = d.exited.without(id)
	}
	if len(removals) > 0 {
		d.removed = newest(d.removed)
		d.sortRemoved()
	}
}

func (d *departures) sortRemoved() {
	d.sorted = sorting.Collect(slices.Values(d.removed), func(a, b member.Departure) int { return a.Compare(b.ID) })
}

func newest[T any](list []T) []T { return list[max(0, len(list)-departuresKept):] }

// recordedEnd returns how a member has ended that was removed lately.
func (d *departures) recordedEnd(id member.ID) member.End {
	end, _ := (&member.View{Departed: d.sorted}).End(id)
	return end
}

// hasEnded reports whether this node has learned lately that a removed member can no longer run.
func (d *departures) hasEnded(id member.ID) bool {
	return !mayStillRun(d.withEviction(id, d.recordedEnd(id)))
}

func (d *departures) hasExited(id member.ID) bool { return d.recordedEnd(id) == member.Exited }

// evictedIn lists, in order, the members that were evicted and have not also exited. Tombstones cover
// the time before the join.
func (d *departures) evictedIn(s Summary) []member.ID {
	all := slices.Clone(s.crashed)
	for _, t := range s.Tombstones {
		if d.withEviction(t.Node, t.End) == member.Crashed {
			all = append(all, t.Node)
		}
	}
	for _, r := range d.removed {
		if r.End == member.Crashed {
			all = append(all, r.ID)
		}
	}
	return setOf(all)
}

// isUrgent reports whether only its removal remains of a member that was evicted or has exited.
func (d *departures) isUrgent(s Summary) bool {
	return len(s.crashed) > 0 || slices.ContainsFunc(d.evicted, s.down) || slices.ContainsFunc(d.exited, s.Has)
}

// converged reports whether s has converged, apart from members that have confirmed their exit.
func (d *departures) converged(s Summary) bool {
	return len(s.blocking) == 0 || len(d.exited) > 0 && s.Converged(d.exited)
}

// planQuarantines returns the removed nodes whose links must be cut now. One that has left gracefully
// gets Times.QuarantineAfter to deliver its last messages, unless it has a successor.
func (d *departures) planQuarantines(now time.Time, s *State, removals []MemberRemoved) (due []member.ID) {
	for _, e := range removals {
		switch {
		case e.Previous == member.Exiting && !s.occupied(e.Member.Address):
			d.delayed = append(d.delayed, delayedQuarantine{now.Add(d.cfg.Times.QuarantineAfter), e.Member.ID})
			d.quarantineAt = d.delayed[0].at
		default:
			due = append(due, e.Member.ID)
		}
	}
	hasSuccessor := func(q delayedQuarantine) bool { return s.occupied(q.id.Address) }
	for _, q := range d.delayed {
		if hasSuccessor(q) {
			due = append(due, q.id)
		}
	}
	d.delayed = slices.DeleteFunc(d.delayed, hasSuccessor)
	return due
}

// takeDueQuarantines returns the nodes whose delay is over.
func (d *departures) takeDueQuarantines(now time.Time) (due []member.ID) {
	if !timing.Due(d.quarantineAt, now) {
		return nil
	}
	for len(d.delayed) > 0 && timing.Due(d.delayed[0].at, now) {
		due = append(due, d.delayed[0].id)
		d.delayed = d.delayed[1:]
	}
	d.quarantineAt = time.Time{}
	if len(d.delayed) > 0 {
		d.quarantineAt = d.delayed[0].at
	}
	return due
}

// markCrashed returns the state in which another member is evicted.
func markCrashed(p Perspective, id member.ID) *State {
	if !isPeer(p, id) {
		return p.State
	}
	next, _ := markDown(markTerminated(p, id), id)
	return next
}

// markTerminated returns the state in which this node says that a member is gone for good.
func markTerminated(p Perspective, id member.ID) *State {
	return p.withTable(p.Table.Set(p.Self, id, Terminated))
}

func isPeer(p Perspective, id member.ID) bool { return id != p.Self && p.Has(id) }
