package singleton

import (
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/singleton/internal/owner"
)

// A transfer keeps the backlog of a stopped instance ahead of newer messages. The old host announces
// the backlog before it lets a successor start. The successor then holds all other messages until
// the end of the backlog arrives, or nothing of it has for closeWithin. The shell's lock guards it.
type transfer struct {
	node *troupe.Node
	port *mux.Port
	lane peerlink.Lane

	sending owner.Term // this node's backlog, until it is acknowledged
	endAt   time.Time  // when its end is sent again
	ackBy   time.Time  // zero until its end was sent

	awaited  owner.Term // another node's backlog
	finished owner.Term // the last that ended; its announcement may still be on the way
	until    time.Time  // zero until an instance here waits for it
	received queue
}

func (t *transfer) broadcast(kind byte, lane peerlink.Lane) {
	for _, m := range t.node.View().Members {
		if m.ID != t.node.ID() {
			_ = t.port.Send(m.ID, lane, owner.AppendTerm([]byte{kind}, t.sending)) // all waits time out
		}
	}
}

func (t *transfer) announce(term owner.Term) {
	t.sending, t.endAt, t.ackBy = term, time.Time{}, time.Time{}
	t.broadcast(frameBacklog, peerlink.Control)
}

// sent marks the end of this node's backlog until the new host acknowledges it.
func (t *transfer) sent(now time.Time, host troupe.ID) {
	if t.sending.IsZero() || now.Before(t.endAt) {
		return
	}
	t.broadcast(frameBacklogEnd, t.lane)
	t.endAt = now.Add(closeWithin / 10)
	if t.ackBy.IsZero() {
		t.ackBy = now.Add(closeWithin)
	}
	if host == t.node.ID() || now.After(t.ackBy) {
		t.sending = owner.Term{}
	}
}

// receive takes one of the backlog frames. host is where this node sends messages.
func (t *transfer) receive(from, host troupe.ID, kind byte, term owner.Term) {
	switch {
	case kind == frameBacklog && term != t.finished:
		t.awaited, t.until = term, time.Time{}
	case kind == frameBacklogEnd:
		t.finished = term
		_ = t.port.Send(from, peerlink.Control, owner.AppendTerm([]byte{frameBacklogAck}, term)) // the end is repeated
	case kind == frameBacklogAck && term == t.sending && from == host:
		t.sending = owner.Term{}
	}
}

func (t *transfer) awaiting() bool { return !t.awaited.IsZero() }

// complete ends the wait for a backlog if no more of it will come, and reports whether it did.
func (t *transfer) complete(now time.Time, hosting bool) bool {
	if !t.awaiting() {
		return false
	}
	if hosting && t.until.IsZero() {
		t.until = now.Add(closeWithin)
	}
	m, member := t.node.View().Member(t.awaited.Node)
	if t.awaited != t.finished && member && m.Status != troupe.Down && (t.until.IsZero() || now.Before(t.until)) {
		return false
	}
	t.awaited = owner.Term{}
	return true
}

// A received backlog may take backlogFactor times Type.BufferBytes, for the old host's mailbox and
// its three queues, with parcelOverhead bytes charged for each message.
const (
	backlogFactor  = 4
	parcelOverhead = 128
)
