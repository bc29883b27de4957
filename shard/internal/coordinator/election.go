package coordinator

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// An Election decides which members may coordinate a type, as far as this node knows. The placement
// cores take the oldest Up member with the role, so the Election shows them a view in which the
// members that must be skipped are WeaklyUp:
//
//   - members that have not joined the type;
//   - this node, until its [admission] is complete;
//   - members that were refused for their declaration: see [Eligibility].
//
// Nodes may briefly disagree on the result. Terms and locks keep that safe.
type Election struct {
	self  member.ID
	ring  bool
	role  string
	agree string

	eligible  *Eligibility
	presence  presence
	admission admission

	view     *member.View // as given to See
	base     *member.View // view after Eligibility
	elected  member.ID    // zero if no Up member has the type
	skipped  []member.ID  // absent members older than elected, and this node before its admission
	changed  bool         // skipped may be out of date
	accepted bool         // an authority has accepted this node's declaration
	obeyed   member.ID    // the other node with which this node's region is registered, or zero
	answers  []protocol.Packet
}

// Standing is what this node's region knows of its authority.
type Standing struct {
	Arrived     bool // it has learned the highest term from the other members
	Registered  bool
	Disagrees   bool
	Coordinator member.ID
}

// NewElection uses the Role, Agree and Retry of set. ring reports whether the type has a ring.
func NewElection(self member.ID, set Settings, ring bool) *Election {
	return &Election{
		self: self, ring: ring, role: set.Role, agree: set.Agree,
		eligible:  NewEligibility(self, set, ring),
		presence:  presence{states: map[member.ID]presenceState{}},
		admission: admission{agree: set.Agree, retry: set.withDefaults().Retry},
	}
}

// See takes a new view of the membership and returns the view for the placement cores.
func (e *Election) See(v *member.View) *member.View {
	e.view, e.base = v, e.eligible.See(v)
	e.presence.see(v)
	e.admission.see(v, e.role)
	e.skipped = e.elect()
	if len(e.skipped) == 0 {
		return e.base
	}
	masked := *e.base
	masked.Members = slices.Clone(masked.Members)
	for i, m := range masked.Members {
		if slices.Contains(e.skipped, m.ID) {
			masked.Members[i].Status = member.WeaklyUp
		}
	}
	return &masked
}

// Hear takes a control message of another node; nil means that it has not joined the type. Call
// Step before the cores get the message, so that they see its effect on the view first.
func (e *Election) Hear(from member.ID, msg protocol.Message) {
	e.eligible.Hear(from, msg)
	e.admission.hear(from, msg)
	// A ring has no coordinator that could go on working while the sender arrives.
	changed := e.presence.hear(from, msg, e.accepted && !e.ring)
	e.changed = e.changed || changed
	if answer := e.answerTo(msg); answer != nil {
		e.answers = append(e.answers, protocol.Packet{To: from, Msg: answer})
	}
}

// answerTo returns the election's answer to a message, or nil.
//
// A region that reports to this node may have skipped the real coordinator as absent. If that one takes
// the region for absent too, neither would ever send the other a message. So this node names the
// coordinator that it obeys. The refusal has no term, so that it cannot end one.
func (e *Election) answerTo(msg protocol.Message) protocol.Message {
	switch m := msg.(type) {
	case protocol.Acceptance:
		if m.Query {
			return protocol.Acceptance{Agree: e.agree, Accepted: e.accepted}
		}
	case protocol.Report:
		if !e.obeyed.IsZero() && e.obeyed != m.Coordinator {
			return protocol.Refused{Coordinator: e.obeyed}
		}
	}
	return nil
}

// Step returns the packets to send. If the result has changed, it also returns the present view,
// which the caller must pass through See before it calls Step again.
func (e *Election) Step(now time.Time, s Standing) (send []protocol.Packet, again *member.View) {
	switch {
	case s.Disagrees:
		e.eligible.Refused()
	case s.Registered:
		e.eligible.Accepted(s.Coordinator)
	}
	if verdict := e.admission.conclude(s.Arrived); verdict != undecided {
		e.changed = true
		if verdict == opposed {
			e.eligible.Refused()
		}
	}
	inGoodStanding := e.admission.complete && !e.eligible.IsRefused()
	e.accepted = inGoodStanding && (e.accepted || s.Registered)
	e.obeyed = member.ID{}
	if s.Registered && s.Coordinator != e.self {
		e.obeyed = s.Coordinator
	}

	send, again = e.eligible.Step(now)
	send = slices.Concat(send, e.answers, e.admission.ask(now))
	e.answers = nil
	if e.changed && again == nil && e.view != nil {
		skipped := e.elect()
		if !slices.Equal(skipped, e.skipped) {
			again = e.view
		}
	}
	e.changed = false
	return send, again
}

// Wake returns when Step is due next; zero for never.
func (e *Election) Wake() time.Time {
	return timing.Earliest(e.eligible.Wake(), e.admission.wake())
}

// Waits lists what the election waits for.
func (e *Election) Waits() []protocol.Waiting {
	if len(e.admission.unanswered) == 0 {
		return nil
	}
	return []protocol.Waiting{{Wait: member.Wait{
		What: protocol.WaitDecider,
		Why:  "this node has just joined the type, and asks the younger members how they declare it",
		On:   member.Blockers(e.admission.unanswered, "has not answered"),
	}}}
}

// elect updates the elected member, and returns those to skip.
func (e *Election) elect() []member.ID {
	elected, skipped := e.choose()
	if elected != e.elected {
		// Arriving members were skipped only to let the previous coordinator go on.
		e.presence.endArrivals()
		elected, skipped = e.choose()
	}
	e.elected = elected
	return skipped
}

// choose returns the oldest candidate that has the type, and the members to skip. If there is none,
// it skips no other member, so that the region keeps asking the oldest.
func (e *Election) choose() (elected member.ID, skipped []member.ID) {
	skipsAbsent := e.skipsAbsent()
	var older []member.ID
	for _, m := range e.candidates() {
		switch {
		case m.ID == e.self && !e.admission.complete:
			skipped = append(skipped, m.ID)
		case !elected.IsZero():
		case skipsAbsent && e.presence.lacks(m.ID):
			older = append(older, m.ID)
		default:
			elected = m.ID
		}
	}
	if elected.IsZero() {
		return elected, skipped
	}
	return elected, append(skipped, older...)
}

// skipsAbsent reports whether members without the type are skipped. A proxy of a ring has no use
// for that, and would not learn that they have joined.
func (e *Election) skipsAbsent() bool {
	self, _ := e.view.SelfMember()
	return !e.ring || self.HasRole(e.role)
}

// candidates returns the Up members with the role, oldest first.
func (e *Election) candidates() []member.Member {
	up := member.Select(e.base.Members, func(m member.Member) bool {
		return m.Status == member.Up && m.DataCenter == e.base.DataCenter && m.HasRole(e.role)
	})
	sorting.Func(up, member.Member.CompareAge)
	return up
}
