package shard

import (
	"fmt"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/window"
	"github.com/troupe-go/troupe/shard/internal/envelope"
)

// An ownerLog is an entry in the list of a shard's successive owners, as one sender has seen them.
// The slot points to the last entry, and each open ask to the first owner that may hold its reply.
//
// A handoff passes on which requests were handled, but not their replies. If the former owner is
// removed before its reply arrives, the new owner acknowledges the request and nothing answers it.
// The sender must then fail the ask. The slot's lock guards the list.
type ownerLog struct {
	node    troupe.ID
	next    *ownerLog
	removed time.Time // when the node was first missing from the membership
}

// logOwnerLocked makes node the last entry of the list, and returns that entry.
func (s *slot[M]) logOwnerLocked(node troupe.ID) *ownerLog {
	if last := s.owners; last == nil || last.node != node {
		s.owners = &ownerLog{node: node}
		if last != nil {
			last.next = s.owners
		}
	}
	return s.owners
}

// claimedLocked records that node has an ask, so that earlier owners owe it no reply.
func (s *slot[M]) claimedLocked(kept *unacked[M], node troupe.ID) {
	l := kept.ask
	if l == nil || l.owner == nil {
		return
	}
	for l.owner.node != node && l.owner.next != nil {
		l.owner = l.owner.next
	}
	if l.owner.node != node { // the report has overtaken the new route
		l.owner = s.logOwnerLocked(node)
	}
}

// claimLocked reports to the sender that this owner has taken an ask that a former owner had.
func (s *slot[M]) claimLocked(t *receipt[M]) {
	switch sender := t.from.sender; {
	case sender == s.r.self:
		if k := s.out.Get(t.number); k != nil {
			s.claimedLocked(&k.Item, sender)
		}
	case t.ask != nil && t.ask.status:
		s.sendNumbers(sender, envelope.Queued, []uint64{t.number})
	}
}

// failLostLocked fails an ask whose reply was lost with a former owner, and reports whether it did.
// It acts on the second beat in a row, because a claim and an acknowledgement use different lanes.
func (s *slot[M]) failLostLocked(k *window.Kept[unacked[M]], now time.Time) bool {
	l := k.Item.ask
	if l == nil {
		return false
	}
	var former troupe.ID
	if rt := s.direct.Load(); rt != nil && k.Handled && !l.resent {
		former = l.owner.lost(s.r.control.View(), rt.home, now, s.r.typ.DeliverWithin)
	}
	if suspected := l.suspected; former.IsZero() || !suspected {
		l.suspected = !former.IsZero()
		return false
	}
	s.r.drops.Add(DropReplyLost)
	l.pending.Reject(fmt.Errorf("the reply of former owner %s did not arrive: %w", former, troupe.ErrPeerRemoved))
	return true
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
