package region

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A departure says whether this node gives up its shards, and keeps its authority informed of that. A
// drain is an operator's request, and can be ended. A leave is final, and takes precedence.
//
// The invariant is that a node which is drained or leaving accepts no shard.
type departure struct {
	drain drainState

	isLeaving    bool
	leavingSince time.Time
	patientUntil time.Time // a leave waits for unreachable successors until then; zero for ever

	remindAt time.Time     // when the authority is next reminded
	idleGap  time.Duration // between the reminders of a drained node that hosts nothing
}

type drainState uint8

const (
	serving  drainState = iota
	drained             // it keeps routing, but hands off its shards
	resuming            // the drain has ended, and the authority has not confirmed that it knows
)

// refusesShards reports whether this node is drained or leaving.
func (d *departure) refusesShards() bool { return d.isLeaving || d.drain == drained }

func (d *departure) leave(now time.Time) {
	if !d.isLeaving {
		d.isLeaving, d.leavingSince = true, now
	}
}

// limitPatience sets how long a leave waits for unreachable successors.
func (d *departure) limitPatience(until time.Time) { d.patientUntil = until }

// setDrained begins or ends a drain, and reports whether that is a change.
func (d *departure) setDrained(now time.Time, on bool) (hasChanged bool) {
	if on == (d.drain == drained) {
		return false
	}
	d.drain = resuming
	if on {
		d.drain = drained
	}
	d.remindAt, d.idleGap = now, 0
	return true
}

// confirmed takes the authority's Registered or Mismatch. The first one of a term answers a report,
// which may be older than the end of a drain. Only a later one confirms that end.
func (d *departure) confirmed(now time.Time, isFirst bool, n *node) {
	if d.drain == resuming && !isFirst {
		d.drain = serving
	}
	if d.drain == drained {
		d.remind(now, n) // a ring does not learn it from the report
	}
}

// remind tells the authority that this node gives up its shards, or that it takes shards again. A
// drained node does that even if it hosts nothing, because the authority would otherwise stop shards
// elsewhere in order to move them here. Such a drain can last for days, so its reminders become rare.
func (d *departure) remind(now time.Time, n *node) {
	isServing := !d.isLeaving && d.drain == serving
	if isServing || !n.registration.isRegistered() || now.Before(d.remindAt) {
		return
	}
	gap := n.set.Retry
	if d.drain == drained && !d.isLeaving && n.hosted == 0 {
		gap = max(gap, timing.Double(d.idleGap, protocol.MaxDrainCheck))
		d.idleGap = gap
	}
	d.remindAt = now.Add(gap)
	if d.refusesShards() {
		n.sendToAuthority(protocol.GracefulShutdown{})
	} else {
		n.sendToAuthority(protocol.Resumed{})
	}
}

// needsTick reports whether a leave, a drain or a resumption is in progress.
func (d *departure) needsTick(hosted int) bool {
	return d.isLeaving || d.drain == drained && hosted > 0 || d.drain == resuming
}

// isLastHost reports whether this node is leaving, and no other member can take its shards now or
// soon. It then stops them by itself.
func (d *departure) isLastHost(now time.Time, n *node) bool {
	view := n.members.view
	switch {
	case !d.isLeaving:
		return false
	case view == nil, n.registration.isMismatched, d.isUnserved(now, n):
		return true
	}
	isPatient := d.patientUntil.IsZero() || now.Before(d.patientUntil)
	return !slices.ContainsFunc(view.Members, func(m member.Member) bool {
		isStaying := m.Status == member.Joining || m.Status == member.WeaklyUp || m.Status == member.Up
		mayHost := m.ID != n.self && m.DataCenter == view.DataCenter && m.HasRole(n.set.Role)
		return isStaying && mayHost && (isPatient || view.Reachable(m.ID))
	})
}

// isUnserved reports whether no authority will place this node's shards. A node that is about to join
// the type gets two retry intervals of the leave to do so.
func (d *departure) isUnserved(now time.Time, n *node) bool {
	since := n.registration.unservedSince
	return !since.IsZero() && !now.Before(timing.Later(since, d.leavingSince).Add(2*n.set.Retry))
}
