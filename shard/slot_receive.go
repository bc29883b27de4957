package shard

import (
	"errors"
	"fmt"
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/cluster/window"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/region"
	"github.com/troupe-go/troupe/shard/internal/shardid"
)

func (s *slot[M]) inboundLocked(sender troupe.ID) *inbound[M] {
	if from := s.lastIn; from != nil && from.sender == sender {
		return from
	}
	from, ok := s.ins[sender]
	if !ok {
		if len(s.ins) >= s.r.members() { // so that a first message of each of many costs no look at all others
			s.forgetSendersLocked()
		}
		if s.ins == nil {
			s.ins = map[troupe.ID]*inbound[M]{}
		}
		from = &inbound[M]{s: s, sender: sender, member: s.r.member(sender)}
		s.ins[sender] = from
	}
	s.lastIn = from
	return from
}

// forgetSendersLocked drops the state of removed senders that have no open messages.
func (s *slot[M]) forgetSendersLocked() {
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
func (s *slot[M]) arriveKept(from troupe.ID, e envelope.Header, p message[M]) {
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
	held := a // only this one lives on
	p.arrival = &held
	h.held.push(p)
}

// forgetStaleLocked prepares hosting a shard again whose last handoff from here did not finish. What
// this node knows of a sender is outdated if part of its backlog has left, or if another node has
// hosted the shard since. Such senders redeliver.
func (s *slot[M]) forgetStaleLocked(hostedElsewhere bool) {
	for id, from := range s.ins { // any order: each is for itself
		if hostedElsewhere || from.carried > 0 {
			delete(s.ins, id)
		}
	}
	s.lastIn = nil
	for _, p := range s.backlog.takeOut(func(p *message[M]) bool { return p.receipt != nil && s.ins[p.receipt.from.sender] == nil }) {
		s.r.refund(p)
		s.r.drops.Add(DropBack)
	}
	s.markBacklogAsRepeatedLocked()
}

// markBacklogAsRepeatedLocked follows the loss of a shard without a handoff. The senders may redeliver
// to another owner, of which this node need not learn.
func (s *slot[M]) markBacklogAsRepeatedLocked() {
	for _, p := range s.backlog.all() {
		if p.receipt != nil {
			p.receipt.Requeued()
		}
	}
}

// hostOfLocked returns the host if it has epoch e. Otherwise it reports the stale route to from.
func (s *slot[M]) hostOfLocked(from troupe.ID, e protocol.Epoch) *host[M] {
	if h := s.host; h != nil && (!h.ending || h.graceful) && h.epoch == e {
		return h
	}
	s.r.control.Note(region.StaleRoute{From: from, Shard: s.shard, Epoch: e})
	s.r.drops.Add(DropBack)
	return nil
}

// inherit takes over what the previous owner knew of its senders.
func (s *slot[M]) inherit(e protocol.Epoch, heirs []window.Heir) {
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
func (s *slot[M]) dedupStateLocked() (all []window.Heir) {
	for id, from := range s.ins { // in any order: each is for itself
		if id != s.r.self { // its own messages are sent again, not carried
			all = append(all, window.Heir{Sender: id, Upto: from.in.Upto(), Carried: from.carried})
		}
	}
	return all
}

// asked answers a sender that has heard nothing of its messages for a while.
func (s *slot[M]) asked(from troupe.ID, e protocol.Epoch, q window.Question) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.hostOfLocked(from, e)
	if h == nil {
		return
	}
	c := window.Confirmation{Shard: int32(s.number)}
	if !h.await.IsZero() { // it does not know yet
		s.r.sendAcks(from, []window.Confirmation{c})
		return
	}
	of := s.inboundLocked(from)
	of.forgetAnswers(0, q.First)
	of.answerAgain(q.First, q.Last)
	if c.Done, c.Again = of.in.Asked(q.First, q.Last); c.Again > 0 {
		c.Epoch = h.epoch
	}
	s.r.sendAcks(from, []window.Confirmation{c})
}

// arrive takes a message from another node.
func (s *slot[M]) arrive(from troupe.ID, e envelope.Header, p message[M]) {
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

// maxNumbers bounds the message numbers in one status frame.
const maxNumbers = 4096

// sendNumbers sends a status frame. A lost one only makes a timeout less precise, or lets a
// cancelled ask run.
func (s *slot[M]) sendNumbers(to troupe.ID, kind byte, numbers []uint64) {
	for part := range slices.Chunk(numbers, maxNumbers) {
		frame := window.AppendNumbers(envelope.Header{Kind: kind, Shard: int32(s.number)}.Append(nil), part)
		if err := s.r.port.Send(to, s.lane, frame); err != nil {
			s.r.drops.Add(DropConfirm)
		}
	}
}

// receiveStatus handles a frame of sendNumbers.
func (s *slot[M]) receiveStatus(from troupe.ID, kind byte, body []byte) {
	numbers, err := window.DecodeNumbers(body, maxNumbers)
	if err != nil {
		s.r.discard(from, DropEnvelope, err)
		return
	}
	if kind == envelope.Cancel {
		for _, n := range numbers {
			if !s.r.asks.cancel(askKey{from, s.number, n}, s.r.typ.Buffer) {
				s.r.drops.Add(DropBusy)
			}
		}
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var ended []uint64
	for _, n := range numbers {
		switch k := s.out.Get(n); {
		case k == nil && kind == envelope.Queued:
			ended = append(ended, n)
		case k == nil || k.Item.ask == nil:
		case kind == envelope.Running:
			s.claimedLocked(&k.Item, from)
			k.Item.ask.reported = true
			k.Item.tracker().Advance(actor.StageRunning)
		default:
			s.claimedLocked(&k.Item, from)
			k.Item.ask.reported = true
			k.Item.tracker().Advance(actor.StageQueued)
		}
	}
	s.sendNumbers(from, envelope.Cancel, ended)
}

// receiveCustody handles the frames of this file. Each wraps another frame or a body, and names
// the original sender in e.node.
func (s *slot[M]) receiveCustody(from troupe.ID, e envelope.Header, body []byte) error {
	switch e.Kind {
	case envelope.ProxyQuestion:
		q, err := window.DecodeQuestion(body)
		if err == nil {
			s.answerProxy(from, e, q)
		}
		return err
	case envelope.ProxyAnswer:
		all, err := window.DecodeConfirmations(body)
		s.mu.Lock()
		defer s.mu.Unlock()
		if c := s.custodies[e.Node]; c != nil && len(all) == 1 {
			c.answered(all[0])
		}
		return err
	}
	inner, message, err := envelope.Parse(body)
	switch {
	case err != nil:
		return err
	case inner.Flags&envelope.FlagKept == 0:
		return ErrEnvelope
	case e.Kind == envelope.ProxyMessage:
		s.r.receiveMessage(e.Node, s, inner, message, nil)
	case s.hold(e.Node, inner, body):
		ack := envelope.Header{Kind: envelope.EntrustAck, Shard: e.Shard, Correlation: e.Correlation}
		_ = s.r.port.Send(from, s.lane, ack.Append(nil)) // the leaving node retries
	}
	return nil
}

// hold takes custody of a message, unless an earlier one is missing or there is no capacity.
func (s *slot[M]) hold(sender troupe.ID, e envelope.Header, frame []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.custodies[sender]
	if c == nil {
		c = &custody[M]{s: s, sender: sender}
	}
	switch {
	case s.r.sealed.Load() || s.r.ended.Load() || s.r.control.Disagrees() || e.After > c.last:
		return false
	case e.Number <= c.last:
		return true
	case !s.r.overdraw(e.ID, len(frame)):
		return false
	}
	if s.custodies == nil {
		s.custodies = map[troupe.ID]*custody[M]{}
	}
	s.custodies[sender] = c
	c.held, c.last, c.heard = append(c.held, entrusted{e.Number, e.ID, slices.Clone(frame)}), e.Number, time.Now()
	s.requestHomeLocked()
	s.r.keepBeating()
	return true
}

// answerProxy reports to a custodian which messages of e.node were handled and which are missing.
func (s *slot[M]) answerProxy(from troupe.ID, e envelope.Header, q window.Question) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.hostOfLocked(from, e.Epoch)
	if h == nil || !h.await.IsZero() {
		return
	}
	of := s.inboundLocked(e.Node)
	of.keepFor(s.r.typ.DeliverWithin)
	c := window.Confirmation{Shard: e.Shard, Epoch: h.epoch}
	c.Done, c.Again = of.in.Asked(q.First, q.Last)
	e.Kind = envelope.ProxyAnswer
	if err := s.r.port.Send(from, s.lane, window.AppendConfirmations(e.Append(nil), []window.Confirmation{c})); err != nil {
		s.r.drops.Add(DropConfirm)
	}
}

// belongs checks that a shard is that of an id here too.
func (s *slot[M]) belongs(id string) error {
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

// redirect tells a node that asked where its request is now: when that home is
// removed the ask has ended, and not when this node is.
func (s *slot[M]) redirect(o origin, home troupe.ID) {
	frame := envelope.Header{Kind: envelope.Redirect, Shard: int32(s.number), Correlation: o.correlation, Node: home}.Append(nil)
	if err := s.r.port.Send(o.asker, s.lane, frame); err != nil {
		s.r.drops.Add(DropRedirect)
	}
}
