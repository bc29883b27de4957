package ring

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A modeCheck keeps a ring from running beside a coordinator of the same type. Neither would know of
// the other's shards, so both could host the same one.
//
// The oldest member that can host the type decides the mode. This node sends it a Report. A ring node
// answers with TableChanged, and a coordinator with a Claim. A node that becomes the oldest later, or
// joins the type later, also sends a Claim.
//
// The invariant is that this node asks for a lease only while the check is clear.
type modeCheck struct {
	role  string
	agree string
	retry time.Duration

	state       modeState
	oldest      member.ID // zero if that is this node, or if there is none
	previous    member.ID // the previous value of oldest
	giveUpAt    time.Time // without an answer by this time, the check becomes clear
	overruledBy member.ID // the node that uses a coordinator; set only while overruled
}

type modeState uint8

const (
	modeAsking    modeState = iota
	modeClear               // no node is known to use a coordinator
	modeOverruled           // this lasts until that node is gone or turns out to have a ring
)

// A modeChange is what the core must do after an input to the check.
type modeChange uint8

const (
	modeUnchanged modeChange = iota
	modeCleared              // the node may now join the ring
	modeRefused              // the node must give up its lease
)

// coordinatorDeclaration stands for the settings of a node with a coordinator, which it does not send.
const coordinatorDeclaration = "a coordinator, no ring"

// see finds the oldest member in a new view, and asks it if it is a different one.
func (m *modeCheck) see(now time.Time, view *member.View, out *outbox) modeChange {
	if member.StatusIn(view, out.self) == member.Removed {
		return modeUnchanged // this node has not joined the cluster yet
	}
	oldest, _ := view.Oldest(m.role, member.Up)
	if oldest.ID == out.self {
		oldest.ID = member.ID{}
	}
	change := modeUnchanged
	hasNeverAsked := m.giveUpAt.IsZero()
	switch {
	case m.state == modeOverruled && !member.Lives(view, m.overruledBy):
		m.state, m.overruledBy, m.giveUpAt = modeAsking, member.ID{}, now.Add(m.retry)
	case m.state != modeOverruled && oldest.ID.IsZero() && hasNeverAsked:
		change = m.clear()
	}
	if oldest.ID == m.oldest {
		return change
	}
	m.previous, m.oldest = m.oldest, oldest.ID
	if !m.oldest.IsZero() {
		m.giveUpAt = now.Add(m.retry)
		m.ask(out)
	}
	return change
}

// tick repeats the question, and goes on without an answer when its time is over.
func (m *modeCheck) tick(now time.Time, out *outbox) modeChange {
	if m.state != modeAsking {
		return modeUnchanged
	}
	if !now.Before(m.giveUpAt) {
		return m.clear()
	}
	if !m.oldest.IsZero() {
		m.ask(out)
	}
	return modeUnchanged
}

// ask sends a report that names its own sender as the authority, which only a ring node does.
func (m *modeCheck) ask(out *outbox) {
	out.send(m.oldest, protocol.Report{Coordinator: out.self, Agree: m.agree, Proxy: true})
}

// heardNoCoordinator records that a node has a ring, or has not joined the type.
func (m *modeCheck) heardNoCoordinator(from member.ID) modeChange {
	// An answer that the node lacks the type can already have made this node the oldest.
	wasAsked := from == m.oldest || m.oldest.IsZero() && from == m.previous
	isOverruledByAnother := m.state == modeOverruled && m.overruledBy != from
	if !wasAsked || isOverruledByAnother {
		return modeUnchanged
	}
	return m.clear()
}

// heardCoordinator records a command of another node. That node is right if it is the oldest.
func (m *modeCheck) heardCoordinator(from member.ID) modeChange {
	if from != m.oldest {
		return modeUnchanged
	}
	return m.overrule(from)
}

// answer replies to a node that takes this one for a coordinator, or that runs its own mode check.
func (m *modeCheck) answer(from member.ID, msg protocol.RegionMessage, out *outbox) modeChange {
	if _, ok := msg.(protocol.GetHighestTerm); ok {
		out.send(from, protocol.HighestTerm{})
	}
	report, ok := msg.(protocol.Report)
	if !ok {
		return modeUnchanged
	}
	if m.state != modeClear && len(report.Hosted) > 0 {
		return m.overrule(from) // it hosts shards under a coordinator
	}
	seq := out.header().Seq
	switch report.Coordinator {
	case from:
		out.send(from, protocol.TableChanged{})
	case out.self:
		out.send(from, protocol.Mismatch{Header: protocol.Header{Term: report.Term, Seq: seq}, Agree: m.agree})
	default: // a region takes a Mismatch only from an authority whose claim it has accepted
		out.send(from, protocol.Claim{Header: protocol.Header{Term: report.Term + 1, Seq: seq}})
	}
	return modeUnchanged
}

func (m *modeCheck) clear() modeChange {
	if m.state == modeClear {
		return modeUnchanged
	}
	m.state, m.overruledBy = modeClear, member.ID{}
	return modeCleared
}

func (m *modeCheck) overrule(by member.ID) modeChange {
	m.state, m.overruledBy = modeOverruled, by
	return modeRefused
}
