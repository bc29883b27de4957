package shard

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard/internal/budget"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/wire"
)

// An unacked is a sent message that is kept, and charged to the budget, until it is acknowledged.
// A node may keep a full buffer of tells, so a tell is kept only in its encoded form: the collector
// need not scan it, and it holds no memory beyond what is charged.
type unacked[M any] struct {
	frame   []byte // the envelope and payload; each send fills in the epoch and numbers
	tag     *tag
	account budget.Key
	size    int            // as charged to the account
	ask     *unackedAsk[M] // nil for a tell
}

// An unackedAsk is what an ask needs besides its frame.
type unackedAsk[M any] struct {
	m           M            // has the Reply, which the frame lacks
	pending     wire.Pending // nil if the Reply does not travel
	correlation uint64       // as the asking node knows it
	own         bool         // this node asked, so it is kept until the reply arrives
	owner       *ownerLog    // of an own ask: the first owner that may hold its reply
	reported    bool         // its owner has reported it as queued or running
	resent      bool         // it has not been acknowledged since it was redelivered
	suspected   bool         // its reply looked lost at the last beat
}

// newUnacked keeps p as frame. pending is the ask in p, or nil.
func (r *router[M]) newUnacked(p *message[M], frame []byte, pending wire.Pending) unacked[M] {
	l := unacked[M]{frame: frame, tag: p.tag, account: r.budget.KeyOf(p.id), size: p.size}
	if pending != nil || p.origin != nil || !actor.Track(p.m).IsZero() {
		l.ask = &unackedAsk[M]{m: p.m, pending: pending}
	}
	return l
}

// restore returns the message that l was made of; for a tell that is a decoded copy.
func (r *router[M]) restore(l *unacked[M]) message[M] {
	e, payload, _ := envelope.Parse(l.frame)
	p := message[M]{id: e.ID, tag: l.tag}
	if l.ask != nil {
		p.m = l.ask.m
		return p
	}
	var err error
	if p.m, err = r.typ.Protocol.Decode(payload, nil); err != nil {
		p.unread = &Unread{From: r.self, Message: slices.Clone(payload), Err: err}
	}
	return p
}

// ownAsk reports whether l is an ask of this node, also one that others have passed back to it.
func (l *unacked[M]) ownAsk() bool { return l.ask != nil && l.ask.own }

// pending returns the ask that waits for a reply, or nil.
func (l *unacked[M]) pending() wire.Pending {
	if l.ask == nil {
		return nil
	}
	return l.ask.pending
}

// correlation is zero for a tell.
func (l *unacked[M]) correlation() uint64 {
	if l.ask == nil {
		return 0
	}
	return l.ask.correlation
}

// tracker is zero for a tell.
func (l *unacked[M]) tracker() actor.Tracker {
	if l.ask == nil {
		return actor.Tracker{}
	}
	return actor.Track(l.ask.m)
}

// deadline returns the deadline of an ask, if it has one.
func (l *unacked[M]) deadline() (time.Time, bool) {
	if pending := l.pending(); pending != nil {
		return pending.Deadline()
	}
	return time.Time{}, false
}
