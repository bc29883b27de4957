package shard

import (
	"cmp"
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/cluster/window"
	"github.com/troupe-go/troupe/shard/internal/budget"
	"github.com/troupe-go/troupe/shard/internal/control"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/transfer"
)

// A custody holds the unacknowledged messages that nodes which have left had sent to one shard. It
// polls the shard's owner about them, and redelivers those that the owner lacks. It only sends on the
// link and uses the budget, and never decodes a message. The slot's lock guards it.
//
// Invariants:
//
//   - A message keeps its original sender and number. The owner therefore deduplicates it as usual,
//     although several nodes have custody of it.
//   - The messages of a sender are held in order, and none is accepted before its predecessor.
//   - A held message is charged to the budget until it is acknowledged or dropped.
type custody struct {
	link    *link
	budget  *budget.Budget
	env     custodyEnv
	senders map[troupe.ID]*departed // independent of each other, so their order does not matter
}

// A custodyEnv is what a custody needs of its router.
type custodyEnv interface {
	// overdraw charges a message to the budget, and reports whether there was capacity.
	overdraw(id string, size int) bool
	// hasFailed reports whether a former owner may have crashed.
	hasFailed(node troupe.ID) bool
	// dropHeld makes a dead letter of a message.
	dropHeld(sender troupe.ID, frame []byte, why Drop)
}

// A departed is what a custody has of one sender.
type departed struct {
	held          []heldMessage
	last          uint64    // the highest number ever held
	heard         time.Time // when the sender or an owner was last heard from
	first, latest *ownerLog // the owners that have needed a redelivery since the last acknowledgement
	entrusted     bool      // other nodes have copies, because this one is leaving too
}

type heldMessage struct {
	number uint64
	id     string
	frame  []byte
}

func (c *custody) empty() bool { return len(c.senders) == 0 }

// hold takes a copy of a frame whose header is e. It reports false if an earlier message is missing
// or there is no capacity. A repeat is accepted, and has no effect.
func (c *custody) hold(sender troupe.ID, e envelope.Header, frame []byte, now time.Time) bool {
	d := cmp.Or(c.senders[sender], new(departed))
	if gap, repeat := e.After > d.last, e.Number <= d.last; gap || repeat {
		return !gap
	}
	if charged := c.env.overdraw(e.ID, len(frame)); !charged {
		return false
	}
	d.held = append(d.held, heldMessage{e.Number, e.ID, slices.Clone(frame)})
	d.last, d.heard = e.Number, now
	setIn(&c.senders, sender, d)
	return true
}

// expire gives up the messages about which nothing was heard since a time.
func (c *custody) expire(before time.Time) {
	for sender, d := range c.senders {
		if d.heard.Before(before) {
			c.drop(sender, DropUnconfirmed)
		}
	}
}

// poll asks the owner, unless that is nil, about the held messages. It forgets a sender that has none
// and has been quiet since a time; until then, its transfer may still be going on.
func (c *custody) poll(owner *destination, quietSince time.Time) {
	for sender, d := range c.senders {
		switch {
		case len(d.held) == 0 && !d.heard.After(quietSince):
			delete(c.senders, sender)
		case len(d.held) > 0 && owner != nil:
			q := window.Question{First: d.held[0].number, Last: d.held[len(d.held)-1].number}
			c.link.sendOrCount(owner.home, window.AppendQuestion(c.link.header(envelope.ProxyQuestion, owner.epoch, sender), q), control.DropQuestion)
		}
	}
}

// receive applies the answer to a poll. Only the current owner, which may be nil, gets a redelivery.
func (c *custody) receive(sender troupe.ID, a window.Confirmation, owner *destination, now time.Time) {
	d := c.senders[sender]
	if d == nil {
		return
	}
	var open []heldMessage
	for _, m := range d.held {
		for len(a.Done) > 0 && a.Done[0].Hi < m.number {
			a.Done = a.Done[1:]
		}
		if len(a.Done) == 0 || m.number < a.Done[0].Lo {
			open = append(open, m)
			continue
		}
		d.first, d.latest = nil, nil
		c.budget.Give(m.id, len(m.frame))
	}
	d.held, d.heard = open, now
	if a.Again > 0 && owner != nil && owner.epoch == a.Epoch {
		c.redeliver(sender, owner, a.Again)
	}
}

// redeliver sends a sender's messages from the number first on.
func (c *custody) redeliver(sender troupe.ID, to *destination, first uint64) {
	d := c.senders[sender]
	// The owner to which the sender itself has sent the messages counts too.
	if 1+d.first.failures(c.env.hasFailed) >= maxOwners {
		c.drop(sender, DropPoison)
	}
	d.latest = d.latest.extend(to.home)
	d.first = cmp.Or(d.first, d.latest)
	var after uint64
	for _, m := range d.held {
		if m.number >= first {
			e, payload, _ := envelope.Parse(m.frame)
			e.Epoch, e.After, e.Flags = to.epoch, after, e.Flags|envelope.FlagRepeat
			frame := append(e.Append(c.link.header(envelope.ProxyMessage, to.epoch, sender)), payload...)
			if err := c.link.send(to.home, frame, nil); err != nil {
				return // the next poll continues
			}
		}
		after = m.number
	}
}

// entrust adds all held messages to t, because this node is leaving too. commit records that other
// nodes have taken them.
func (c *custody) entrust(t *transfer.Transfer) (commit func()) {
	for sender, d := range c.senders {
		var after uint64
		for _, m := range d.held {
			t.Add(c.link.lane, sender, m.frame, m.number, after)
			after = m.number
		}
	}
	return func() {
		for _, d := range c.senders {
			d.entrusted = true
		}
	}
}

// abandon gives up all messages when the node ends.
func (c *custody) abandon() {
	for sender := range c.senders {
		c.drop(sender, DropUnconfirmed)
	}
}

// drop refunds a sender's messages. They become dead letters, unless other nodes have copies.
func (c *custody) drop(sender troupe.ID, why Drop) {
	d := c.senders[sender]
	for _, m := range d.held {
		c.budget.Give(m.id, len(m.frame))
		if !d.entrusted {
			c.env.dropHeld(sender, m.frame, why)
		}
	}
	d.held = nil
}
