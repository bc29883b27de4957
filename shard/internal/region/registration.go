package region

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A registration is the region's relation to its authority. The region obeys the authority whose claim
// it has accepted, and expects the one that its own view names. They differ while a coordinator is being
// replaced. Terms make that safe, whatever the views say.
//
// The invariant is that the region obeys one authority in a term, and no command that was overtaken.
type registration struct {
	self member.ID
	set  *Settings

	arrival arrival
	minTerm uint64 // terms below this one are over

	term        uint64    // the highest that was accepted
	obeyed      member.ID // the authority of that term
	seq         uint64    // of the latest command that was obeyed
	isConfirmed bool      // the obeyed authority has confirmed a report of this term

	isMismatched  bool // the obeyed authority has other settings
	wasMismatched bool // some authority has had other settings

	expected member.ID // zero if no member can be the authority
	// unservedSince is since when no authority would place this node's shards. Either the expected
	// coordinator has not joined the type, or this node's ring has no other host. It is zero otherwise.
	unservedSince time.Time

	reportAt  time.Time // when the report is sent again, unless the region is registered
	reportGap time.Duration
}

// isRegistered reports whether the expected authority has this region's report.
func (r *registration) isRegistered() bool {
	return r.isConfirmed && !r.expected.IsZero() && r.obeyed == r.expected
}

// mustRegister reports whether there is an expected authority that lacks this region's report.
func (r *registration) mustRegister() bool { return !r.expected.IsZero() && !r.isRegistered() }

// see takes a new view.
func (r *registration) see(now time.Time, view *member.View) {
	r.arrival.see(now, view, r.set)
	expected, _ := view.Oldest(r.set.Role, member.Up)
	if r.set.InRing {
		expected, _ = view.SelfMember()
	}
	if expected.ID == r.expected {
		return
	}
	r.expected, r.unservedSince = expected.ID, time.Time{}
	if r.mustRegister() {
		r.reportSoon(now)
	}
}

// A verdict says what the region does with a command.
type verdict uint8

const (
	ignore      verdict = iota
	obey                // the command is of the current term
	obeyNewTerm         // it is a claim that begins a new term
)

// judge decides whether a command counts. It refuses an authority whose term is over.
func (r *registration) judge(now time.Time, from member.ID, command protocol.Command, out *outbox) verdict {
	if !r.arrival.isComplete() {
		return ignore // the authority repeats it
	}
	h := command.Head()
	_, isClaim := command.(protocol.Claim)
	isCurrent := h.Term == r.term && from == r.obeyed
	isHigher := h.Term > r.term && h.Term >= r.minTerm
	switch {
	case isCurrent && h.Seq > r.seq:
		r.seq = h.Seq
		return obey
	case isHigher && isClaim:
		r.accept(now, from, h, out)
		return obeyNewTerm
	case !isCurrent && !isHigher:
		out.send(from, r.refusal())
	}
	return ignore
}

func (r *registration) accept(now time.Time, from member.ID, h protocol.Header, out *outbox) {
	r.term, r.obeyed, r.seq = h.Term, from, h.Seq
	r.isConfirmed, r.isMismatched = false, false
	r.reportSoon(now)
	if from != r.self {
		out.send(r.self, r.refusal()) // this node's own coordinator may still be leading
	}
}

func (r *registration) refusal() protocol.Refused {
	if r.term < r.minTerm {
		return protocol.Refused{Highest: r.minTerm}
	}
	return protocol.Refused{Highest: r.term, Coordinator: r.obeyed}
}

// confirm takes Registered or Mismatch, and reports whether it is the first of this term.
func (r *registration) confirm(isMismatch bool) (isFirst bool) {
	isFirst = !r.isConfirmed
	r.isConfirmed, r.isMismatched = true, isMismatch
	r.wasMismatched = r.wasMismatched || isMismatch
	return isFirst
}

// raiseMinTerm records that the terms below this one are over.
func (r *registration) raiseMinTerm(term uint64) { r.minTerm = max(r.minTerm, term) }

// demandTerm raises the minimum term. If the obeyed authority is below it, that is told to take a higher one.
func (r *registration) demandTerm(term uint64, out *outbox) {
	r.raiseMinTerm(term)
	if r.term < r.minTerm {
		out.send(r.obeyed, r.refusal())
	}
}

// reportSoon makes a report due now, and restarts the growing intervals between reports.
func (r *registration) reportSoon(now time.Time) { r.reportAt, r.reportGap = now, r.set.tickInterval() }

// isReportDue reports whether the region must send its report to the expected authority now.
func (r *registration) isReportDue(now time.Time) bool {
	return r.mustRegister() && r.arrival.isComplete() && !now.Before(r.reportAt)
}

// reported schedules the next report. A repetition is a report that no Claim has asked for, and
// doubles the interval.
func (r *registration) reported(now time.Time, isRepetition bool) {
	r.reportAt = now.Add(r.reportGap)
	if isRepetition {
		r.reportGap = timing.Double(max(r.reportGap, r.set.tickInterval()), r.set.Retry)
	}
}

// noteAbsent records that a node has not joined the type.
func (r *registration) noteAbsent(now time.Time, id member.ID) {
	if id == r.expected {
		r.setUnserved(now, true)
	}
}

// notePresent records that a node has joined the type, because it has sent a control message.
func (r *registration) notePresent(id member.ID) {
	if id == r.expected && !r.set.InRing {
		r.unservedSince = time.Time{}
	}
}

func (r *registration) setUnserved(now time.Time, isUnserved bool) {
	switch {
	case !isUnserved:
		r.unservedSince = time.Time{}
	case r.unservedSince.IsZero():
		r.unservedSince = now
	}
}

// An arrival is the time after a node has joined the type, in which its region obeys no coordinator.
//
// Before it joined, the node may have told a new coordinator that it lacks the type. That coordinator
// then counts on the node to obey no older term. So the region first asks every member that may have
// been such a coordinator for its highest term. All of those are in its view, because a member comes Up
// only after every node has seen it join.
type arrival struct {
	hasBegun   bool        // this node is a member
	unanswered []member.ID // they are still members
	askAt      time.Time
	askGap     time.Duration
}

func (a *arrival) isComplete() bool { return a.hasBegun && len(a.unanswered) == 0 }

// see begins the arrival with the first view that has this node, and later stops waiting for removed
// members. A proxy hosts nothing and a ring has no coordinator, so neither asks any member.
func (a *arrival) see(now time.Time, view *member.View, set *Settings) {
	if a.hasBegun {
		a.unanswered = slices.DeleteFunc(a.unanswered, func(id member.ID) bool { return member.Absent(view, id) })
		return
	}
	self, isMember := view.SelfMember()
	if !isMember {
		return
	}
	*a = arrival{hasBegun: true, askAt: now, askGap: set.tickInterval()}
	if !self.HasRole(set.Role) || set.InRing {
		return
	}
	// A member that is still joining in this view may be Up in its own.
	a.unanswered = member.SelectIDs(view.Members, func(m member.Member) bool {
		return m.ID != self.ID && m.DataCenter == view.DataCenter && m.HasRole(set.Role)
	})
}

// ask repeats the question to the members that have not answered, at growing intervals.
func (a *arrival) ask(now time.Time, m *members, retry time.Duration, out *outbox) {
	if len(a.unanswered) == 0 || now.Before(a.askAt) {
		return
	}
	a.askAt = now.Add(a.askGap)
	a.askGap = timing.Double(a.askGap, retry)
	for _, id := range a.unanswered {
		if m.lives(id) {
			out.send(id, protocol.GetHighestTerm{})
		}
	}
}

// answered takes a member's answer, and reports whether it has completed the arrival.
func (a *arrival) answered(id member.ID) (hasCompleted bool) {
	wasWaiting := len(a.unanswered) > 0
	a.unanswered = slices.DeleteFunc(a.unanswered, func(other member.ID) bool { return other == id })
	return wasWaiting && a.isComplete()
}
