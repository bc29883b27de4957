package shard

import (
	"slices"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/budget"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/wire"
)

// An unacked is a sent message that is kept, and charged to the budget, until it is acknowledged.
// A node may keep a full buffer of tells, so a tell is kept only in its encoded form: the collector
// need not scan it, and it holds no memory beyond what is charged.
type unacked struct {
	frame   []byte // the envelope and payload; each send fills in the epoch and numbers
	tag     *tag
	account budget.Key
	size    int         // as charged to the account
	ask     *unackedAsk // nil for a tell

	firstOwner *ownerLog // nil if it was never sent
}

// An unackedAsk is what an ask needs besides its frame.
type unackedAsk struct {
	body        body // has the Reply, which the frame lacks
	tracker     askstate.Tracker
	pending     wire.Pending // nil if the Reply does not travel
	correlation uint64       // as the asking node knows it
	own         bool         // this node asked, so it is kept until the reply arrives
	owner       *ownerLog    // of an own ask: the first owner that may hold its reply
	lasting     bool         // it is the send of a call-only node, which has no deadline
	reported    bool         // its owner has reported it as queued or running
	resent      bool         // it has not been acknowledged since it was redelivered
	suspected   bool         // its reply looked lost at the last beat

	buffer []byte // holds the frame if that is small, and is reused with the ask
}

// unackedAsks holds released asks. Most live for one round trip, so their memory is still in the CPU's cache.
var unackedAsks = sync.Pool{New: func() any { return new(unackedAsk) }}

// maxPooledFrame bounds the memory that a kept ask holds beyond what it is charged for.
const maxPooledFrame = 1 << 10

// copyFrame returns a copy that is valid until the ask is recycled.
func (a *unackedAsk) copyFrame(frame []byte) []byte {
	if len(frame) > maxPooledFrame {
		return slices.Clone(frame)
	}
	a.buffer = append(a.buffer[:0], frame...)
	return a.buffer
}

// recycle follows the release of l, which must not be used afterwards.
func (l *unacked) recycle() {
	if l.ask == nil {
		return
	}
	l.ask.body.recycle()
	if l.endsWithNode() { // the transfer of a leaving node may still hold the frame of any other ask
		*l.ask = unackedAsk{buffer: l.ask.buffer}
		unackedAsks.Put(l.ask)
	}
}

// newUnacked keeps p as a copy of frame. pending is the ask in p, or nil.
func (r *router) newUnacked(p *message, frame []byte, pending wire.Pending) unacked {
	l := unacked{tag: p.tag, account: r.budget.KeyOf(p.id), size: p.size}
	tracker := p.body.tracker()
	isTell := pending == nil && p.origin == nil && tracker.IsZero()
	if isTell {
		l.frame = slices.Clone(frame)
		return l
	}
	l.ask = unackedAsks.Get().(*unackedAsk)
	l.ask.body, l.ask.tracker, l.ask.pending = p.body, tracker, pending
	l.ask.lasting = r.locator != nil && l.deadline().IsZero()
	l.frame = l.ask.copyFrame(frame)
	return l
}

// restore returns a copy of the message that l was made of.
func (r *router) restore(sender troupe.ID, l *unacked) *message {
	e, payload, _ := envelope.Parse(l.frame)
	if l.ask != nil {
		return &message{id: e.ID, tag: l.tag, body: l.ask.body.clone()}
	}
	decoded, err := r.shell.decode(payload, nil)
	p := &message{id: e.ID, tag: l.tag, body: decoded}
	if err != nil {
		p.unread = &Unread{From: sender, Message: slices.Clone(payload), Err: err}
	}
	return p
}

// awaits implements redeliveryEnv.
func (r *router) awaits(correlation uint64) bool { return r.node.Awaits(correlation) }

// hasFailed implements redeliveryEnv and custodyEnv. A node that has only lost its lease, as it
// does with a slow store, is still a reachable member.
func (r *router) hasFailed(node troupe.ID) bool {
	v := r.view()
	if v == nil {
		return false
	}
	end, _ := v.End(node)
	return !v.Reachable(node) && end != member.Exited
}

// dropUnacked implements redeliveryEnv.
func (r *router) dropUnacked(l *unacked, why Drop, err error) {
	p := r.restore(r.self, l)
	p.encoding = &encoding{pending: l.pending()}
	r.drop(p, why, err)
}

// dropHeld implements custodyEnv.
func (r *router) dropHeld(sender troupe.ID, frame []byte, why Drop) {
	p := r.restore(sender, &unacked{frame: frame})
	if r.departure.dispensable(p.content()) {
		r.drops.Add(why)
	} else {
		r.discard(sender, why, ErrUnconfirmed)
	}
	r.deadLetter(p, why)
}

// ownAsk reports whether l is an ask of this node, also one that others have passed back to it.
func (l *unacked) ownAsk() bool { return l.ask != nil && l.ask.own }

// endsWithNode reports whether l is an ask that need not be handled once this node has ended.
func (l *unacked) endsWithNode() bool { return l.ownAsk() && !l.ask.lasting }

// pending returns the ask that waits for a reply, or nil.
func (l *unacked) pending() wire.Pending {
	if l.ask == nil {
		return nil
	}
	return l.ask.pending
}

// addressed fills in the frame's epoch and numbers for one send, and returns the frame.
func (l *unacked) addressed(e protocol.Epoch, number, after uint64) []byte {
	var correlation uint64
	if l.ask != nil {
		correlation = l.ask.correlation
	}
	envelope.SetAddress(l.frame, e, correlation)
	envelope.SetNumber(l.frame, number, after)
	return l.frame
}

// cancellable reports whether l is an ask that its caller has abandoned after the owner reported on it.
// The owner then skips it, or counts it as wasted.
func (l *unacked) cancellable() bool {
	return l.ask != nil && l.ask.reported && l.ask.tracker.Abandoned()
}

// deadline is zero for a tell, and for an ask without one.
func (l *unacked) deadline() (at time.Time) {
	if pending := l.pending(); pending != nil {
		at, _ = pending.Deadline()
	}
	return at
}

// An ownerLog is an entry in the list of a shard's successive owners, as one sender has seen them.
// A [redelivery] points to the last entry, and each open ask to the first owner that may hold its reply.
//
// A handoff passes on which requests were handled, but not their replies. If the former owner is
// removed before its reply arrives, the new owner acknowledges the request and nothing answers it.
// The sender must then fail the ask. The slot's lock guards the list.
type ownerLog struct {
	node    troupe.ID
	next    *ownerLog
	removed time.Time // when the node was first missing from the membership
}

// extend makes node the last entry of the list that ends with o, and returns that entry. o may be nil.
func (o *ownerLog) extend(node troupe.ID) *ownerLog {
	switch {
	case o == nil:
		return &ownerLog{node: node}
	case o.node == node:
		return o
	}
	o.next = &ownerLog{node: node}
	return o.next
}

// failures counts the distinct owners from o on that have failed. o may be nil.
func (o *ownerLog) failures(hasFailed func(troupe.ID) bool) int {
	failed := map[troupe.ID]bool{}
	for ; o != nil; o = o.next {
		if hasFailed(o.node) {
			failed[o.node] = true
		}
	}
	return len(failed)
}

// lost returns an owner from o on, other than current, from which no reply will come, or zero.
// One that exited has delivered its replies unless its link was down, and may have forwarded the
// request, so it counts only after grace.
func (o *ownerLog) lost(v *troupe.View, current troupe.ID, now time.Time, grace time.Duration) troupe.ID {
	for ; o != nil && v != nil; o = o.next {
		if _, in := v.Member(o.node); in || o.node == current {
			o.removed = time.Time{}
			continue
		}
		if o.removed.IsZero() {
			o.removed = now
		}
		if end, known := v.End(o.node); known && end != member.Exited || now.Sub(o.removed) >= grace {
			return o.node
		}
	}
	return troupe.ID{}
}
