package custody

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/message"
)

type state uint8

const (
	stateReceiving state = iota
	stateStandby
	stateActing
	stateRefused
	stateDone
)

// A custody is this node's copy of one leaving node's messages. It does no I/O.
type custody struct {
	name  member.ID
	state state
	since time.Time // when the last record of its transfer arrived, or when it ended

	holdings []*held
	adopted  []adoption // the holdings that this node has begun to send by itself

	line      []member.ID // all custodians, in order
	ahead     []member.ID // those of them that may still act before this node
	followers []member.ID // the other nodes that must hear of the end
	isInDoubt bool        // one that was ahead may have sent the messages
}

type held struct {
	message.Holding
	heard  time.Time // the owner's last report, or the start of the wait for one
	goneAt time.Time // when the owner was first seen gone; zero otherwise
}

type adoption struct {
	shard int
	mark  uint64
}

func (c *custody) isOver() bool { return c.state == stateRefused || c.state == stateDone }

// status returns what the custodian says about c.
func (c *custody) status() status {
	return [...]status{stateReceiving: willing, stateStandby: holding, stateActing: holding, stateRefused: refused, stateDone: done}[c.state]
}

// add takes the next message of the transfer, in which those of one holding come together.
func (c *custody) add(one message.Holding) {
	if n := len(c.holdings); n > 0 {
		if last := c.holdings[n-1]; last.Sender == one.Sender && last.Owner == one.Owner && last.Shard == one.Shard {
			last.Items = append(last.Items, one.Items...)
			return
		}
	}
	c.holdings = append(c.holdings, &held{Holding: one})
}

// seal completes the transfer. self must be in the line.
func (c *custody) seal(line []member.ID, self member.ID) {
	at := slices.Index(line, self)
	c.state, c.line = stateStandby, line
	c.ahead, c.followers = slices.Clone(line[:at]), slices.Clone(line[at+1:])
}

// skip records that a custodian will not act, or not any more.
func (c *custody) skip(node member.ID, mayHaveActed bool) {
	if i := slices.Index(c.ahead, node); i >= 0 {
		c.ahead = slices.Delete(c.ahead, i, i+1)
		c.isInDoubt = c.isInDoubt || mayHaveActed
	}
}

// takeOver makes this node the acting custodian.
func (c *custody) takeOver(now time.Time) {
	c.state = stateActing
	for _, h := range c.holdings {
		h.heard = now
		for i := range h.Items {
			if c.isInDoubt {
				h.Items[i].Flags |= envelope.FlagRepeat
			}
		}
	}
}

// takeAll removes and returns the messages that have not been adopted.
func (c *custody) takeAll() (all []message.Message) {
	for _, h := range c.holdings {
		all = append(all, h.take()...)
	}
	c.holdings = nil
	return all
}

func (h *held) take() (all []message.Message) {
	for _, item := range h.Items {
		all = append(all, item.Message)
	}
	h.Items = nil
	return all
}

// lastOpen returns the highest token of an open message, or zero if there is none.
func (h *held) lastOpen() (token uint64) {
	for i := range h.Items {
		token = max(token, h.Items[i].Token)
	}
	return token
}

// apply takes the owner's report, and returns the messages that it has handled.
func (h *held) apply(r *envelope.Report, now time.Time) (handled []message.Message) {
	h.heard = now
	kept := h.Items[:0]
	for _, item := range h.Items {
		switch outcome := r.OutcomeOf(h.Shard, item.Token); {
		case item.Token == 0, outcome == envelope.Open:
		case outcome == envelope.Handled:
			handled = append(handled, item.Message)
			continue
		case outcome == envelope.Doubtful:
			item.Token, item.Flags = 0, item.Flags|envelope.FlagRepeat
		default:
			item.Token = 0
		}
		kept = append(kept, item)
	}
	clear(h.Items[len(kept):])
	h.Items = kept
	return handled
}

// doubt follows the end of an owner that has not settled its open messages.
func (h *held) doubt(hasCrashed bool) {
	for i := range h.Items {
		item := &h.Items[i]
		if item.Token == 0 {
			continue
		}
		item.Token, item.Flags = 0, item.Flags|envelope.FlagRepeat
		if hasCrashed {
			item.Failures++
		}
	}
}

// union returns the nodes of a, and then those of b that a lacks.
func union(a, b []member.ID) []member.ID {
	added := slices.DeleteFunc(slices.Clone(b), func(node member.ID) bool { return slices.Contains(a, node) })
	return slices.Concat(a, added)
}
