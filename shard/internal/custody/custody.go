package custody

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/message"
)

// A state is that of one custody on one node. It is also the token of a record of KindStatus.
type state uint64

const (
	receiving state = iota + 1 // the node takes custodies, but has no complete copy of this one
	standby
	acting
	withdrawn // the node has never sent these messages, and never will
	settled   // no message is left
	replaced  // the acting custodian has left, and its own custody has the rest
	inherited // the same, but the news comes from a successor, because that node has left without a confirmation
)

func (s state) isHolding() bool { return s == standby || s == acting }

// isFinal reports whether the custody has ended on all nodes.
func (s state) isFinal() bool { return s == settled || s == replaced || s == inherited }

// A custody is this node's copy of one leaving node's messages. It does no I/O.
type custody struct {
	name  member.ID
	state state
	since time.Time // when the last record of a transfer arrived, or when the custody ended here
	terms

	// arriving has the incomplete transfers by their source. Several custodians can leave at once.
	arriving map[member.ID][]*held
	holdings []*held
	adopted  map[int][]key // by shard, the unsettled messages that this node's routes have taken

	goneAt map[member.ID]time.Time // when an owner or a custodian was first seen gone
}

// terms say when a custodian may act. They end each transfer.
type terms struct {
	line       []member.ID // the custodians in order, without those known to have withdrawn
	replaces   []member.ID // the older custodies that had these messages, and are not known to be replaced
	formerLine []member.ID // the custodians of those

	sendsFor time.Duration // how long the transfers to the line may go on after they have begun
}

type held struct {
	message.Holding
	heard time.Time // the owner's last report, or the start of the wait for one
}

// A key identifies a message in every copy.
type key struct {
	origin member.ID
	shard  int
	number uint64
}

func keyOf(shard int, m *message.Message) key { return key{*m.Origin, shard, m.Number} }

func newCustody(name member.ID, now time.Time) *custody {
	return &custody{name: name, state: receiving, since: now}
}

// add takes the next message of a transfer, in which those of one holding come together.
func (c *custody) add(from member.ID, one message.Holding) {
	all := c.arriving[from]
	if n := len(all); n > 0 {
		if last := all[n-1]; last.Sender == one.Sender && last.Owner == one.Owner && last.Shard == one.Shard {
			last.Items = append(last.Items, one.Items...)
			return
		}
	}
	if c.arriving == nil {
		c.arriving = map[member.ID][]*held{}
	}
	c.arriving[from] = append(all, &held{Holding: one})
}

// seal makes a transfer this node's copy, and returns the messages of any other transfers.
func (c *custody) seal(from member.ID, t terms) (surplus []message.Message) {
	complete := c.arriving[from]
	delete(c.arriving, from)
	surplus = c.takeAll()
	t.line = union(t.line, c.line) // those that have inquired already
	c.state, c.terms, c.holdings = standby, t, complete
	c.adopted, c.goneAt = map[int][]key{}, map[member.ID]time.Time{}
	return surplus
}

// ahead returns the custodians that precede a node, which must be in the line.
func (c *custody) ahead(node member.ID) []member.ID { return c.line[:slices.Index(c.line, node)] }

// putAhead makes sure that first precedes second, if both are in the line. It moves only the node that
// is not self, so that self keeps its order with all others.
func (c *custody) putAhead(first, second, self member.ID) {
	i, j := slices.Index(c.line, first), slices.Index(c.line, second)
	switch {
	case j < 0 || i <= j:
	case first == self:
		c.line = append(slices.Delete(c.line, j, j+1), second)
	default:
		c.line = slices.Insert(slices.Delete(c.line, i, i+1), j, first)
	}
}

// isGone reports whether a node has ended, and its last records have had time to arrive through others.
func (c *custody) isGone(view *member.View, node member.ID, now time.Time) bool {
	if member.Lives(view, node) {
		delete(c.goneAt, node)
		return false
	}
	if _, wasSeen := c.goneAt[node]; !wasSeen {
		c.goneAt[node] = now
	}
	return now.Sub(c.goneAt[node]) >= grace
}

// hasExited reports whether a node is known to have left gracefully. view may be nil.
func hasExited(view *member.View, node member.ID) bool {
	if view == nil {
		return false
	}
	end, _ := view.End(node)
	return end == member.Exited
}

// hasCrashed reports whether a node is known to have gone in any other way. view may be nil.
func hasCrashed(view *member.View, node member.ID) bool {
	if view == nil {
		return false
	}
	end, hasDeparted := view.End(node)
	return hasDeparted && end != member.Exited || member.StatusIn(view, node) == member.Down
}

// rivals returns the nodes that may be sending these messages, or may have caused others to send them.
func (c *custody) rivals(self member.ID) []member.ID {
	if len(c.replaces) > 0 {
		return union(c.ahead(self), []member.ID{c.name})
	}
	return c.ahead(self)
}

// hasOtherCustodian reports whether a node stays to send the messages, or is ahead and will report their loss.
func (c *custody) hasOtherCustodian(view *member.View, self member.ID) bool {
	stays := func(node member.ID) bool { return node != self && member.Stays(view, node) }
	lives := func(node member.ID) bool { return member.Lives(view, node) }
	return slices.ContainsFunc(c.line, stays) || slices.ContainsFunc(c.ahead(self), lives)
}

// takeOver makes this node the acting custodian.
func (c *custody) takeOver(isInDoubt bool, now time.Time) {
	c.state = acting
	for _, h := range c.holdings {
		h.heard = now
		for i := range h.Items {
			if isInDoubt {
				h.Items[i].Flags |= envelope.FlagRepeat
			}
		}
	}
}

// plainHoldings returns the messages that have not been adopted.
func (c *custody) plainHoldings() (all []message.Holding) {
	for _, h := range c.holdings {
		all = append(all, h.Holding)
	}
	return all
}

// count returns the number of unsettled messages.
func (c *custody) count() (n int) {
	for _, h := range c.holdings {
		n += len(h.Items)
	}
	for _, keys := range c.adopted {
		n += len(keys)
	}
	return n
}

// unsettled returns the keys of those messages.
func (c *custody) unsettled() (all []key) {
	for _, h := range c.holdings {
		for i := range h.Items {
			all = append(all, keyOf(h.Shard, &h.Items[i].Message))
		}
	}
	for _, keys := range c.adopted { // in any order
		all = append(all, keys...)
	}
	return all
}

// keepOnly removes and returns the messages that are not among the unsettled ones.
func (c *custody) keepOnly(unsettled map[key]bool) (removed []message.Message) {
	for _, h := range c.holdings {
		h.Items = slices.DeleteFunc(h.Items, func(item message.Item) bool {
			isSettled := !unsettled[keyOf(h.Shard, &item.Message)]
			if isSettled {
				removed = append(removed, item.Message)
			}
			return isSettled
		})
	}
	return removed
}

// takeAll removes and returns the messages that have not been adopted.
func (c *custody) takeAll() (all []message.Message) {
	for _, transfer := range c.arriving { // in any order
		c.holdings = append(c.holdings, transfer...)
	}
	for _, h := range c.holdings {
		all = append(all, h.take()...)
	}
	c.arriving, c.holdings, c.adopted = nil, nil, nil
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
func (h *held) doubt(isFailure bool) {
	for i := range h.Items {
		item := &h.Items[i]
		if item.Token == 0 {
			continue
		}
		item.Token, item.Flags = 0, item.Flags|envelope.FlagRepeat
		if isFailure {
			item.Failures++
		}
	}
}

// union returns the nodes of a, and then those of b that a lacks.
func union(a, b []member.ID) []member.ID {
	added := slices.DeleteFunc(slices.Clone(b), func(node member.ID) bool { return slices.Contains(a, node) })
	return slices.Concat(a, added)
}

func without(nodes []member.ID, node member.ID) []member.ID {
	return slices.DeleteFunc(nodes, func(other member.ID) bool { return other == node })
}
