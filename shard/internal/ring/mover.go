package ring

import (
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/handoff"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// attemptBits is how many low bits of a handoff's identifier count the attempts of one tenure. The
// bits above them are the N of the tenure's epoch. An abandoned attempt takes at least AckTimeout, so
// neither part overflows in practice.
const attemptBits = 20

// A mover hands one shard off from this node to another. It decides when a handoff begins, sends its
// messages, and remembers the successor until the lock has been released.
//
// The invariant is that a handoff exists only for a shard that runs here under the current lock.
type mover struct {
	handoff     *handoff.Handoff // nil unless a handoff is in progress
	attempts    uint64           // the number of handoffs that have begun in this tenure
	successor   member.ID        // chosen by an operator or when the handoff began; zero before that
	isRequested bool             // an operator has asked for the handoff
	notBefore   time.Time        // after an abandoned handoff, the next one waits until this time

	changedAt time.Time // for Why
}

// beginTenure restarts the count of attempts.
func (m *mover) beginTenure() { m.attempts = 0 }

// latestAttempt identifies the latest handoff of a tenure. It is above those of all earlier tenures.
func (m *mover) latestAttempt(t protocol.Tenure) protocol.Attempt {
	return protocol.Attempt{Tenure: t, Next: protocol.Epoch{Term: t.Epoch.Term, N: t.Epoch.N<<attemptBits | m.attempts}}
}

// request records an operator's request. If to is zero, the assignment chooses the successor.
func (m *mover) request(to member.ID) { m.isRequested, m.successor = true, to }

// target returns the node that should have the shard next.
func (m *mover) target(assigned member.ID) member.ID {
	if !m.successor.IsZero() {
		return m.successor
	}
	return assigned
}

// isMisplaced reports whether a shard that runs here should move.
func (m *mover) isMisplaced(n *node, own *ownership, assigned member.ID) bool {
	to := m.target(assigned)
	// The previous owner may have read a newer table than this node has. Only a table that shows this
	// node's lock counts, or the two nodes could pass the shard back and forth.
	isTableCurrent := own.acquiredAt.Before(n.table.askedAt)
	belongsElsewhere := !to.IsZero() && to != n.self && (n.lease.isLeaving() || isTableCurrent)
	return m.isRequested || belongsElsewhere
}

// begin starts a handoff if the shard is misplaced and its successor can take it. The shard must be
// running here, without a handoff.
func (m *mover) begin(now time.Time, n *node, own *ownership, assigned member.ID) {
	to := m.target(assigned)
	if !m.isMisplaced(n, own, assigned) || now.Before(m.notBefore) || !n.canTake(to) {
		return
	}
	if !n.lease.isLeaving() && n.handoffs >= n.set.Moves {
		return
	}
	if n.awaitsAnnouncement(now) {
		n.store.readBy(now) // a later table will show the announcement
		return
	}
	m.attempts++
	move := protocol.Move{Tenure: own.tenure(), Host: n.self, Next: m.latestAttempt(own.tenure()).Next}
	timeouts := handoff.Timeouts{Retry: n.set.Retry, Ack: n.set.AckTimeout, Stop: n.set.HandOffTimeout}
	m.handoff = handoff.Begin(now, move, n.members.senders(), timeouts)
	m.successor, m.changedAt = to, now
	n.handoffs++
	n.out.emit(Moving{Home: m.handoff.Home(), To: to})
	m.announce(&n.out)
}

// announce tells the nodes that have not acknowledged to stop sending to this one.
func (m *mover) announce(out *outbox) {
	for _, id := range m.handoff.Unacknowledged() {
		if id == out.self {
			out.beginHandOff(m.handoff.Move())
		} else {
			out.send(id, protocol.BeginPeerHandOff{Moves: []protocol.Attempt{m.handoff.Attempt()}})
		}
	}
}

// acked takes a node's acknowledgement.
func (m *mover) acked(now time.Time, from member.ID, ack protocol.Ack, out *outbox) {
	if m.handoff == nil {
		return
	}
	mustStop := m.handoff.Ack(now, from, ack)
	if mustStop {
		m.stopHost(now, out)
	}
}

// skip stops waiting for a node that sends no more messages.
func (m *mover) skip(now time.Time, id member.ID, out *outbox) {
	if m.handoff == nil {
		return
	}
	mustStop := m.handoff.Skip(now, id)
	if mustStop {
		m.stopHost(now, out)
	}
}

// stopHost tells this node's region to stop the shard, now that no node sends to it.
func (m *mover) stopHost(now time.Time, out *outbox) {
	m.changedAt = now
	out.command(m.handoff.StopCommand(out.header()))
}

// tick repeats what the handoff waits for, and reports whether it has been abandoned. since is the
// start of the shard's current wait.
func (m *mover) tick(now, since time.Time, n *node) (isAbandoned bool) {
	h := m.handoff
	becameSlow := h.BecameSlow(now)
	if becameSlow {
		n.out.emit(HandoffSlow{Home: h.Home(), Since: since})
	}
	switch h.Tick(now) {
	case handoff.AnnounceAgain:
		m.announce(&n.out)
	case handoff.StopAgain:
		n.out.command(h.StopCommand(n.out.header()))
	case handoff.AcksTimedOut:
		return m.giveUpOnAcks(now, n)
	case handoff.Nothing:
	}
	return false
}

// giveUpOnAcks ends the wait for acknowledgements. A leaving node cannot keep the shard, so it goes on
// without them. Any other node abandons the handoff.
func (m *mover) giveUpOnAcks(now time.Time, n *node) (isAbandoned bool) {
	h := m.handoff
	silent := slices.Clone(h.Unacknowledged())
	if n.lease.isLeaving() {
		n.out.emit(HandoffForced{Home: h.Home(), Silent: silent})
		h.Force(now)
		m.stopHost(now, &n.out)
		return false
	}
	n.out.emit(HandoffAbandoned{Home: h.Home(), Silent: silent})
	m.reset(n)
	m.notBefore, m.changedAt = now.Add(n.set.AckTimeout), now
	return true
}

// endHandoff ends the handoff, if there is one, and keeps its successor.
func (m *mover) endHandoff(n *node) {
	if m.handoff != nil {
		m.handoff = nil
		n.handoffs--
	}
}

// reset ends the handoff, and forgets its successor and an operator's request.
func (m *mover) reset(n *node) {
	m.endHandoff(n)
	m.isRequested, m.successor = false, member.ID{}
}

// recipient returns the node to which the released shard is offered. That is normally the successor.
// No rebalance corrects that choice during a rolling upgrade, so a leaving node prefers a node of
// another version if the shard has since been assigned to one.
func (m *mover) recipient(n *node, assigned member.ID) member.ID {
	chosen := m.target(assigned)
	mayChooseAgain := n.lease.isLeaving() && !m.isRequested
	if mayChooseAgain && n.canTake(assigned) && n.table.versionOf(assigned) != n.table.versionOf(chosen) {
		return assigned
	}
	return chosen
}

// why describes the handoff in progress.
func (m *mover) why(since time.Time) member.Wait {
	w := member.Wait{What: protocol.WaitHandOver, Since: since, Until: m.handoff.Deadline()}
	if m.handoff.Stage() == handoff.Announcing {
		w.Why = "it is being handed off, and all nodes must buffer its messages"
		w.On = member.Blockers(m.handoff.Unacknowledged(), "has not acknowledged")
		return w
	}
	w.Why = fmt.Sprintf("it is given to %s when its entities have ended here", m.successor)
	if m.handoff.IsSlow() {
		w.Act = "see what the entities that the log names are doing, or end this process"
	}
	return w
}
