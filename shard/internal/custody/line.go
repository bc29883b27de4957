package custody

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/envelope"
)

// This file has what the custodians of one custody say to each other.

// inquire asks the custodians that are ahead for their state.
func (k *Custodian) inquire(c *custody) {
	for _, node := range c.ahead(k.Self) {
		if member.Lives(k.Routes.View(), node) && k.Links.Link(node).Silence() < beatEvery {
			k.send(node, record(envelope.KindInquiry, uint64(c.count()), c.name), nil)
		}
	}
}

// answer takes the inquiry of a custodian that stands by with a number of copies.
func (k *Custodian) answer(from member.ID, c *custody, copies uint64, now time.Time) {
	c.line = union(c.line, []member.ID{from})
	status := c.status()
	switch {
	case c.state == receiving && now.Sub(c.since) >= grace:
		// A transfer that has stopped is refused for good, so that only one of the two nodes acts.
		k.end(c, withdrawn, now)
		return
	case c.state == standby && from.Compare(k.Self) < 0:
		c.putAhead(from, k.Self, k.Self)
	case c.state == acting && uint64(c.count()) < copies:
		status = appendKeys(status, c.unsettled())
	}
	k.send(from, status, nil)
}

// hear takes another custodian's state.
func (k *Custodian) hear(from, name member.ID, theirs state, in *fields.Reader, now time.Time) error {
	switch c := k.custodies[name]; {
	case theirs.isFinal():
		return k.hearEnd(k.custodyOf(name, now), theirs, in, now)
	case c == nil:
	case theirs == withdrawn && from != k.Self:
		c.line = without(c.line, from)
	case c.state != standby:
	case theirs == standby && k.Self.Compare(from) < 0: // it has let this node pass; see answer
		c.putAhead(k.Self, from, k.Self)
	case theirs == acting && len(in.Data) > 0:
		unsettled, err := parseKeys(in)
		if err != nil {
			return err
		}
		k.refund(c.keepOnly(unsettled))
	}
	return nil
}

// hearEnd takes the end of a custody. That can overtake its transfer, and can reach a node outside its line.
func (k *Custodian) hearEnd(c *custody, final state, in *fields.Reader, now time.Time) error {
	t, err := parseTerms(in)
	if err != nil {
		return err
	}
	k.meet(c, t.line)
	if c.state.isFinal() {
		return nil
	}
	k.end(c, final, now)
	for _, next := range k.custodies { // in any order
		if next.state == standby && slices.Contains(next.replaces, c.name) {
			k.advance(next, now)
		}
	}
	return nil
}

// meet appends the unknown ones among some custodians to the line, and tells them if the custody has ended.
func (k *Custodian) meet(c *custody, nodes []member.ID) {
	known := len(c.line)
	c.line = union(c.line, nodes)
	if c.state.isFinal() {
		k.announce(c, c.line[known:])
	}
}

// end frees the copies of a custody without dead letters, because another node has them or they are settled.
//
// Each node tells its whole line, also if it only passes the news on. A custodian that is cut off from the
// acting one would otherwise take over when that has left, and repeat the messages.
func (k *Custodian) end(c *custody, last state, now time.Time) {
	k.refund(c.takeAll())
	c.state, c.since = last, now
	k.announce(c, c.line)
}

func (k *Custodian) announce(c *custody, to []member.ID) {
	status := c.status()
	for _, node := range to {
		if node != k.Self && member.Lives(k.Routes.View(), node) {
			k.send(node, status, nil)
		}
	}
}

// endFormer ends the custodies that c replaces, if its node has exited without doing so. That node has then
// got no confirmation in time, and their standbys would soon send the messages too. One may have begun
// already, so this is not the news that c waits for. After a crash, the standbys keep their copies,
// because the transfer may have reached only this node.
func (k *Custodian) endFormer(c *custody, now time.Time) {
	if !hasExited(k.Routes.View(), c.name) {
		return
	}
	for _, name := range c.replaces {
		if former := k.custodyOf(name, now); !former.state.isFinal() {
			former.line = union(former.line, c.formerLine)
			k.end(former, inherited, now)
		}
	}
}

// takeOverIfDue makes this node act once all its rivals are gone. Any of them may have sent the messages.
func (k *Custodian) takeOverIfDue(c *custody, now time.Time) {
	c.replaces = slices.DeleteFunc(c.replaces, func(name member.ID) bool {
		old := k.custodies[name]
		return old != nil && old.state == replaced
	})
	// A node that joins the type during a transfer still gets it. A member that pauses can exceed its deadline.
	transferHasEnded := now.Sub(c.since)-joinGrace >= c.sendsFor && !member.Lives(k.Routes.View(), c.name)
	rivals, gone := c.rivals(k.Self), 0
	for _, node := range rivals {
		// A node that was put in the line without an answer may lack the type. It would never withdraw.
		neverActs := transferHasEnded && lacksType(k.Routes.View(), k.Links, node)
		if c.isGone(k.Routes.View(), node, now) || neverActs {
			gone++
		}
	}
	if gone == len(rivals) {
		c.takeOver(gone > 0, now)
	}
}
