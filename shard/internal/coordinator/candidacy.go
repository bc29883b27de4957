package coordinator

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A candidacy decides whether this node leads, and with which term. The invariant is that only the
// oldest eligible member has a term, and that each term is above all that this node has heard of.
//
// With a store, a term is reserved there before it is claimed. No two coordinators then have the same
// one, even if no node that knew the earlier one is left. An outage of the store must not stop work that
// needs no store, so after ReserveWithin the node leads with an unconfirmed term. It keeps asking, and
// begins a confirmed term as soon as the store answers. No shard moves for that.
type candidacy struct {
	self member.ID
	set  *Settings

	state       candidacyState
	highestTerm uint64 // the highest that any node has mentioned

	claimAt  time.Time     // when backingOff ends
	yieldsTo member.ID     // a younger coordinator whose removal ends backingOff early; zero for none
	backoff  time.Duration // the length of the next backingOff

	minTerm    uint64    // what the store is asked for, while awaitingStore or leadingUnconfirmed
	giveUpAt   time.Time // when awaitingStore ends
	retryAt    time.Time // when a failed request is repeated; zero for none
	isInFlight bool      // a request is unanswered; it may be from an earlier state
	request    uint64    // for Output.Reserve
}

type candidacyState uint8

const (
	follower           candidacyState = iota // another member is the oldest
	backingOff                               // a region has refused this node's last term
	awaitingStore                            // the store is asked for a term
	leading                                  // the term is reserved, or there is no store
	leadingUnconfirmed                       // the store has not reserved the term in time
)

// A termStart tells the core to begin a term. The zero value means that none begins.
type termStart struct {
	number     uint64
	firstCount uint64 // the term's epochs count up from here
}

// hear records a term that another node or the replicated record knows.
func (c *candidacy) hear(term uint64) { c.highestTerm = max(c.highestTerm, term) }

// follow records that this node is not the oldest eligible member.
func (c *candidacy) follow() {
	c.enter(follower)
	c.backoff = 0
}

// stand takes a view in which this node is the oldest eligible member, although it has no term.
func (c *candidacy) stand(now time.Time, view *member.View) termStart {
	isRivalGone := c.state == backingOff && !c.yieldsTo.IsZero() && !member.Stays(view, c.yieldsTo)
	if c.state != follower && !isRivalGone {
		return termStart{}
	}
	return c.claim(now, view)
}

// claim chooses the next term, and either starts it or asks the store for it.
//
// Only the regions that obey a term remember it, so a coordinator that dies before any has heard it
// takes its term along. Its successor is younger, however, and a term of at least the successor's
// UpNumber is higher than that lost one.
func (c *candidacy) claim(now time.Time, view *member.View) termStart {
	self, _ := view.SelfMember()
	c.highestTerm = max(c.highestTerm+1, uint64(self.UpNumber))
	if !c.set.Stored {
		c.enter(leading)
		return termStart{number: c.highestTerm}
	}
	c.enter(awaitingStore)
	c.minTerm, c.giveUpAt = c.highestTerm, now.Add(c.set.ReserveWithin)
	c.askStore()
	return termStart{}
}

// reserved takes the store's answer, which is zero after a failure.
func (c *candidacy) reserved(now time.Time, term uint64) termStart {
	c.isInFlight = false
	isOvertaken := term < c.minTerm || c.highestTerm > c.minTerm && term <= c.highestTerm
	switch {
	case !c.needsStore():
	case term == 0:
		c.retryAt = now.Add(c.set.Retry / 4)
	case isOvertaken:
		c.minTerm = c.highestTerm + 1
		c.askStore()
	default:
		c.highestTerm = term
		c.enter(leading)
		return termStart{number: term}
	}
	return termStart{}
}

// superseded ends a term that a region has refused in favour of a rival, which may be unknown. The
// first time, this node claims again at once. Further refusals make it wait longer each time, because
// the membership will soon leave only one of the two.
//
// A younger member leads only when all older ones are leaving or downed, so this node is about to learn
// that of itself. That takes at most the downing margin, and it must not claim until then. No survivor
// might hear of its new term, and the successor's epochs would then be lower than its own.
func (c *candidacy) superseded(now time.Time, view *member.View, rival member.ID) {
	c.enter(backingOff)
	c.claimAt = now.Add(c.backoff)
	c.backoff = max(c.set.tickInterval(), timing.Double(c.backoff, c.set.Retry))
	self, _ := view.SelfMember()
	if m, isMember := view.Member(rival); isMember && self.CompareAge(m) < 0 {
		c.yieldsTo = rival
		c.claimAt = now.Add(max(c.set.Margin(len(view.Members)), c.set.Retry))
	}
}

// recovered records that all hosts have accepted the current term.
func (c *candidacy) recovered() { c.backoff = 0 }

// tick ends a backoff, gives up waiting for the store, or asks the store again.
func (c *candidacy) tick(now time.Time, view *member.View, out *outbox) termStart {
	var start termStart
	if timing.Due(c.claimAt, now) {
		start = c.claim(now, view)
	}
	if c.state == awaitingStore && !now.Before(c.giveUpAt) {
		start = c.leadUnconfirmed()
		out.emit(TermUnconfirmed{Term: start.number})
	}
	if timing.Due(c.retryAt, now) {
		c.askStore()
	}
	return start
}

// leadUnconfirmed starts a term that another coordinator may have too. Its epochs count from 31 bits
// of this node's UID, so that they differ from that coordinator's.
func (c *candidacy) leadUnconfirmed() termStart {
	c.hear(c.minTerm)
	c.state, c.giveUpAt, c.minTerm = leadingUnconfirmed, time.Time{}, c.highestTerm+1
	firstCount := uint64(c.self.UID) << (protocol.CountBits + 1) >> 1 // the highest bit stays clear
	return termStart{number: c.highestTerm, firstCount: firstCount}
}

// enter changes the state, and clears the timers and the request of the previous one.
func (c *candidacy) enter(state candidacyState) {
	c.state = state
	c.claimAt, c.yieldsTo = time.Time{}, member.ID{}
	c.minTerm, c.giveUpAt, c.retryAt, c.request = 0, time.Time{}, time.Time{}, 0
}

func (c *candidacy) needsStore() bool {
	return c.state == awaitingStore || c.state == leadingUnconfirmed
}

// askStore requests minTerm, unless a request is in flight, whose answer may be high enough.
func (c *candidacy) askStore() {
	if !c.isInFlight {
		c.isInFlight, c.retryAt, c.request = true, time.Time{}, c.minTerm
	}
}

// takeRequest returns the term to ask the store for, or zero.
func (c *candidacy) takeRequest() uint64 {
	request := c.request
	c.request = 0
	return request
}

func (c *candidacy) wake() time.Time { return timing.Earliest(c.claimAt, c.giveUpAt, c.retryAt) }

// why returns the wait for the store, if there is one.
func (c *candidacy) why() (w member.Wait, isWaiting bool) {
	w = member.Wait{What: member.WaitStore, Why: "the store has to raise the term of this node, which coordinates", Until: c.giveUpAt}
	if c.state == leadingUnconfirmed {
		w.Why = "this node coordinates by a term that the store has not raised yet"
		w.Act = "see why the store does not answer"
	}
	return w, c.needsStore()
}
