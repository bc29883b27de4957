package shard

import (
	"context"
	"errors"
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/host"
	"github.com/troupe-go/troupe/shard/internal/inbound"
	"github.com/troupe-go/troupe/shard/internal/message"
	"github.com/troupe-go/troupe/shard/internal/outbound"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/region"
)

// traffic is the part of a slot that moves messages between senders, the route, other nodes and the
// host. A sender can be refused with an error. A message that has been accepted can only be dropped,
// with a reason.
//
// Most messages take neither this path nor the slot's lock: see [shell.Deliver] and [dispatcher.request].
type traffic struct{ *slot }

// tell takes a sender's message. isSmall means that no value of its type is large.
func (s traffic) tell(ctx context.Context, m *message.Message, isSmall bool) error {
	if !isSmall && m.Payload == nil {
		m.Size = m.Body.Size()
	}
	// A message that will be buffered or is very large is encoded and checked now, outside the lock.
	if s.route.Direct() == nil || m.Size+len(m.ID) > s.maxMessage/16 {
		if err := s.encode(m); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hasReached(ended) || s.route.IsSealed() || s.hasReached(sealed) && !m.IsAsk() {
		return s.accounts.Refuse(m.ID, ErrEnded)
	}
	isLocal := s.isLocal(s.route.Direct())
	if isKept := isLocal && s.keepsLocally(m); !isKept { // a kept one has its place by its number
		if isOwn, err := s.host.TellSelf(ctx, m); isOwn {
			return err
		}
		if isLocal {
			return s.host.Tell(m)
		}
	}
	return s.sendLocked(m)
}

// sendLocked charges a sender's message, and sends it or buffers it.
func (s traffic) sendLocked(m *message.Message) error {
	if s.control.Disagrees() {
		return s.accounts.Refuse(m.ID, ErrDisagree)
	}
	if err := s.encode(m); err != nil {
		return err
	}
	if err := s.accounts.Charge(m); err != nil {
		return err
	}
	wasOpen := s.route.Direct() != nil
	if wasOpen && s.passLocked(m) {
		return nil
	}
	s.pauseLocked()
	s.route.Buffer.Push(*m)
	s.sender.Touch()
	if wasOpen {
		s.flushLocked(time.Now())
	}
	s.requestHomeLocked()
	return nil
}

// passLocked gives a charged message to the route's target. It reports false if the message must wait.
func (s traffic) passLocked(m *message.Message) (taken bool) {
	to, wasSent := s.route.Target(), m.Number != 0
	var header envelope.Request
	switch {
	case !s.isLocal(to):
		taken = s.route.Send(m, &header)
	case wasSent || s.keepsLocally(m):
		taken = s.sendHereLocked(m)
	default:
		s.host.Resume(m)
		return true
	}
	if taken && m.IsRepeat() {
		s.metrics.Redeliveries.Add(1)
	}
	return taken
}

// sendHereLocked makes a message a request to this node's own host. It is delivered at once, because
// an ask to the same entity goes straight into the mailbox, and would overtake it in a channel.
func (s traffic) sendHereLocked(m *message.Message) (taken bool) {
	body, payload := m.Body, []byte(nil)
	if err := m.Encode(); err == nil && (body == nil || m.Ask != nil) { // its reply must settle the request
		body, payload = nil, slices.Clone(m.Payload)
	}
	var header envelope.Request
	if taken = s.route.Send(m, &header); !taken || header.Token == 0 {
		return taken
	}
	self := s.links.Link(s.self)
	q, isAdmitted := s.receiver.From(self).Admit(self.First(), &header, m.Deadline, header.Left, nil)
	a := arrival{from: s.self, epoch: header.Epoch, isAdmitted: isAdmitted}
	if body == nil {
		body, a.err = s.codec.receive(payload, q, nil, nil)
	}
	s.acceptLocked(&message.Message{ID: m.ID, Body: body, Size: m.Size, Payload: payload, Deadline: m.Deadline}, q, a)
	return true
}

// An arrival says how a request has come.
type arrival struct {
	from       troupe.ID
	epoch      protocol.Epoch
	isAdmitted bool  // no earlier request of its sender has been returned
	err        error // the reason why this node cannot read it; its message then has the payload
}

// accept takes a request that could not go straight into a mailbox.
func (s traffic) accept(m *message.Message, q *inbound.Request, a arrival) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.acceptLocked(m, q, a)
}

func (s traffic) acceptLocked(m *message.Message, q *inbound.Request, a arrival) {
	charge := s.accounts.Overdraw
	if a.from == s.self { // its copy is within the budget, and a return would let this node's asks overtake it
		charge = func(m *message.Message) bool { s.accounts.Force(m); return true }
	}
	switch serves := s.host.Serves(a.epoch); {
	case errors.Is(a.err, ErrDisagree), a.err != nil && serves && a.isAdmitted: // the next owner may run newer code
		s.dropUnread(m, q, a)
		return
	case !serves && a.from != s.self:
		s.control.Note(region.StaleRoute{From: a.from, Shard: s.shard, Epoch: a.epoch})
	case serves && a.isAdmitted:
		m.Request, m.Tag, m.Payload = q, q.Tag, nil
		if s.host.Accept(m, a.from, charge) {
			return
		}
	}
	s.accounts.Counts.Add(message.DropBack)
	q.Return()
}

// dropUnread gives up a request that this node cannot decode, or that does not belong to its shard.
func (e *env) dropUnread(m *message.Message, q *inbound.Request, a arrival) {
	why, err := message.DropMessage, a.err
	if errors.Is(err, ErrDisagree) {
		why = message.DropDisagree
	}
	e.discard(a.from, why, err)
	if !q.IsRepeat() {
		err = actorhook.Fated(err, actor.NotHandled)
	}
	if asker := q.Replier(); asker != nil {
		_ = asker.Fail(err) // it never fails
	}
	q.Handled()
	unread := Unread{From: a.from, Message: slices.Clone(m.Payload), Err: a.err}
	e.accounts.App.DeadLetter(actor.DeadLetter{To: e.accounts.Describe(m.ID), Message: unread, Reason: actor.Reason(why)})
}

// collectBacklogLocked takes what a stopping host will not handle. Requests go back to their senders,
// and this node sends the rest to the next host. It reports whether there is such a rest.
func (s traffic) collectBacklogLocked(h *host.Host) (hasBacklog bool) {
	for _, m := range h.TakeBacklog() {
		q, isRequest := m.Request.(*inbound.Request)
		if isRequest && s.wasLost {
			q.Doubt()
		}
		switch {
		case s.hasReached(ended):
			s.accounts.DropCharged(message.DropEnded, ErrEnded, m)
		case isRequest && m.IsExpired(time.Now()):
			s.accounts.DropCharged(message.DropExpired, context.DeadlineExceeded, m)
		case isRequest && !m.IsMove() && !q.IsOrphaned(): // the next host waits only for this node's move
			s.accounts.Refund(&m)
			q.Return()
		default:
			if isRequest {
				q.Adopt(&m)
			}
			s.route.AddBacklog(m)
			hasBacklog = true
		}
	}
	return hasBacklog
}

// bypassLocked sends the asks of entities, with the other messages for the same recipients, to a host
// that is slow to hand the shard off. Its drain may be waiting for them; see [host.Drain]. Only the
// control loop calls it.
func (s traffic) bypassLocked(now time.Time) {
	if s.route.Buffer.Len() == 0 {
		return
	}
	old, since, isLeaving := s.control.Leaving(s.shard)
	if !isLeaving || now.Sub(since) < host.BypassAfter {
		return
	}
	needed := map[string]bool{}
	for _, m := range s.route.Buffer.All() {
		if host.MayStallDrain(m.Tracker()) {
			needed[m.ID] = true
		}
	}
	if len(needed) == 0 || !s.route.Bypass(outbound.Destination{Home: old.Node, Epoch: old.Epoch}) {
		return
	}
	s.route.Buffer.TakeOut(func(m *message.Message) (taken bool) {
		if !needed[m.ID] || m.IsExpired(now) {
			return false
		}
		needed[m.ID] = s.route.Send(m, new(envelope.Request)) // later messages must not overtake one that stays
		return needed[m.ID]
	})
}
