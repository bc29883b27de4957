package shard

import (
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/cluster/window"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/protocol"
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

func (c *custody[M]) header(kind byte, epoch protocol.Epoch) []byte {
	return envelope.Header{Kind: kind, Shard: int32(c.s.number), Epoch: epoch, Node: c.sender}.Append(nil)
}

// poll asks the owner about the held messages, and reports whether the custody is still needed.
func (c *custody[M]) poll(now time.Time) bool {
	s := c.s
	if s.silentLocked(now) && now.Sub(c.heard) > s.r.typ.DeliverWithin {
		c.drop(DropUnconfirmed)
	}
	if len(c.held) == 0 {
		return now.Sub(c.heard) < s.r.typ.Retry // the transfer may still be going on
	}
	if rt := s.target; rt != nil {
		q := window.Question{First: c.held[0].number, Last: c.held[len(c.held)-1].number}
		if err := s.r.port.Send(rt.home, s.lane, window.AppendQuestion(c.header(envelope.ProxyQuestion, rt.epoch), q)); err != nil {
			s.r.drops.Add(DropQuestion)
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
		c.s.r.budget.Give(m.id, len(m.frame))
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
			e, message, _ := envelope.Parse(m.frame)
			e.Epoch, e.After, e.Flags = rt.epoch, after, e.Flags|envelope.FlagRepeat
			frame := append(e.Append(c.header(envelope.ProxyMessage, rt.epoch)), message...)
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
		r.budget.Give(m.id, len(m.frame))
		if c.passed {
			continue
		}
		_, encoded, _ := envelope.Parse(m.frame)
		letter := actor.DeadLetter{To: r.Describe(m.id), Reason: actor.Reason(why)}
		var err error
		if letter.Message, err = r.typ.Protocol.Decode(encoded, nil); err != nil {
			letter.Message = Unread{From: c.sender, Message: encoded, Err: err}
		}
		if r.dispensable(letter.Message) {
			r.drops.Add(why)
		} else {
			r.discard(c.sender, why, ErrUnconfirmed)
		}
		r.node.Home().System().Drop(letter)
	}
	c.held = nil
}
