package shard

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/cluster/node/remote"
	"github.com/troupe-go/troupe/shard/internal/budget"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/wire"
)

// A message is a user's message with its routing state.
type message struct {
	id   string
	body body
	hops uint8 // how often a node passed it on because it was not the home
	size int   // bytes charged to the budget; constant while it is charged
	tag  *tag  // nil without metadata
	*encoding

	// origin is where the ask of another node is answered; nil for a tell and for
	// an ask of this node.
	origin *origin

	// deadline is when the asker gives up; zero for a tell and for an ask without limit.
	deadline time.Time

	since   time.Time // about when it began to wait for a home; zero for not long
	receipt *receipt  // its sender keeps it, and this node has taken it
	arrival *arrival  // its sender keeps it, and this node has not taken it yet
	ask     *asked    // of another node, if it came from there just now
	unread  *Unread   // in place of the body, which could not be read
	inOrder bool      // it has been put in order: see Type.Order
}

// An encoding is the encoded form of a message.
type encoding struct {
	payload []byte       // wire name and payload
	pending wire.Pending // the ask that waits for an answer; nil for a tell

	// An ask of this node is registered once, and follows the request from home to home.
	home        troupe.ID
	correlation uint64
}

// An origin identifies an ask on the asking node. It is forwarded with the request, so that the new
// host replies directly.
type origin struct {
	asker       troupe.ID
	correlation uint64
}

// asked is the [wire.Replier] of a request from another node. It knows what must
// go on with the request when that is passed on.
type asked struct {
	origin
	node    node
	tracker askstate.Tracker // of the decoded request
	until   time.Time        // zero if the asker waits without limit
	kept    bool             // the sender keeps the request, and may ask for the answer again
	status  bool             // the sender wants status reports

	// The reply, readable once answered is set.
	payload  []byte // nil if it is not to be had again
	failure  error
	isAnswer bool // failure is the entity's own
	answered atomic.Bool
	short    [16]byte // the memory of a payload that fits

	reserved atomic.Bool // it is not handled yet, and has its place among the kept answers
}

// Reply implements wire.Replier.
func (a *asked) Reply(payload []byte) error {
	if a.kept && len(payload) <= maxAnswer {
		a.payload = append(a.short[:0], payload...) // not nil
	}
	a.answered.Store(true)
	return a.node.Reply(a.asker, a.correlation, payload)
}

// Fail implements wire.Replier.
func (a *asked) Fail(err error) error { return a.fail(err, false) }

// Answer implements wire.Replier.
func (a *asked) Answer(err error) error { return a.fail(err, true) }

func (a *asked) fail(err error, isAnswer bool) error {
	if a.kept {
		a.failure, a.isAnswer = err, isAnswer
	}
	a.answered.Store(true)
	return a.sendFailure(err, isAnswer)
}

func (a *asked) sendFailure(err error, isAnswer bool) error {
	reply := a.node.Replier(a.asker, a.correlation)
	if isAnswer {
		return reply.Answer(err)
	}
	return reply.Fail(err)
}

// repeatable reports whether the answer was given, and can be given again.
func (a *asked) repeatable() bool { return a.answered.Load() && (a.payload != nil || a.failure != nil) }

// repeat resends the reply. The asker ignores a duplicate.
func (a *asked) repeat() {
	if a.failure != nil {
		_ = a.sendFailure(a.failure, a.isAnswer) // neither returns an error for what the link does not take
		return
	}
	_ = a.node.Replier(a.asker, a.correlation).Reply(a.payload)
}

// Deadline is when the asker gives up.
func (a *asked) Deadline() (time.Time, bool) { return a.until, !a.until.IsZero() }

// Origin implements relayed.
func (a *asked) Origin() (asker troupe.ID, correlation uint64) { return a.asker, a.correlation }

// encode encodes the message, once. It fails for a message that cannot travel.
func (p *message) encode() error {
	if p.encoding != nil {
		return nil
	}
	message, pending, err := p.body.append(nil)
	if err != nil {
		return fmt.Errorf("encode %T: %w", p.body.value(), err)
	}
	p.bind(&encoding{payload: message, pending: pending})
	return nil
}

// isMove reports whether p is an [extension.MoveMessage].
func (p *message) isMove() bool { return p.receipt == nil && p.body.name() == extension.MoveMessage }

func (p *message) isAsk() bool { return !p.body.tracker().IsZero() }

// clone returns a copy that does not share the memory of a pooled frame.
func (s *encoding) clone() *encoding {
	return &encoding{slices.Clone(s.payload), s.pending, s.home, s.correlation}
}

func (p *message) bind(s *encoding) {
	p.encoding = s
	if s.pending != nil && p.origin == nil {
		if from, ok := s.pending.Replier().(remote.Forwarded); ok {
			p.origin = new(origin)
			p.origin.asker, p.origin.correlation = from.Origin()
		}
	}
	if s.pending != nil && p.deadline.IsZero() {
		p.deadline, _ = s.pending.Deadline()
	}
}

// content returns the user's message, or an [Unread] if it could not be decoded.
func (p *message) content() any {
	if p.unread != nil {
		return *p.unread
	}
	return p.body.value()
}

// overdue reports whether the message is this node's and has waited for a home since a time.
func (p *message) overdue(since time.Time) bool {
	return p.receipt == nil && !p.since.IsZero() && p.since.Before(since)
}

// expired reports whether p is an ask that expired or was cancelled before a handler received it.
func (p *message) expired(now time.Time) bool {
	ask := p.body.tracker()
	return (timing.Due(p.deadline, now) || ask.Abandoned()) && !ask.Started()
}

// cancelled reports whether p is an ask that its asker has given up before its deadline.
func (p *message) cancelled(now time.Time) bool {
	return p.body.tracker().Abandoned() && !timing.Due(p.deadline, now)
}

// cellReceipt returns p's receipt as an interface that is nil if there is none.
func (p *message) cellReceipt() extension.Receipt {
	switch {
	case p.receipt != nil:
		p.receipt.tag = p.tag
		return p.receipt
	case p.tag != nil:
		return p.tag
	}
	return nil
}

// remaining is the time until the deadline as it travels: zero means no limit.
func remaining(deadline time.Time) time.Duration {
	if deadline.IsZero() {
		return 0
	}
	return max(time.Until(deadline), time.Microsecond)
}

// setRemaining writes that time into an encoded header.
func setRemaining(frame []byte, deadline time.Time) {
	binary.BigEndian.PutUint64(frame[envelope.AtRemaining:], uint64(remaining(deadline).Microseconds()))
}

// expect returns the correlation id under which home will answer this node's ask;
// zero for a tell.
func (s *encoding) expect(n node, home troupe.ID) uint64 {
	switch {
	case s.pending == nil:
		return 0
	case s.correlation == 0:
		s.correlation = n.Expect(home, s.pending)
	case s.home != home:
		n.Redirect(s.correlation, home)
	}
	s.home = home
	return s.correlation
}

// A queue is messages in order. The zero value is empty and holds no memory.
type queue struct{ items []message }

func (q *queue) len() int { return len(q.items) }

func (q *queue) push(p ...message) { q.items = append(q.items, p...) }

// all returns the messages without removing them.
func (q *queue) all() []message { return q.items }

// take empties the queue and returns what was in it.
func (q *queue) take() (all []message) {
	all, q.items = q.items, nil
	return all
}

// popWhile gives the first message to consume and removes it, until consume refuses one.
func (q *queue) popWhile(consume func(*message) (taken bool)) {
	for q.len() > 0 {
		if taken := consume(&q.items[0]); !taken {
			return
		}
		q.items[0] = message{}
		q.items = q.items[1:]
	}
	q.items = nil
}

// offer gives every message to consume, once and in order. It removes and returns those that were taken.
func (q *queue) offer(consume func(*message) (taken bool)) (out []message) {
	kept := q.items[:0]
	for i := range q.items {
		if taken := consume(&q.items[i]); taken {
			out = append(out, q.items[i])
		} else {
			kept = append(kept, q.items[i])
		}
	}
	clear(q.items[len(kept):])
	if q.items = kept; q.len() == 0 {
		q.items = nil
	}
	return out
}

// takeOut removes and returns the messages that match. Use offer for a function with side effects.
func (q *queue) takeOut(match func(*message) bool) []message { return q.offer(match) }

// stamp records now as the start of the wait of the messages that have none yet.
func (q *queue) stamp(now time.Time) {
	for i := len(q.items) - 1; i >= 0 && q.items[i].since.IsZero(); i-- {
		q.items[i].since = now
	}
}

// abandoned reports whether a dropped message is only given back: its sender
// keeps it, and will find another owner.
func (p *message) abandoned(why Drop, err error) bool {
	return (p.receipt != nil || p.arrival != nil) && (why == DropEnded || errors.Is(err, actor.ErrStopped))
}

// A deposit is the receipt of a large local message: it keeps the message charged until handled.
type deposit struct {
	*tag
	budget *budget.Budget
	id     string
	size   int
}

func (d *deposit) Handled() { d.budget.Give(d.id, d.size) }
