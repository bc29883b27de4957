package gossip

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// A crash is no status of its own: a member that is Down, and Terminated in the
// eyes of a member, has crashed for certain. That travels with the state, and
// everybody has seen it when the leader removes the member.

// hurryTo is to how many members a node that hurries sends what it has changed
// itself. In larger clusters those pass it on, to passOnTo each: if they sent
// it to as many, a change by one would become a flood.
const (
	hurryTo  = 32
	passOnTo = 2
)

// crashed downs an incarnation whose process is gone for certain. Nobody needs
// to tell it.
func (m *Machine) crashed(id member.ID) {
	if m.phase != joined || id == m.cfg.Self || !m.state.Has(id) {
		return
	}
	next := m.state.withTable(m.state.Table.Set(m.cfg.Self, id, Terminated))
	if !m.perspective().down(id) {
		next = next.MarkDown(id)
	}
	if next != m.state {
		m.change(next)
	}
}

// crashed lists, in order, the members that are confirmed to have crashed.
func (p Perspective) crashed() []member.ID {
	return slices.DeleteFunc(p.Table.terminated(), func(id member.ID) bool { return !p.down(id) })
}

// Trust notes that the process of a member has shown itself, after its link broke or
// when this node vouched for it. News of its crash that comes now is late: a
// majority may have confirmed it before, and the one that counted may not have
// been heard since. It holds until a link to it breaks.
func (m *Machine) Trust(id member.ID) {
	if m.state.Has(id) {
		m.trusted = m.trusted.with(id)
	}
}

// recordEviction makes a member's removal count as a crash in this node's views. Gossip can overtake the
// news of an eviction, so a node may have disputed the crash, and the member may be removed already.
func (m *Machine) recordEviction(id member.ID) {
	m.trusted = m.trusted.without(id)
	if slices.Contains(m.evicted, id) {
		return
	}
	m.evicted = append(m.evicted[max(0, len(m.evicted)-departuresKept+1):], id)
	if m.phase == joined && m.perspective().down(id) { // a dispute may have ended the hurry
		m.sendStateToUnseen(hurryTo)
		m.promptLeader(m.summary())
	}
	i := slices.IndexFunc(m.departed, func(d member.Departure) bool { return d.ID == id })
	if i < 0 {
		return
	}
	m.departed[i].End = m.knownEnd(id, m.departed[i].End)
	view := *m.view
	view.Departed = sortedDepartures(m.departed)
	view.AllEnded = m.allEnded(view.Departed)
	m.view, m.out.View = &view, &view
}

// knownEnd corrects the gossiped end of a member that was evicted.
func (m *Machine) knownEnd(id member.ID, gossiped member.End) member.End {
	if gossiped < member.Exited && slices.Contains(m.evicted, id) {
		return member.Crashed
	}
	return gossiped
}

// disputed gives s itself, unless it holds somebody for crashed whom this node
// trusts. Down it stays, but as one that may not know that yet; all who have seen that
// the crash is disputed agree on it before the leader removes the member.
func (m *Machine) disputed(s *State) *State {
	if len(m.trusted) == 0 || m.undisputed.holds(s, m.trusted) {
		return s
	}
	table := s.Table
	for _, id := range (Perspective{State: s}).crashed() {
		if m.trusted.has(id) {
			table = table.Set(m.cfg.Self, id, Disputed)
		}
	}
	next := s.withTable(table)
	if next == s {
		m.undisputed = undisputed{s, m.trusted}
	}
	return next
}

// undisputed is a state that held nobody for crashed whom this node trusted.
type undisputed struct {
	state   *State
	trusted ids
}

// holds tells whether s holds nobody for crashed whom this node trusts, for the same
// reasons.
func (u undisputed) holds(s *State, trusted ids) bool {
	return u.state != nil && shared(u.trusted, trusted) && shared(u.state.Members, s.Members) && shared(u.state.Table.rows, s.Table.rows)
}

// hurry speeds up what removes a crashed member, from the news of its end to the
// news of its removal: a new version goes around at once instead of to one in
// each round, and the leader acts as soon as all have seen it.
func (m *Machine) hurry(before *State) {
	if m.phase != joined || m.state == before {
		return
	}
	s := m.summary()
	if !m.isUrgent(m.told) && !m.isUrgent(s) { // told is still of the state before
		return
	}
	switch {
	case m.changedSince(before):
		m.sendStateToUnseen(hurryTo)
	case len(m.state.Members) > hurryTo && m.state.Version.Compare(before.Version) != Same:
		m.sendStateToUnseen(passOnTo)
	}
	m.promptLeader(s)
}

// isUrgent reports whether a Down member has crashed or was evicted.
func (m *Machine) isUrgent(s Summary) bool {
	return len(s.crashed) > 0 || slices.ContainsFunc(m.evicted, s.down)
}

// promptLeader has the leader act at once, if all members have seen the state.
func (m *Machine) promptLeader(s Summary) {
	switch {
	case len(s.blocking) > 0:
	case s.leader != m.cfg.Self:
		if m.perspective().validTarget(s.leader) {
			m.sendState(s.leader) // it may not know yet that all have seen it
		}
	default: // in a Step of its own, so that subscribers hear of the crash before the removal
		m.timers.set(leaderTimer, m.now)
	}
}

// changedSince tells whether this node has made a version of its own since a state.
func (m *Machine) changedSince(before *State) bool {
	return m.state.Version.count(m.cfg.Self) > before.Version.count(m.cfg.Self)
}

// sendStateToUnseen sends the state to so many members that have not seen it.
func (m *Machine) sendStateToUnseen(most int) {
	p := m.perspective()
	targets := p.Targets(true, true, nil, 0)
	m.cfg.Rand.Shuffle(len(targets), func(i, j int) { targets[i], targets[j] = targets[j], targets[i] })
	for _, to := range targets[:min(most, len(targets))] {
		if !p.SeenBy(to) {
			m.sendState(to)
		}
	}
}

// Quiet tells whether this node gives no verdicts on others at present, because
// it was not running for a while itself.
func (m *Machine) Quiet(now time.Time) bool { return now.Before(m.beats.quiet) }
