package coordinator

import (
	"slices"
	"strconv"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// regions tracks the region of each member during one term. It claims each one, records its report,
// and decides which ones may get a shard.
//
// The invariant is that only a region's first report of a term counts for its role and its shards. A
// later one may be a delayed copy, and this coordinator has caused all changes since then.
type regions struct {
	set     *Settings
	members *members
	byID    map[member.ID]*region

	// isRecovered says that every possible host has reported, or has certainly stopped. No host then
	// obeys an older term, so a shard that none has reported has no owner.
	isRecovered bool

	// Recovery waits only for the suspects, so that a process that crashes in a loop cannot prolong it.
	//
	// A member becomes Up only after this node has seen it, and a later coordinator needs this node's
	// report. So only the members that were known when the term began, the elders, can lead unnoticed.
	// Any other member has shards only if an elder could still give it some after it had joined.
	elders   member.Set
	suspects member.Set
	// elderMayLead is as of the last view, because the next one may skip the versions in which it did.
	elderMayLead bool
}

func newRegions(set *Settings, m *members) regions {
	elders := m.removed.Known(m.view)
	return regions{set: set, members: m, byID: map[member.ID]*region{}, elders: elders, suspects: slices.Clone(elders)}
}

// A region is the state of one member.
type region struct {
	registration registration
	isLeaving    bool // it is leaving or drained, so it hands off its shards and takes none
	isJoining    bool // it has not seen itself Up yet, so it takes no shards
	hasEnded     bool // it has reported, and has then ended its part while leaving

	claimAt  time.Time // when it is next asked for a report
	claimGap time.Duration
}

type registration uint8

const (
	awaited         registration = iota // it has not answered the claim
	notJoined                           // it has answered that it has not joined the type
	host                                // it can host shards
	proxy                               // it only routes
	mismatchedHost                      // it has other settings, so it must hand off its shards
	mismatchedProxy                     // it has other settings, and only routes
)

func (r *region) hasReported() bool { return r.registration != awaited && r.registration != notJoined }

// awaitsOffer reports whether the region's member is Up, and has yet to report that it knows so.
func (r *region) awaitsOffer(m member.Member) bool { return r.isJoining && m.Status == member.Up }

// isAbsent reports whether the region takes no part in the type, so that it sends no messages.
func (r *region) isAbsent() bool { return r.registration == notJoined || r.hasEnded }

func (r *region) isProxy() bool { return r.registration == proxy || r.registration == mismatchedProxy }

func (r *region) isMismatched() bool {
	return r.registration == mismatchedHost || r.registration == mismatchedProxy
}

// mustGiveUpShards reports whether the region may keep none of its shards.
func (r *region) mustGiveUpShards() bool { return r.isLeaving || r.isMismatched() }

// seeMembers adds the new members of this data center, and notes which ones are leaving.
func (rs *regions) seeMembers(now time.Time) {
	view := rs.members.view
	for _, m := range view.Members {
		if m.DataCenter != view.DataCenter || !rs.members.lives(m.ID) {
			continue
		}
		r := rs.byID[m.ID]
		if r == nil {
			r = &region{claimAt: now, claimGap: rs.set.tickInterval()}
			rs.byID[m.ID] = r
			if rs.elderMayLead {
				rs.suspects.Add(m.ID)
			}
			if rs.members.retired.Has(m.ID) {
				r.registration = notJoined
			}
		}
		r.isLeaving = r.isLeaving || m.Status == member.Leaving || m.Status == member.Exiting
	}
	rs.elderMayLead = !rs.isRecovered && slices.ContainsFunc(rs.elders, func(id member.ID) bool {
		return rs.members.lives(id) && rs.isUnreported(rs.members.get(id))
	})
}

// remove forgets a member that has certainly stopped, and returns its region, or nil.
func (rs *regions) remove(id member.ID) *region {
	r := rs.byID[id]
	delete(rs.byID, id)
	return r
}

// claim asks the regions that have not answered for their reports, at growing intervals. It also asks
// the empty drained ones and the promoted ones, in case the news of their resumption or promotion was lost.
func (rs *regions) claim(now time.Time, state *State, out *outbox) {
	for _, m := range rs.members.view.Members {
		r := rs.byID[m.ID]
		if r == nil || r.isAbsent() || !rs.members.lives(m.ID) || now.Before(r.claimAt) {
			continue
		}
		longestGap := rs.set.Retry
		if r.hasReported() && !r.awaitsOffer(m) {
			isDrained := r.isLeaving && m.Status == member.Up && len(state.Shards(m.ID)) == 0
			if !isDrained {
				continue
			}
			longestGap = protocol.MaxDrainCheck
		}
		r.claimAt = now.Add(r.claimGap)
		r.claimGap = timing.Double(r.claimGap, longestGap)
		out.send(m.ID, protocol.Claim{Header: out.header()})
	}
}

// register takes a report of the current term, and reports whether it is the region's first.
func (rs *regions) register(now time.Time, id member.ID, report protocol.Report, out *outbox) (isFirst bool) {
	r := rs.byID[id]
	r.hasEnded = false
	rs.setLeaving(now, id, report.Leaving)
	if r.hasReported() {
		r.isJoining = r.isJoining && report.Joining
		return false
	}
	r.isJoining = report.Joining
	switch agrees := report.Agree == rs.set.Agree; {
	case agrees && report.Proxy:
		r.registration = proxy
	case agrees:
		r.registration = host
	case report.Proxy:
		r.registration = mismatchedProxy
	default:
		r.registration = mismatchedHost
	}
	if r.isMismatched() {
		out.emit(Disagrees{Region: id, Theirs: report.Agree, Ours: rs.set.Agree})
	}
	return true
}

// confirm answers a report or a resumption, with Registered or Mismatch.
func (rs *regions) confirm(id member.ID, out *outbox) {
	if rs.byID[id].isMismatched() {
		out.send(id, protocol.Mismatch{Header: out.header(), Agree: rs.set.Agree})
		return
	}
	out.send(id, protocol.Registered{Header: out.header()})
}

// setLeaving records what a region has last said about its drain. A leaving member cannot resume.
func (rs *regions) setLeaving(now time.Time, id member.ID, isLeaving bool) {
	r := rs.byID[id]
	if isLeaving && !r.isLeaving {
		r.claimAt, r.claimGap = now.Add(rs.set.Retry), rs.set.Retry
	}
	r.isLeaving = isLeaving || member.Leaves(rs.members.view, id)
}

// markAbsent takes a node's answer that it has no part in the type, and reports whether it counts.
// After a report, only a leaving region can give that answer, so any other is an outdated one.
func (rs *regions) markAbsent(id member.ID) (counts bool) {
	r := rs.byID[id]
	switch {
	case r == nil, r.hasReported() && !r.isLeaving:
		return false
	case r.hasReported():
		r.hasEnded = true
	default:
		r.registration = notJoined
	}
	return true
}

// markPresent records that a node has joined the type, whatever it said before. It may not know of
// this term, so it is claimed again.
func (rs *regions) markPresent(id member.ID) {
	r := rs.byID[id]
	if r == nil || !member.Stays(rs.members.view, id) {
		return
	}
	r.hasEnded = false
	if r.registration == notJoined {
		r.registration = awaited
	}
}

// accepts reports whether a region's message counts. A region must report first. A mismatched region
// has other shards than this coordinator, so it may only take part in handoffs.
func (rs *regions) accepts(from member.ID, msg protocol.RegionMessage) bool {
	r := rs.byID[from]
	switch msg.(type) {
	case protocol.Refused:
		return true
	case protocol.Report:
		return r != nil // another data center has its own coordinator
	case protocol.BeginHandOffAck, protocol.ShardsStopped:
		return rs.hasReported(from)
	default:
		return rs.hasReported(from) && !r.isMismatched()
	}
}

// completeRecovery ends the recovery if it can, and reports whether it has just done so. A member that
// joins later hosts only what this term gives it.
func (rs *regions) completeRecovery(now time.Time) bool {
	if rs.isRecovered || rs.members.anyMayRun(now, rs.isUnreported) {
		return false
	}
	rs.isRecovered = true
	return true
}

// isUnreported reports whether a member may host shards that this term does not know of.
func (rs *regions) isUnreported(m member.Member) bool {
	r := rs.byID[m.ID]
	hasAnswered := r != nil && r.registration != awaited
	return rs.suspects.Has(m.ID) && rs.members.mayHost(m, rs.set.Role) && !hasAnswered
}

func (rs *regions) hasReported(id member.ID) bool {
	r := rs.byID[id]
	return r != nil && r.hasReported()
}

func (rs *regions) isLeaving(id member.ID) bool {
	r := rs.byID[id]
	return r != nil && r.isLeaving
}

// reported returns the live regions that have reported, in order.
func (rs *regions) reported() []member.ID {
	return member.SelectIDs(rs.members.view.Members, func(m member.Member) bool {
		return rs.hasReported(m.ID) && rs.members.lives(m.ID)
	})
}

// senders returns the regions that may send messages to a shard, in order.
func (rs *regions) senders() []member.ID {
	return member.SelectIDs(rs.members.view.Members, func(m member.Member) bool {
		r := rs.byID[m.ID]
		return r != nil && !r.isAbsent() && rs.members.lives(m.ID)
	})
}

// candidates returns the regions that may get a shard, with the shards that they have.
func (rs *regions) candidates(state *State) []placement.Region {
	return slices.DeleteFunc(state.Regions(), func(r placement.Region) bool { return !rs.isFit(r.ID) })
}

// fit returns the nodes that may get a shard, in order.
func (rs *regions) fit() []member.ID {
	return member.SelectIDs(rs.members.view.Members, func(m member.Member) bool { return rs.isFit(m.ID) })
}

func (rs *regions) anyFit() bool {
	return slices.ContainsFunc(rs.members.view.Members, func(m member.Member) bool { return rs.isFit(m.ID) })
}

// isFit reports whether a node may get a shard.
func (rs *regions) isFit(id member.ID) bool { return rs.whyUnfit(id) == "" }

// whyUnfit returns the reason for which a node may get no shard, or "" if it may.
func (rs *regions) whyUnfit(id member.ID) string {
	m, isMember := rs.members.view.Member(id)
	r := rs.byID[id]
	switch {
	case !isMember:
		return "is no member"
	case !m.HasRole(rs.set.Role):
		return "lacks the role " + strconv.Quote(rs.set.Role)
	case r != nil && r.isAbsent() && !r.isLeaving:
		return "has not joined the type"
	case m.Status != member.Up:
		return "is " + m.Status.String()
	case !rs.members.view.Reachable(id):
		return "cannot be reached"
	case r == nil, r.registration == awaited:
		return "has not registered yet"
	case r.isAbsent():
		return "has not joined the type"
	case r.isJoining:
		return "has not seen itself Up yet"
	case r.isProxy():
		return "only routes"
	case r.isLeaving:
		return "is giving away its shards"
	case r.isMismatched():
		return "declares the type differently"
	}
	return ""
}

// anyMustGiveUp reports whether a region has shards that it may not keep.
func (rs *regions) anyMustGiveUp(state *State) bool {
	for id, r := range rs.byID { // any order: the result does not depend on it
		if r.mustGiveUpShards() && len(state.Shards(id)) > 0 {
			return true
		}
	}
	return false
}

// needsTick reports whether a later tick may have to claim a region, or to hand off its shards.
func (rs *regions) needsTick(state *State) bool {
	for id, r := range rs.byID { // any order: the result does not depend on it
		isAsked := r.registration == awaited && rs.members.lives(id) || r.awaitsOffer(rs.members.get(id))
		if r.isLeaving || isAsked {
			return true
		}
	}
	return !rs.isRecovered || rs.anyMustGiveUp(state)
}
