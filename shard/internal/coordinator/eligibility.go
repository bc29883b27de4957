package coordinator

import (
	"maps"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// Eligibility keeps a node that was refused for its declaration of a type from gaining authority
// over that type by age. Such a node is ineligible while any accepted host with another declaration
// remains. Eligibility shows it as WeaklyUp in the view that the placement cores get: it is still
// asked what it hosts, but it is never the oldest and takes no ring lease.
//
// Nodes may briefly disagree on who is eligible, as they may on the membership. Terms and locks
// keep that safe.
type Eligibility struct {
	self       member.ID
	ring       bool // a ring learns from its store that no host remains
	role       string
	retry      time.Duration
	view       *member.View
	known      map[member.ID]declaration // this node included
	ineligible []member.ID
	changed    bool // since the last Step
	pollAt     time.Time
	send       []protocol.Packet
}

type declaration struct {
	agree   string
	refused bool
	absent  bool // the node has not joined the type
}

// NewEligibility uses the Role, Agree and Retry of set. ring reports whether the type has a ring.
func NewEligibility(self member.ID, set Settings, ring bool) *Eligibility {
	return &Eligibility{
		self: self, ring: ring, role: set.Role, retry: set.withDefaults().Retry,
		known: map[member.ID]declaration{self: {agree: set.Agree}},
	}
}

// See takes a new view of the membership and returns the view for the placement cores.
func (e *Eligibility) See(v *member.View) *member.View {
	e.view, e.changed = v, true
	maps.DeleteFunc(e.known, func(id member.ID, _ declaration) bool { return member.Absent(v, id) && id != e.self })
	e.ineligible = e.findIneligible()
	if !e.anyRefused() {
		return v
	}
	self, _ := v.SelfMember()
	masked := *v
	masked.Members = slices.Clone(v.Members)
	for i, m := range masked.Members {
		switch d := e.known[m.ID]; {
		case m.Status != member.Up:
		case !e.ring && d.refused && d.agree != e.known[e.self].agree && !e.stays(self):
			masked.Members[i].Status = member.Leaving // a leave must not wait for it to take shards
		case slices.Contains(e.ineligible, m.ID):
			masked.Members[i].Status = member.WeaklyUp
		}
	}
	return &masked
}

// Hear takes any control message; nil means that the sender has not joined the type.
func (e *Eligibility) Hear(from member.ID, msg protocol.Message) {
	if from == e.self {
		return
	}
	switch m := msg.(type) {
	case nil:
		e.record(from, declaration{absent: true})
	case protocol.Declaration:
		e.record(from, declaration{agree: m.Agree, refused: m.Refused})
		if m.Query {
			e.declare(from, false)
		}
	default:
		if e.known[from].absent {
			delete(e.known, from)
			e.changed = true
		}
	}
}

// Refused records that an authority has refused this node.
func (e *Eligibility) Refused() { e.setRefused(true) }

// IsRefused reports whether this node is refused at present.
func (e *Eligibility) IsRefused() bool { return e.known[e.self].refused }

// Accepted records that an authority has accepted this node. An ineligible node cannot accept
// itself.
func (e *Eligibility) Accepted(by member.ID) {
	if by != e.self || !slices.Contains(e.ineligible, e.self) {
		e.setRefused(false)
	}
}

func (e *Eligibility) setRefused(refused bool) {
	own := e.known[e.self]
	if own.refused == refused {
		return
	}
	e.record(e.self, declaration{agree: own.agree, refused: refused})
	if !refused {
		e.poll(true)
	}
}

func (e *Eligibility) record(id member.ID, d declaration) {
	if old, ok := e.known[id]; !ok || old != d {
		e.known[id], e.changed = d, true
	}
}

// Step returns the packets to send. If eligibility has changed, it also returns the present view,
// which the caller must pass through See again.
func (e *Eligibility) Step(now time.Time) (send []protocol.Packet, again *member.View) {
	due := timing.Due(e.pollAt, now)
	if e.view != nil && (e.changed || due) {
		e.schedule(now, due)
		e.changed = false
		if !slices.Equal(e.ineligible, e.findIneligible()) {
			again = e.view
		}
	}
	send, e.send = e.send, nil
	return send, again
}

// schedule polls while any member is refused, and sooner after a change.
func (e *Eligibility) schedule(now time.Time, due bool) {
	switch soon := now.Add(e.retry / 32); {
	case !e.anyRefused():
		e.pollAt = time.Time{}
	case due || e.pollAt.IsZero():
		e.poll(e.known[e.self].refused)
		e.pollAt = now.Add(e.retry)
	case soon.Before(e.pollAt):
		e.pollAt = soon
	}
}

func (e *Eligibility) anyRefused() bool {
	return slices.ContainsFunc(e.view.Members, func(m member.Member) bool { return e.known[m.ID].refused })
}

// Wake returns when Step is due next; zero for never.
func (e *Eligibility) Wake() time.Time { return e.pollAt }

// poll queries all members, or those not known to be accepted.
func (e *Eligibility) poll(all bool) {
	for _, m := range e.view.Members {
		d, ok := e.known[m.ID]
		if m.ID != e.self && (e.stays(m) || m.Status == member.Leaving) && (all || !ok || d.refused || d.absent) {
			e.declare(m.ID, true)
		}
	}
}

func (e *Eligibility) declare(to member.ID, query bool) {
	own := e.known[e.self]
	e.send = append(e.send, protocol.Packet{To: to, Msg: protocol.Declaration{Agree: own.agree, Refused: own.refused, Query: query}})
}

func (e *Eligibility) findIneligible() []member.ID {
	return member.SelectIDs(e.view.Members, func(m member.Member) bool {
		d := e.known[m.ID]
		return d.refused && e.opposed(d.agree)
	})
}

// opposed reports whether an accepted host has, or may have, another declaration.
func (e *Eligibility) opposed(agree string) bool {
	return slices.ContainsFunc(e.view.Members, func(m member.Member) bool {
		d, ok := e.known[m.ID]
		return e.stays(m) && m.HasRole(e.role) && (!ok || !d.absent && !d.refused && d.agree != agree)
	})
}

func (e *Eligibility) stays(m member.Member) bool {
	return m.DataCenter == e.view.DataCenter && (m.Status == member.Joining || m.Status == member.WeaklyUp || m.Status == member.Up)
}
