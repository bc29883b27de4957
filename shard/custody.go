package shard

import (
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/window"
)

// A custody holds the unacknowledged messages that a node which has left had sent to one shard.
// This node polls the shard's owner about them and redelivers them under the original sender's
// identity and numbers, so the owner deduplicates them as usual. The slot's lock guards it.
type custody[M any] struct {
	s      *slot[M]
	sender troupe.ID
	held   []entrusted // in order
	last   uint64      // the highest number ever held
	heard  time.Time   // when an owner last responded
	epoch  protocol.Epoch
	owners int  // that needed a redelivery since the last acknowledgement
	passed bool // other nodes have copies, because this one is leaving too
}

type entrusted struct {
	number uint64
	id     string
	frame  []byte
}

// receiveCustody handles the frames of this file. Each wraps another frame or a body, and names
// the original sender in e.node.
func (s *slot[M]) receiveCustody(from troupe.ID, e envelope, body []byte) error {
	switch e.kind {
	case frameProxyQuestion:
		q, err := window.DecodeQuestion(body)
		if err == nil {
			s.answerProxy(from, e, q)
		}
		return err
	case frameProxyAnswer:
		all, err := window.DecodeConfirmations(body)
		s.mu.Lock()
		defer s.mu.Unlock()
		if c := s.custodies[e.node]; c != nil && len(all) == 1 {
			c.answered(all[0])
		}
		return err
	}
	inner, message, err := openEnvelope(body)
	switch {
	case err != nil:
		return err
	case inner.flags&flagKept == 0:
		return ErrEnvelope
	case e.kind == frameProxyMessage:
		s.r.receiveMessage(e.node, s, inner, message)
	case s.hold(e.node, inner, body):
		ack := envelope{kind: frameEntrustAck, shard: e.shard, correlation: e.correlation}
		_ = s.r.port.Send(from, s.lane, ack.append(nil)) // the leaving node retries
	}
	return nil
}

// hold takes custody of a message, unless an earlier one is missing or there is no capacity.
func (s *slot[M]) hold(sender troupe.ID, e envelope, frame []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.custodies[sender]
	if c == nil {
		c = &custody[M]{s: s, sender: sender}
	}
	switch {
	case s.r.sealed.Load() || s.r.ended.Load() || s.r.control.disagrees.Load() || e.after > c.last:
		return false
	case e.number <= c.last:
		return true
	case !s.r.overdraw(e.id, len(frame)):
		return false
	}
	if s.custodies == nil {
		s.custodies = map[troupe.ID]*custody[M]{}
	}
	s.custodies[sender] = c
	c.held, c.last, c.heard = append(c.held, entrusted{e.number, e.id, slices.Clone(frame)}), e.number, time.Now()
	s.want()
	s.r.keepBeating()
	return true
}

// answerProxy reports to a custodian which messages of e.node were handled and which are missing.
func (s *slot[M]) answerProxy(from troupe.ID, e envelope, q window.Question) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.hostOf(from, e.epoch)
	if h == nil || !h.await.IsZero() {
		return
	}
	of := s.inbound(e.node)
	of.keepFor(s.r.typ.DeliverWithin)
	c := window.Confirmation{Shard: e.shard, Epoch: h.epoch}
	c.Done, c.Again = of.in.Asked(q.First, q.Last)
	e.kind = frameProxyAnswer
	if err := s.r.port.Send(from, s.lane, window.AppendConfirmations(e.append(nil), []window.Confirmation{c})); err != nil {
		s.r.counts.add(DropConfirm)
	}
}

func (c *custody[M]) header(kind byte, epoch protocol.Epoch) []byte {
	return envelope{kind: kind, shard: int32(c.s.number), epoch: epoch, node: c.sender}.append(nil)
}

// poll asks the owner about the held messages, and reports whether the custody is still needed.
func (c *custody[M]) poll(now time.Time) bool {
	s := c.s
	if now.Sub(c.heard) > s.r.typ.DeliverWithin {
		c.drop(DropUnconfirmed)
	}
	if len(c.held) == 0 {
		return now.Sub(c.heard) < s.r.typ.Retry // the transfer may still be going on
	}
	if rt := s.target; rt != nil {
		q := window.Question{First: c.held[0].number, Last: c.held[len(c.held)-1].number}
		if err := s.r.port.Send(rt.home, s.lane, window.AppendQuestion(c.header(frameProxyQuestion, rt.epoch), q)); err != nil {
			s.r.counts.add(DropQuestion)
		}
	}
	return true
}

func (c *custody[M]) answered(a window.Confirmation) {
	c.heard = time.Now()
	c.held = slices.DeleteFunc(c.held, func(m entrusted) bool {
		for len(a.Done) > 0 && a.Done[0].Hi < m.number {
			a.Done = a.Done[1:]
		}
		if len(a.Done) == 0 || m.number < a.Done[0].Lo {
			return false
		}
		c.owners = 0
		c.s.r.room.Give(m.id, len(m.frame))
		return true
	})
	if rt := c.s.target; a.Again > 0 && rt != nil && rt.epoch == a.Epoch {
		c.redeliver(rt, a.Again)
	}
}

func (c *custody[M]) redeliver(rt *route[M], from uint64) {
	if c.epoch != rt.epoch {
		c.epoch = rt.epoch
		if c.owners++; c.owners >= maxOwners {
			c.drop(DropPoison)
		}
	}
	var after uint64
	for _, m := range c.held {
		if m.number >= from {
			e, message, _ := openEnvelope(m.frame)
			e.epoch, e.after, e.flags = rt.epoch, after, e.flags|flagRepeat
			frame := append(e.append(c.header(frameProxyMessage, rt.epoch)), message...)
			if c.s.r.port.Send(rt.home, c.s.lane, frame) != nil {
				return // the next poll continues
			}
		}
		after = m.number
	}
}

// drop turns the held messages into dead letters, unless other nodes have copies.
func (c *custody[M]) drop(why Drop) {
	r := c.s.r
	for _, m := range c.held {
		r.room.Give(m.id, len(m.frame))
		if c.passed {
			continue
		}
		_, encoded, _ := openEnvelope(m.frame)
		letter := actor.DeadLetter{To: r.Describe(m.id), Reason: actor.Reason(why)}
		var err error
		if letter.Message, err = r.typ.Protocol.Decode(encoded, nil); err != nil {
			letter.Message = Unread{From: c.sender, Message: encoded, Err: err}
		}
		r.discard(c.sender, why, ErrUnconfirmed)
		r.node.Home().System().Drop(letter)
	}
	c.held = nil
}
