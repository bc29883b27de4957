package shard

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/cluster/node/remote"
	"github.com/troupe-go/troupe/internal/cluster/window"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/wire"
)

// postLocked keeps a message and sends it, for the first time. An error means that it was
// not taken, and is not kept either.
func (s *slot[M]) postLocked(rt *route[M], l unacked[M]) error {
	if l.pending() != nil {
		l.frame[envelope.AtFlags] |= envelope.FlagStatus | envelope.AskFlags(l.tracker())
	}
	if l.ownAsk() {
		l.ask.owner = s.logOwnerLocked(rt.home)
	}
	n, after := s.out.Add(rt.epoch, l)
	envelope.SetAddress(l.frame, rt.epoch, l.correlation())
	envelope.SetNumber(l.frame, n, after)
	if err := s.transmitLocked(rt, l.frame, l.tag); err != nil {
		s.out.Undo()
		return err
	}
	if l.ownAsk() {
		l.ask.pending.OnEnd(func() { s.release(n) })
	}
	s.r.keepBeating()
	return nil
}

// release frees an ask that has just ended. Its caller may hold this or another slot's lock, so it
// does not wait for the lock; tidyLocked and beat free what it misses.
func (s *slot[M]) release(n uint64) {
	if !s.mu.TryLock() {
		return
	}
	defer s.mu.Unlock()
	if k := s.out.Get(n); k != nil {
		s.releaseLocked(k, "", nil)
		s.out.Let(n)
	}
}

// postNewLocked charges and sends a newly encoded frame, whose payload starts at head.
func (s *slot[M]) postNewLocked(rt *route[M], p message[M], frame []byte, head int, pending wire.Pending) error {
	if err := s.r.charge(p); err != nil {
		return err
	}
	l := s.r.newUnacked(&p, slices.Clone(frame), pending)
	if pending != nil {
		s.tidyLocked()
		if _, elsewhere := pending.Replier().(remote.Forwarded); elsewhere {
			p.bind(&encoding{payload: l.frame[head:], pending: pending})
			return s.postedLocked(p, s.postWaitingLocked(rt, &p))
		}
		l.ask.correlation, l.ask.own = s.r.node.Expect(troupe.ID{}, pending), true
	}
	err := s.postLocked(rt, l)
	if remote.PeerGone(err) {
		p.bind(&encoding{payload: l.frame[head:], pending: pending, correlation: l.correlation()})
	}
	return s.postedLocked(p, err)
}

// postedLocked refunds a charged message if sending failed.
func (s *slot[M]) postedLocked(p message[M], err error) error {
	if err == nil {
		return nil
	}
	s.r.refund(p)
	return s.sentLocked(p, err)
}

// postWaitingLocked is postLocked for a message that is already charged.
func (s *slot[M]) postWaitingLocked(rt *route[M], p *message[M]) error {
	if err := p.encode(s.r.typ.Protocol); err != nil {
		return err
	}
	err := s.postLocked(rt, s.newUnackedLocked(p))
	if err == nil && p.origin != nil {
		s.redirect(*p.origin, rt.home)
	}
	return err
}

// newUnackedLocked builds the frame for an encoded message.
func (s *slot[M]) newUnackedLocked(p *message[M]) unacked[M] {
	e := envelope.Header{
		Kind: envelope.Message, Flags: envelope.FlagKept, Shard: int32(s.number),
		Remaining: remaining(p.deadline, time.Now()), Number: 1, ID: p.id,
	}
	if p.origin != nil {
		e.Kind, e.Node, e.Correlation = envelope.Relayed, p.origin.asker, p.origin.correlation
	} else {
		e.Correlation = p.expect(s.r.node, troupe.ID{})
	}
	head := e.Append(make([]byte, 0, envelope.KeptSize+envelope.FixedSize+len(p.id)+len(p.payload)+few))
	l := s.r.newUnacked(p, append(head, p.payload...), p.pending)
	if l.ask != nil {
		l.ask.correlation, l.ask.own = e.Correlation, e.Correlation != 0 && e.Asker(s.r.self) == s.r.self
	}
	return l
}

// few is room for what else an envelope may have.
const few = 16

// tidyLocked releases asks that were answered, the oldest first: nobody need confirm them.
func (s *slot[M]) tidyLocked() {
	for k := s.out.First(); k != nil && s.endedLocked(k); k = s.out.First() {
		s.releaseLocked(k, "", nil)
		s.out.Let(k.Number)
	}
}

// endedLocked reports whether a kept message is an ask of this node that has ended.
func (s *slot[M]) endedLocked(k *window.Kept[unacked[M]]) bool {
	return k.Item.ownAsk() && !s.r.node.Awaits(k.Item.ask.correlation)
}

// redeliverLocked sends again what the present home has to get again, before anything new;
// false when it could not be finished now.
func (s *slot[M]) redeliverLocked(rt *route[M], now time.Time) bool {
	for {
		k, after := s.out.Next(rt.epoch)
		if k == nil {
			return true
		}
		if !s.worthwhileLocked(k, now) {
			continue
		}
		switch err := s.redeliverOneLocked(rt, k, after, now); {
		case err == nil:
			s.out.Sent(k)
			s.r.metrics.Redeliveries.Add(1)
		case retryable(err):
			return false
		default:
			s.releaseLocked(k, DropUnconfirmed, err) // it was sent before
			s.out.Let(k.Number)
		}
	}
}

// redeliverOneLocked sends one message again, or delivers it if its shard is now local.
func (s *slot[M]) redeliverOneLocked(rt *route[M], k *window.Kept[unacked[M]], after uint64, now time.Time) error {
	l := &k.Item
	if l.ask != nil {
		l.ask.resent = true
	}
	if rt.host != nil {
		if !rt.host.take(s.r.restore(l), arrival{s.r.self, k.Number, after, k.Before > 0, false}) {
			return actor.ErrFull
		}
		return nil
	}
	envelope.SetAddress(l.frame, rt.epoch, l.correlation())
	envelope.SetNumber(l.frame, k.Number, after)
	if k.Before > 0 {
		l.frame[envelope.AtFlags] |= envelope.FlagRepeat
	}
	until, _ := l.deadline()
	binary.BigEndian.PutUint64(l.frame[envelope.AtRemaining:], uint64(remaining(until, now).Microseconds()))
	err := s.transmitLocked(rt, l.frame, l.tag)
	if err == nil && l.frame[0] == envelope.Relayed {
		e, _, _ := envelope.Parse(l.frame)
		s.redirect(origin{e.Node, l.correlation()}, rt.home)
	}
	return err
}

// maxOwners limits how many owners receive a message, in case it crashes them.
const maxOwners = 10

// worthwhileLocked reports whether to redeliver a message. It frees ended asks and poison messages.
func (s *slot[M]) worthwhileLocked(k *window.Kept[unacked[M]], now time.Time) bool {
	until, limited := k.Item.deadline()
	switch {
	case s.endedLocked(k):
		s.releaseLocked(k, "", nil)
	case limited && !now.Before(until):
		s.releaseLocked(k, DropExpired, context.DeadlineExceeded)
	case k.Before >= maxOwners && !k.Handled:
		s.releaseLocked(k, DropPoison, fmt.Errorf("possible poison message dropped: %w", ErrPoison))
	default:
		return true
	}
	s.out.Let(k.Number)
	return false
}

// releaseLocked refunds a kept message, and drops it if why is set.
func (s *slot[M]) releaseLocked(k *window.Kept[unacked[M]], why Drop, err error) {
	l := &k.Item
	s.r.budget.GiveTo(l.account, l.size)
	if l.ask != nil && l.ask.reported && s.target != nil && l.tracker().Abandoned() { // the owner skips it, or counts it as wasted
		s.sendNumbers(s.target.home, envelope.Cancel, []uint64{k.Number})
	}
	if why == "" || k.Handled {
		return
	}
	p := s.r.restore(l)
	p.encoding = &encoding{pending: l.pending()}
	s.r.drop(p, why, err)
}

// staysLocked reports whether an acknowledged message is still kept: an unanswered ask, which is
// repeated if its owner crashes.
func (s *slot[M]) staysLocked(k *window.Kept[unacked[M]]) bool {
	if k.Item.ownAsk() && s.r.node.Awaits(k.Item.ask.correlation) {
		k.Item.ask.resent = false
		k.Item.tracker().Advance(actor.StageNoReply)
		return true
	}
	s.releaseLocked(k, "", nil)
	return false
}

// acknowledged takes what the owner has said of this shard.
func (s *slot[M]) acknowledged(from troupe.ID, c window.Confirmation, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	owner, progress := s.heardLocked(from, now), len(c.Done) > 0 || c.Again > 0
	if !owner && !progress {
		return
	}
	for _, r := range c.Done {
		s.out.Confirm(r, s.keeps)
	}
	s.questioned = time.Time{}
	s.out.Heard(progress)
	if rt := s.target; c.Again > 0 && rt != nil && rt.home == from && rt.epoch == c.Epoch {
		s.out.Again(c.Again)
		s.setDirectLocked(nil)
		s.flushLocked(now)
	}
}

// beats is how often what is kept is looked at within router.signEvery.
const beats = 8

// beat queries a silent owner and drops overdue messages. It reports whether another beat is
// needed.
func (s *slot[M]) beat(now time.Time) (kept bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for sender, c := range s.custodies { // any order: each has its own sender
		if !c.poll(now) {
			delete(s.custodies, sender)
		}
	}
	kept = len(s.custodies) > 0
	if s.r.reliable && s.buffer.len() > 0 {
		kept = true
		s.bypassLocked(now)
	}
	if s.out.Len() == 0 {
		return kept
	}
	aged, unreported := s.aged, false // an owner reports on a slow ask within one beat
	s.out.Release(func(k *window.Kept[unacked[M]]) bool {
		if s.aged = k.Number; !s.endedLocked(k) && !s.failLostLocked(k, now) {
			unreported = unreported || k.Number <= aged && k.Item.ownAsk() && k.Item.tracker().Stage() == actor.StageUnknown
			return false
		}
		s.releaseLocked(k, "", nil)
		return true
	})
	if s.host != nil {
		s.out.Heard(false) // this node is the owner, however slow
	}
	if s.silentLocked(now) {
		s.out.Overdue(now.Add(-s.r.typ.DeliverWithin), func(k *window.Kept[unacked[M]]) {
			s.releaseLocked(k, DropUnconfirmed, ErrUnconfirmed)
		})
	}
	ask := s.out.Tick(now, s.r.signEvery()/beats, s.r.signEvery()) || unreported
	if rt := s.direct.Load(); ask && rt != nil && rt.host == nil {
		s.inquireLocked(rt)
	}
	return kept || s.out.Len() > 0
}

// bypassLocked sends asks of entities, with the other messages for the same recipients, to a host that is
// slow to hand the shard off: its drain may be waiting for them. See [drain].
func (s *slot[M]) bypassLocked(now time.Time) {
	home, since, leaving := s.r.control.Leaving(s.shard) // beats run on the control loop
	if !leaving || now.Sub(since) < bypassAfter || s.out.Resending() || s.backlog.len() > 0 {
		return
	}
	needed := map[string]bool{}
	for _, p := range s.buffer.all() {
		if served(actor.Track(p.m), serveEntities) {
			needed[p.id] = true
		}
	}
	s.buffer.takeOut(func(p *message[M]) bool {
		if !needed[p.id] || p.expired(now) {
			return false
		}
		needed[p.id] = s.postWaitingLocked(&route[M]{home: home.Node, epoch: home.Epoch}, p) == nil
		return needed[p.id]
	})
}

// reconcileLocked is inquire for a shard that has moved to this node. If the previous host crashed
// during the handoff, this is how its missing backlog is found.
func (s *slot[M]) reconcileLocked() {
	first, last, ok := s.out.Span()
	if !ok {
		return
	}
	done, again := s.inboundLocked(s.r.self).in.Asked(first, last)
	for _, r := range done {
		s.out.Confirm(r, s.keeps)
	}
	if again > 0 {
		s.out.Again(again)
	}
}

// takeBackLocked updates this node's kept messages when their shard has stopped here: those in the carry
// were not handled, and after a drain no other that arrived may be sent again.
func (s *slot[M]) takeBackLocked(drained bool) {
	own := s.ins[s.r.self]
	if own == nil {
		return
	}
	for _, p := range s.backlog.all() {
		if p.receipt != nil && p.receipt.from == own {
			if k := s.out.Get(p.receipt.number); k != nil {
				k.Returned = true
			}
		}
	}
	s.out.Release(func(k *window.Kept[unacked[M]]) bool {
		handled := drained && !k.Returned && k.Number <= own.in.Upto()
		if handled {
			s.releaseLocked(k, "", nil)
		}
		return handled
	})
}

// inquireLocked asks the owner what became of all that is kept. The answer is exact, for the
// question comes behind everything that was sent.
func (s *slot[M]) inquireLocked(rt *route[M]) {
	first, last, ok := s.out.Span()
	if !ok {
		return
	}
	if s.questioned.IsZero() {
		s.questioned = time.Now()
	}
	e := envelope.Header{Kind: envelope.Question, Shard: int32(s.number), Epoch: rt.epoch}
	frame := window.AppendQuestion(e.Append(nil), window.Question{First: first, Last: last})
	if err := s.r.port.Send(rt.home, s.lane, frame); err != nil {
		s.r.drops.Add(DropQuestion) // it is asked again
		if remote.PeerGone(err) {
			s.setDirectLocked(nil)
			s.r.control.Retry()
		}
	}
}

// handOffLocked sends on what an entity here has not handled, and another node keeps.
func (s *slot[M]) handOffLocked(rt *route[M], p *message[M]) error {
	if err := p.encode(s.r.typ.Protocol); err != nil {
		return err
	}
	e := envelope.Header{
		Kind: envelope.Message, Flags: envelope.FlagKept | envelope.FlagCarried, Shard: int32(s.number), Epoch: rt.epoch,
		Remaining: remaining(p.deadline, time.Now()), Number: p.receipt.number, ID: p.id, Sender: p.receipt.from.sender,
	}
	e.Flags |= envelope.AskFlags(actor.Track(p.m))
	if ask := p.receipt.ask; ask != nil && ask.status {
		e.Flags |= envelope.FlagStatus
	}
	if p.receipt.repeat {
		e.Flags |= envelope.FlagRepeat
	}
	if p.origin != nil {
		e.Kind, e.Node, e.Correlation = envelope.Relayed, p.origin.asker, p.origin.correlation
	}
	b := s.r.frame()
	defer s.r.putFrame(b)
	*b = append(e.Append((*b)[:0]), p.payload...)
	err := s.transmitLocked(rt, *b, p.tag)
	if err == nil {
		p.receipt.from.carried++
	}
	return err
}

// tellRemote encodes a sender's message once and hands it to the link.
func (s *slot[M]) tellRemote(ctx context.Context, rt *route[M], p message[M]) error {
	if s.r.control.Disagrees() {
		return s.r.refuse(p.id, ErrDisagree)
	}
	b := s.r.frame()
	defer s.r.putFrame(b)
	e := envelope.Header{Kind: envelope.Message, Shard: int32(s.number), ID: p.id}
	if s.r.reliable {
		e.Flags, e.Number = envelope.FlagKept, 1 // the number is filled in
	}
	head := e.Append((*b)[:0])
	frame, pending, err := s.r.typ.Protocol.Append(head, p.m)
	*b = frame
	if err == nil {
		err = s.r.checkSize(p.id, len(frame)-len(head))
	}
	if err != nil {
		return s.r.refuse(p.id, err)
	}
	if pending != nil {
		if deadline, ok := pending.Deadline(); ok {
			binary.BigEndian.PutUint64(frame[envelope.AtRemaining:], uint64(remaining(deadline, time.Now()).Microseconds()))
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p.size = len(frame) - len(head) + len(p.id)
	if s.direct.Load() != rt || s.r.sealed.Load() { // it moves: wait with the others
		p.bind(&encoding{payload: slices.Clone(frame[len(head):]), pending: pending})
		return s.placeLocked(ctx, p)
	}
	if s.r.reliable {
		return s.postNewLocked(rt, p, frame, len(head), pending)
	}
	var correlation uint64
	if pending != nil {
		correlation = s.r.node.Expect(rt.home, pending)
	}
	envelope.SetAddress(frame, rt.epoch, correlation)
	err = s.transmitLocked(rt, frame, p.tag)
	if remote.PeerGone(err) {
		p.bind(&encoding{payload: slices.Clone(frame[len(head):]), pending: pending, home: rt.home, correlation: correlation})
	}
	return s.sentLocked(p, err)
}

// sendLocked hands a message to the link. An error means that it was not taken.
func (s *slot[M]) sendLocked(rt *route[M], p *message[M]) error {
	if err := p.encode(s.r.typ.Protocol); err != nil {
		return err
	}
	e := envelope.Header{
		Kind: envelope.Message, Hops: p.hops, Shard: int32(s.number), Epoch: rt.epoch,
		Remaining: remaining(p.deadline, time.Now()), ID: p.id,
	}
	if p.origin == nil {
		e.Correlation = p.expect(s.r.node, rt.home)
	} else {
		e.Kind, e.Node, e.Correlation = envelope.Relayed, p.origin.asker, p.origin.correlation
	}
	b := s.r.frame()
	defer s.r.putFrame(b)
	*b = append(e.Append((*b)[:0]), p.payload...)
	err := s.transmitLocked(rt, *b, p.tag)
	if err == nil && p.origin != nil {
		s.redirect(*p.origin, rt.home)
	}
	return err
}
