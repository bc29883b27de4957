package shard

import (
	"context"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/cluster/node/remote"
	"github.com/troupe-go/troupe/shard/internal/envelope"
)

// This file takes a message from its sender to a local entity, the link or the route's buffer. A sender
// can be refused with an error. A message that has been accepted can only be dropped, with a reason.

// tell takes a sender's message. small means that no value of its type is large.
func (s *slot) tell(ctx context.Context, p *message, small bool) error {
	to := s.route.direct.Load()
	if to != nil && !to.local() {
		return s.tellRemote(ctx, to, p)
	}
	if !small {
		p.size = p.body.size()
	}
	if to == nil || p.size+len(p.id) > s.r.maxMessage/16 {
		// It will be buffered or is very large, so encode and check it now, outside the lock.
		if err := s.r.encode(p); err != nil {
			return s.r.refuse(p.id, err)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.placeLocked(ctx, p)
}

// tellRemote is the fast path to another node. It encodes the message outside the lock, straight into
// a pooled frame. If the route has changed meanwhile, it falls back to placeLocked.
func (s *slot) tellRemote(ctx context.Context, to *destination, p *message) error {
	if s.r.control.Disagrees() {
		return s.r.refuse(p.id, ErrDisagree)
	}
	b := s.r.frame()
	defer s.r.putFrame(b)
	e := envelope.Header{Kind: envelope.Message, Shard: int32(s.number), ID: p.id}
	if s.r.keeps(to) {
		e.Flags, e.Number = envelope.FlagKept, 1 // redelivery fills in the number
	}
	head := e.Append((*b)[:0])
	frame, pending, err := p.body.append(head)
	*b = frame
	if err == nil {
		err = s.r.checkSize(p.id, len(frame)-len(head))
	}
	if err != nil {
		return s.r.refuse(p.id, err)
	}
	encoded, forwarded := encoding{payload: frame[len(head):], pending: pending}, false
	p.size = len(encoded.payload) + len(p.id)
	if pending != nil {
		_, forwarded = pending.Replier().(remote.Forwarded) // it needs a header that names its asker
		if deadline, ok := pending.Deadline(); ok {
			setRemaining(frame, deadline)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.route.direct.Load() != to, s.r.departure.sealed.Load(), s.r.reliable && forwarded:
		p.bind(encoded.clone())
		return s.placeLocked(ctx, p)
	case s.r.keeps(to):
		if err := s.r.charge(p); err != nil {
			return err
		}
		m := s.r.newUnacked(p, frame, pending)
		if pending != nil {
			s.out.trim()
			m.ask.correlation, m.ask.own = encoded.expect(s.r.node, troupe.ID{}), true
		}
		err = s.sendKeptLocked(to, p, m)
	default:
		envelope.SetAddress(frame, to.epoch, encoded.expect(s.r.node, to.home))
		err = s.send(to.home, frame, p.tag)
		if err == nil {
			p.body.recycle()
		}
	}
	if err == nil {
		return nil
	}
	if remote.PeerGone(err) {
		p.bind(encoded.clone())
	}
	return s.sendFailedLocked(to, p, err)
}

// placeLocked decides where a sender's message goes.
func (s *slot) placeLocked(ctx context.Context, p *message) (err error) {
	if s.r.ended.Load() || s.r.departure.sealed.Load() && !p.isAsk() {
		return s.r.refuse(p.id, ErrEnded)
	}
	// An entity's message to itself stays with it, so that those which it sends while it stops
	// cannot overtake it. A numbered one keeps its place by its number.
	to := s.route.direct.Load()
	isKept := to.local() && s.r.keepsLocally(p)
	if e := s.host.caller(ctx, p.id); e != nil && !isKept {
		return s.host.tellEntity(e, p, true)
	}
	switch {
	case to == nil:
		return s.bufferLocked(p)
	case isKept:
		if err := s.r.encode(p); err != nil {
			return s.r.refuse(p.id, err)
		}
		if err := s.r.charge(p); err != nil {
			return err
		}
		s.tellKeptLocked(to, p)
	case to.local():
		return to.host.tell(p)
	case s.r.keeps(to):
		if err := s.r.charge(p); err != nil {
			return err
		}
		err = s.sendAtLeastOnceLocked(to, p)
	default:
		err = s.sendOnceLocked(to, p)
	}
	if err != nil {
		return s.sendFailedLocked(to, p, err)
	}
	return nil
}

// sendFailedLocked handles a sender's message that the link has not taken. A full lane refuses the
// sender. If the home is gone, the message is buffered for the next one.
func (s *slot) sendFailedLocked(to *destination, p *message, err error) error {
	if s.r.keeps(to) {
		s.r.refund(p)
	}
	if !remote.PeerGone(err) {
		return s.r.refuse(p.id, err)
	}
	s.pauseLocked()
	return s.bufferLocked(p)
}

// bufferLocked charges and buffers a sender's message until the route opens.
func (s *slot) bufferLocked(p *message) error {
	if s.r.control.Disagrees() {
		return s.r.refuse(p.id, ErrDisagree)
	}
	if err := s.r.encode(p); err != nil {
		return s.r.refuse(p.id, err)
	}
	if err := s.r.enqueue(&s.route.buffer, p); err != nil {
		return err
	}
	if s.r.reliable && served(p.body.tracker(), serveEntities) {
		s.r.schedule(&s.r.beating) // for bypassLocked
	}
	s.requestHomeLocked()
	return nil
}

// forwardLocked takes a message that another node has accepted, and has sent to the wrong home.
func (s *slot) forwardLocked(p *message) {
	switch to := s.route.direct.Load(); {
	case s.r.ended.Load():
		s.r.drop(p, DropEnded, ErrEnded)
		return
	case to.local():
		to.host.accept(p)
		return
	case to != nil:
		if err := s.sendOnceLocked(to, p); !retryable(err) {
			s.r.dropUnsent(p, err)
			return
		}
		s.pauseLocked()
	}
	s.r.enqueueOrDrop(&s.route.buffer, p)
	s.requestHomeLocked()
}

// passLocked delivers, sends or drops a charged message from the route's queues. It reports false if
// the message must stay queued.
func (s *slot) passLocked(to *destination, p *message, now time.Time) bool {
	var err error
	switch {
	case p.expired(now):
		s.r.dropCharged(DropExpired, context.DeadlineExceeded, *p)
		return true
	case to.local() && s.out.Resending() && !p.isMove():
		return false
	case to.local() && s.r.keepsLocally(p) && p.encode() == nil:
		s.tellKeptLocked(to, p)
		return true
	case to.local():
		to.host.resume(p)
		return true
	case p.receipt != nil && p.receipt.from.sender == s.r.self: // redelivery has already sent its copy
	case p.receipt != nil, p.isMove(), !s.r.keeps(to):
		err = s.sendOnceLocked(to, p)
	default:
		err = s.sendAtLeastOnceLocked(to, p)
		if err == nil {
			return true // it stays charged until it is acknowledged
		}
	}
	if retryable(err) {
		return false
	}
	s.r.refund(p)
	s.r.dropUnsent(p, err)
	return true
}

// redeliverLocked gives the home the unacknowledged messages that it lacks, and reports whether it has
// finished.
func (s *slot) redeliverLocked(to *destination, now time.Time) bool {
	if to.forwards { // it cannot deduplicate them
		s.out.removeAll(DropUnconfirmed, ErrUnconfirmed, func(*numbered) bool { return true })
	}
	return s.out.resend(to.epoch, now, func(k *numbered, after uint64) (err error) {
		if !to.local() {
			err = s.out.retransmit(to, k, after)
		} else if taken := to.host.take(s.r.restore(s.r.self, &k.Item), arrival{s.r.self, k.Number, after, k.Before > 0, false}); !taken {
			err = actor.ErrFull
		}
		if err == nil {
			s.r.metrics.Redeliveries.Add(1)
		}
		return err
	})
}

// bypassLocked sends asks of entities, with the other messages for the same recipients, to a host that is
// slow to hand the shard off: its drain may be waiting for them. See [drain].
func (s *slot) bypassLocked(now time.Time) {
	home, since, leaving := s.r.control.Leaving(s.shard) // beats run on the control loop
	if !leaving || now.Sub(since) < bypassAfter || s.out.Resending() || s.route.backlog.len() > 0 {
		return
	}
	needed := map[string]bool{}
	for _, p := range s.route.buffer.all() {
		if served(p.body.tracker(), serveEntities) {
			needed[p.id] = true
		}
	}
	s.route.buffer.offer(func(p *message) (taken bool) {
		if !needed[p.id] || p.expired(now) {
			return false
		}
		err := s.sendAtLeastOnceLocked(&destination{home: home.Node, epoch: home.Epoch}, p)
		needed[p.id] = err == nil // later messages must not overtake one that stays
		return err == nil
	})
}

// headerOf returns the header of an encoded message. It registers an ask of this node, which then fails
// if the node replier is removed. replier is zero if any later owner may reply.
func (s *slot) headerOf(p *message, replier troupe.ID) envelope.Header {
	e := envelope.Header{Kind: envelope.Message, Shard: int32(s.number), Remaining: remaining(p.deadline), ID: p.id}
	if p.origin != nil {
		e.Kind, e.Node, e.Correlation = envelope.Relayed, p.origin.asker, p.origin.correlation
	} else if p.receipt == nil {
		e.Correlation = p.expect(s.r.node, replier)
	}
	return e
}

// sendOnceLocked sends a message without keeping it. One with a receipt is part of a handoff backlog: it
// travels under the number of its original sender, which still keeps it.
func (s *slot) sendOnceLocked(to *destination, p *message) error {
	if err := p.encode(); err != nil {
		return err
	}
	e := s.headerOf(p, to.home)
	e.Epoch, e.Hops = to.epoch, p.hops
	if t := p.receipt; t != nil {
		e.Number, e.Sender, e.Flags = t.number, t.from.sender, envelope.FlagKept|envelope.FlagCarried|envelope.AskFlags(p.body.tracker())
		if t.ask != nil && t.ask.status {
			e.Flags |= envelope.FlagStatus
		}
		if t.repeat {
			e.Flags |= envelope.FlagRepeat
		}
	}
	b := s.r.frame()
	defer s.r.putFrame(b)
	*b = append(e.Append((*b)[:0]), p.payload...)
	err := s.send(to.home, *b, p.tag)
	if err == nil && p.receipt != nil {
		p.receipt.from.carried++
	}
	// An asker that keeps the message follows it by itself. Any other would take it for lost with this node.
	if err == nil && p.origin != nil && (p.receipt == nil || p.receipt.from.sender != p.origin.asker) {
		s.redirect(*p.origin, to.home)
	}
	return err
}

// sendAtLeastOnceLocked encodes and sends a charged message, and keeps it unless that fails.
func (s *slot) sendAtLeastOnceLocked(to *destination, p *message) error {
	if err := p.encode(); err != nil {
		return err
	}
	return s.sendKeptLocked(to, p, s.unackedOf(p))
}

// unackedOf returns the form in which an encoded message is kept.
func (s *slot) unackedOf(p *message) unacked {
	e := s.headerOf(p, troupe.ID{})
	e.Flags, e.Number = envelope.FlagKept, 1 // redelivery fills in the number
	b := s.r.frame()
	defer s.r.putFrame(b)
	*b = append(e.Append((*b)[:0]), p.payload...)
	m := s.r.newUnacked(p, *b, p.pending)
	if m.ask != nil {
		m.ask.correlation, m.ask.own = e.Correlation, e.Correlation != 0 && e.Asker(s.r.self) == s.r.self
	}
	return m
}

// sendKeptLocked gives m, which was made of p, to redelivery. Unless that fails, it consumes p's body.
func (s *slot) sendKeptLocked(to *destination, p *message, m unacked) error {
	number, err := s.out.send(to, m)
	switch {
	case err != nil:
		return err
	case m.ask == nil:
		p.body.recycle()
	case m.ask.own:
		m.ask.pending.OnEnd(func() { s.askEnded(number) })
	}
	if p.origin != nil {
		s.redirect(*p.origin, to.home)
	}
	s.r.schedule(&s.r.beating)
	return nil
}

// askEnded frees an ask that has just ended. Its caller may hold this or another slot's lock, so it
// does not wait for the lock; the next ask or beat frees what it misses.
func (s *slot) askEnded(number uint64) {
	if locked := s.mu.TryLock(); locked {
		defer s.mu.Unlock()
		s.out.remove(s.out.Get(number), "", nil)
	}
}
