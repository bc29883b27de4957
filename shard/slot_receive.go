package shard

import (
	"errors"
	"fmt"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/cluster/window"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/region"
	"github.com/troupe-go/troupe/shard/internal/shardid"
)

func (s *slot) inboundLocked(sender troupe.ID) *inbound {
	if from := s.lastIn; from != nil && from.sender == sender {
		return from
	}
	from, ok := s.ins[sender]
	if !ok {
		if len(s.ins) >= s.r.members() { // so that a first message of each of many costs no look at all others
			s.forgetSendersLocked()
		}
		from = &inbound{s: s, sender: sender, member: s.r.member(sender)}
		setIn(&s.ins, sender, from)
	}
	s.lastIn = from
	return from
}

// forgetSendersLocked drops the state of removed senders that have no open messages.
func (s *slot) forgetSendersLocked() {
	for id, from := range s.ins {
		switch {
		case s.r.member(id):
			from.member = true
		case from.member && time.Now().After(from.keepUntil) && from.in.Open() <= uint64(len(from.answers)):
			delete(s.ins, id)
		}
	}
}

// arriveKept takes a message from another node that its sender keeps. Whatever is not
// taken here comes again.
func (s *slot) arriveKept(from troupe.ID, e envelope.Header, p *message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.arrivedLocked(from)
	h := s.hostOfLocked(from, e.Epoch)
	if h == nil {
		return
	}
	a := arrival{from, e.Number, e.After, e.Flags&envelope.FlagRepeat != 0, e.Flags&envelope.FlagCarried != 0}
	if a.carried {
		a.sender = e.Sender
		a.repeat = a.repeat || from != h.await // outside a handoff, some host may have handled its redelivery
	}
	switch {
	case h.waited && a.carried && s.r.member(a.sender):
		s.r.drops.Add(DropBack) // the start of the backlog may be lost, so its sender redelivers all
		return
	case h.await.IsZero() && a.carried:
		h.inherit(p, a)
		return
	case h.await.IsZero():
		h.take(p, a)
		return
	case a.carried || from == h.await:
		s.r.budget.Force(p.id, p.size)
	case !s.r.overdraw(p.id, p.size):
		s.r.drops.Add(DropBack) // its sender asks for it
		return
	}
	p.arrival = new(a)
	h.held.push(*p)
}

// forgetStaleLocked prepares hosting a shard again whose last handoff from here did not finish. What
// this node knows of a sender is outdated if part of its backlog has left, or if another node has
// hosted the shard since. Such senders redeliver.
func (s *slot) forgetStaleLocked(hostedElsewhere bool) {
	for id, from := range s.ins { // any order: each is for itself
		if hostedElsewhere || from.carried > 0 {
			delete(s.ins, id)
		}
	}
	s.lastIn = nil
	for _, p := range s.route.backlog.takeOut(func(p *message) bool { return p.receipt != nil && s.ins[p.receipt.from.sender] == nil }) {
		s.r.refund(&p)
		s.r.drops.Add(DropBack)
	}
	s.markBacklogAsRepeatedLocked()
}

// markBacklogAsRepeatedLocked follows the loss of a shard without a handoff. The senders may redeliver
// to another owner, of which this node need not learn.
func (s *slot) markBacklogAsRepeatedLocked() {
	for _, p := range s.route.backlog.all() {
		if p.receipt != nil {
			p.receipt.Requeued()
		}
	}
}

// hostOfLocked returns the host if it has epoch e. Otherwise it reports the stale route to from.
func (s *slot) hostOfLocked(from troupe.ID, e protocol.Epoch) *host {
	if h := s.host; h != nil && (!h.ending || h.graceful) && h.epoch == e {
		return h
	}
	s.r.control.Note(region.StaleRoute{From: from, Shard: s.shard, Epoch: e})
	s.r.drops.Add(DropBack)
	return nil
}

// inherit takes over what the previous owner knew of its senders.
func (s *slot) inherit(e protocol.Epoch, heirs []window.Heir) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.host == nil || s.host.epoch != e {
		return
	}
	s.host.takeBacklog(heirs)
	for _, h := range heirs {
		s.inboundLocked(h.Sender).in.Inherit(h.Upto, h.Carried)
	}
}

// dedupStateLocked is what the next owner has to know.
func (s *slot) dedupStateLocked() (all []window.Heir) {
	for id, from := range s.ins { // in any order: each is for itself
		if id != s.r.self { // its own messages are sent again, not carried
			all = append(all, window.Heir{Sender: id, Upto: from.in.Upto(), Carried: from.carried})
		}
	}
	return all
}

// answerQuestion reports which of a sender's messages were handled, and which are missing. The question
// comes from that sender, or from a node that has custody of its messages.
func (s *slot) answerQuestion(from troupe.ID, e envelope.Header, payload []byte) error {
	q, err := window.DecodeQuestion(payload)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	h, c := s.hostOfLocked(from, e.Epoch), window.Confirmation{Shard: e.Shard}
	switch proxy := e.Kind == envelope.ProxyQuestion; {
	case h == nil, proxy && !h.await.IsZero():
	case !h.await.IsZero(): // it does not know yet, so it sends only a heartbeat
		s.r.sendAcks(from, []window.Confirmation{c})
	case proxy:
		of := s.inboundLocked(e.Node)
		of.keepFor(s.r.typ.DeliverWithin)
		c.Done, c.Again = of.in.Asked(q.First, q.Last)
		c.Epoch, e.Kind = h.epoch, envelope.ProxyAnswer
		s.sendOrCount(from, window.AppendConfirmations(e.Append(nil), []window.Confirmation{c}), DropConfirm)
	default:
		of := s.inboundLocked(from)
		of.forgetAnswers(0, q.First)
		of.answerAgain(q.First, q.Last)
		if c.Done, c.Again = of.in.Asked(q.First, q.Last); c.Again > 0 {
			c.Epoch = h.epoch
		}
		s.r.sendAcks(from, []window.Confirmation{c})
	}
	return nil
}

// acknowledged applies an acknowledgement or a heartbeat, and redelivers what the owner lacks.
func (s *slot) acknowledged(from troupe.ID, c window.Confirmation, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.out.isOwner(from) {
		s.life.last = now
	}
	if resend := s.out.receive(from, c); resend {
		s.route.pause()
		s.flushLocked(now)
	}
}

// arrive takes a message from another node.
func (s *slot) arrive(from troupe.ID, e envelope.Header, p *message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.arrivedLocked(from)
	if h := s.host; h != nil && !h.ending && h.epoch == e.Epoch {
		if h.await.IsZero() || h.await == from {
			h.accept(p)
		} else {
			s.r.enqueueOrDrop(&h.held, p)
		}
		return
	}
	s.r.control.Note(region.StaleRoute{From: from, Shard: s.shard, Epoch: e.Epoch})
	if p.hops++; p.hops > maxHops {
		s.r.drop(p, DropHops, ErrHops)
		return
	}
	s.forwardLocked(p)
}

// receiveStatus handles a frame of link.sendStatus.
func (s *slot) receiveStatus(from troupe.ID, kind byte, payload []byte) error {
	numbers, err := window.DecodeNumbers(payload, maxNumbers)
	switch {
	case err != nil:
	case kind == envelope.Cancel:
		for _, n := range numbers {
			if recorded := s.r.asks.cancel(askKey{from, s.number, n}, s.r.typ.Buffer); !recorded {
				s.r.drops.Add(DropBusy)
			}
		}
	default:
		s.mu.Lock()
		defer s.mu.Unlock()
		s.out.receiveStatus(from, kind, numbers)
	}
	return err
}

// receiveCustody handles a frame to or from a [custody]. It wraps an answer or a message's frame, and
// names the original sender in e.Node.
func (s *slot) receiveCustody(from troupe.ID, e envelope.Header, wrapped []byte) error {
	if e.Kind == envelope.ProxyAnswer {
		all, err := window.DecodeConfirmations(wrapped)
		if len(all) == 1 {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.custody.receive(e.Node, all[0], s.route.target, time.Now())
		}
		return err
	}
	switch inner, payload, err := envelope.Parse(wrapped); {
	case err != nil:
		return err
	case inner.Flags&envelope.FlagKept == 0:
		return ErrEnvelope
	case e.Kind == envelope.ProxyMessage:
		s.r.receiveMessage(e.Node, s, inner, payload, nil)
	default:
		s.takeCustody(from, e, inner, wrapped)
	}
	return nil
}

// takeCustody holds and acknowledges a leaving node's message, unless this node could not deliver it.
func (s *slot) takeCustody(from troupe.ID, outer, inner envelope.Header, frame []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.r.sealed.Load() || s.r.ended.Load() || s.r.control.Disagrees() {
		return
	}
	if held := s.custody.hold(outer.Node, inner, frame, time.Now()); held {
		s.requestHomeLocked()
		s.r.schedule(&s.r.beating)
		ack := envelope.Header{Kind: envelope.EntrustAck, Shard: outer.Shard, Correlation: outer.Correlation}
		_ = s.send(from, ack.Append(nil), nil) // the leaving node retries
	}
}

// belongs checks that a shard is that of an id here too.
func (s *slot) belongs(id string) error {
	if id == "" {
		return fmt.Errorf("empty id in shard %d: %w", s.number, ErrDisagree)
	}
	number, err := shardid.Of(s.r.typ.ShardOf, id, s.r.typ.Shards)
	if err != nil {
		return errors.Join(err, ErrDisagree)
	}
	if number != s.number {
		return fmt.Errorf("entity %s in shard %d, which is %d here: %w", printable.Quote(id), s.number, number, ErrDisagree)
	}
	return nil
}
