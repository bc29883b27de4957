package coordinator

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// An admission keeps a node that joins a type from gaining authority by age before it knows what
// younger members have done without it. It asks each of them for its declaration, and waits for
// the region to learn the highest term. The youngest member has nobody to ask.
type admission struct {
	agree string
	retry time.Duration

	begun      bool        // this node is a member
	unanswered []member.ID // they are still members
	opposed    bool        // an accepted host has another declaration
	complete   bool

	due time.Time
	gap time.Duration
}

type verdict uint8

const (
	undecided verdict = iota
	admitted
	opposed
)

// see begins the admission with the first view that has this node.
func (a *admission) see(v *member.View, role string) {
	a.unanswered = slices.DeleteFunc(a.unanswered, func(id member.ID) bool { return member.Absent(v, id) })
	self, isMember := v.SelfMember()
	if a.begun || !isMember {
		return
	}
	a.unanswered = member.SelectIDs(v.Members, func(m member.Member) bool {
		// Of two members that are not Up yet, either may become the younger.
		mayBeYounger := m.ID != self.ID && m.DataCenter == v.DataCenter && m.UpNumber >= self.UpNumber
		return mayBeYounger && self.HasRole(role) && m.HasRole(role)
	})
	a.begun, a.gap = true, a.retry/8
	a.complete = len(a.unanswered) == 0
}

func (a *admission) hear(from member.ID, msg protocol.Message) {
	m, isAcceptance := msg.(protocol.Acceptance)
	answers := msg == nil || isAcceptance && !m.Query
	i := slices.Index(a.unanswered, from)
	if !answers || i < 0 {
		return
	}
	a.unanswered = slices.Delete(a.unanswered, i, i+1)
	a.opposed = a.opposed || m.Accepted && m.Agree != a.agree
}

// conclude completes the admission if it can. It returns a verdict once.
func (a *admission) conclude(arrived bool) verdict {
	if a.complete || !a.begun || len(a.unanswered) > 0 || !arrived {
		return undecided
	}
	a.complete = true
	if a.opposed {
		return opposed
	}
	return admitted
}

// ask returns the queries that are due.
func (a *admission) ask(now time.Time) []protocol.Packet {
	if len(a.unanswered) == 0 || now.Before(a.due) {
		return nil
	}
	a.due = now.Add(a.gap)
	a.gap = timing.Double(a.gap, a.retry)
	queries := make([]protocol.Packet, len(a.unanswered))
	for i, id := range a.unanswered {
		queries[i] = protocol.Packet{To: id, Msg: protocol.Acceptance{Query: true}}
	}
	return queries
}

func (a *admission) wake() time.Time {
	if len(a.unanswered) == 0 {
		return time.Time{}
	}
	return a.due
}
