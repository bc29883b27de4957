package outbound

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/call"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/message"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/transport"
)

// A Route knows where one shard's messages go, and queues them while they cannot go there.
//
//	homeless -> paused   SetTarget
//	paused -> open       Flush has sent everything
//	open -> paused       Pause, or a message could not be sent
//	any -> homeless      Clear
//	any -> sealed        Entrust has taken messages; the route never sends again
//
// It is open only while nothing is queued, so a new message overtakes nothing. Queued messages are
// charged, and leave in this order: moves, recalled messages, the backlog, the buffer.
type Route struct {
	out    *outlet
	target *Destination // nil while the route is homeless

	recalled message.Queue // what has been sent before, and must be sent again
	backlog  message.Queue // what this node's entities left unhandled when the shard stopped here

	// Buffer has what was sent while the route was not open. A draining host may take messages from it.
	Buffer message.Queue

	owesEnd  bool // the target awaits a marker behind the backlog
	isSealed bool
	liveness liveness
}

// Init prepares the route of a shard.
func (r *Route) Init(s *Sender, shard int) { r.out = s.outlets.of(s, shard) }

// Target returns the shard's destination, or nil.
func (r *Route) Target() *Destination { return r.target }

// Direct returns the destination if the route is open, and otherwise nil. It needs no lock.
func (r *Route) Direct() *Destination {
	if w := r.out.direct.Load(); w != nil {
		return &w.to
	}
	return nil
}

// Queued returns the number of messages that wait in the route's queues.
func (r *Route) Queued() int { return r.recalled.Len() + r.backlog.Len() + r.Buffer.Len() }

// Pause makes new messages wait in the buffer, and keeps the target.
func (r *Route) Pause() { r.out.direct.Store(nil) }

// Clear pauses the route and forgets its target. Queued and unsettled messages stay.
func (r *Route) Clear() {
	r.Pause()
	r.target, r.owesEnd = nil, false
}

// SetTarget gives the route a destination. A Flush must follow. With owesEnd, the destination awaits
// this node's backlog.
func (r *Route) SetTarget(to Destination, owesEnd bool) {
	r.Pause()
	r.target, r.owesEnd = &to, owesEnd
}

// Mark tells the host of a handoff that this node has sent its last message. The route must be paused.
func (r *Route) Mark(host member.ID, attempt protocol.Epoch) {
	r.out.inspect(func(w *window) { w.isMarked = w.isMarked || w.to.Home == host })
	r.notify(host, envelope.KindMarker, attempt)
}

func (r *Route) notify(to member.ID, kind call.Kind, e protocol.Epoch) {
	r.out.notify(to, envelope.Notice{Shard: r.out.shard, Epoch: e}.Record(kind))
}

// AddBacklog queues a charged message that this node's host has left.
func (r *Route) AddBacklog(m message.Message) { r.backlog.Push(m) }

// TrySend sends an encoded and charged message if its route is open and leads to another node. It needs
// no lock. If it reports false without an error, the caller still has m, and must take the lock.
func (s *Sender) TrySend(m *Pending) (sent bool, err error) {
	o := s.outlets.find(m.shard)
	w := o.direct.Load()
	if w == nil || !w.isAway {
		return false, nil
	}
	var request envelope.Request
	err = o.send(w, m, true, &request)
	if err != nil && !errors.Is(err, transport.ErrFull) {
		return false, nil
	}
	return err == nil, err
}

// Send sends a charged message to the destination of the last Flush, or of Bypass, and keeps it. It
// reports false if the message must wait. For this node itself it only fills in request, which the
// caller must give to the receiving half.
func (r *Route) Send(m *message.Message, request *envelope.Request) (taken bool) {
	if err := m.Encode(); err != nil {
		r.out.sender.Accounts.DropCharged(message.DropUnsent, err, *m)
		return true
	}
	p := newPending(r.out.shard, m.ID, m.Tag)
	p.Message = *m
	p.Body = nil
	if m.IsMove() { // it is useless unless it is the first message of its entity
		p.Flags |= envelope.FlagOnce
	}
	if err := r.out.send(r.out.window, p, false, request); err != nil {
		p.Extract()
		return false
	}
	return true
}

// Recall takes back the messages that must be sent again, and reports whether the route may send to
// its target. A homeless route only collects them, so that they expire like the queued ones.
func (r *Route) Recall(now time.Time) (mayProceed bool) {
	if r.isSealed {
		return false
	}
	back, mayProceed := r.out.recall(r.target, now)
	if len(back) > 0 {
		r.recalled.Prepend(back)
	}
	if !mayProceed {
		r.Pause()
	}
	return mayProceed && r.target != nil
}

// Flush gives the queued messages to pass in order, and opens the route. It reports false if pass has
// refused one. Recall must have allowed it. Moves go first, because each must be the first message
// of its entity's next incarnation.
func (r *Route) Flush(now time.Time, pass func(*message.Message) (taken bool)) (isOpen bool) {
	w := r.out.bind(*r.target)
	unlessExpired := func(m *message.Message) bool {
		if !m.IsExpired(now) {
			return pass(m)
		}
		r.out.sender.Accounts.DropCharged(message.DropExpired, context.DeadlineExceeded, *m)
		return true
	}
	moves := message.QueueOf(r.backlog.TakeOut((*message.Message).IsMove))
	if !moves.PopWhile(unlessExpired) {
		r.backlog.Prepend(moves.Take())
		return false
	}
	if !r.recalled.PopWhile(unlessExpired) || !r.backlog.PopWhile(unlessExpired) || !r.Buffer.PopWhile(unlessExpired) {
		return false
	}
	if r.owesEnd {
		r.owesEnd = false
		r.notify(r.target.Home, envelope.KindBacklogEnd, r.target.Epoch)
	}
	r.out.inspect(func(w *window) { w.isMarked = false }) // that handoff has been abandoned
	r.out.direct.Store(w)
	return true
}

// HasOlder reports whether messages that are older than the buffer's must still be sent, or may have to be.
// Those that are open at the destination to are not such messages.
func (r *Route) HasOlder(to Destination) (found bool) {
	r.out.inspect(func(w *window) {
		found = w.counts[returned] > 0 || w.isLost || w.to != to && w.counts[open] > 0
	})
	return found || r.isSealed || r.recalled.Len()+r.backlog.Len() > 0
}

// Bypass makes Send go to a host that is still handing the shard off, and reports whether the buffer's
// messages can go there without overtaking others.
func (r *Route) Bypass(host Destination) bool {
	if r.target != nil || r.HasOlder(host) {
		return false
	}
	r.out.bind(host)
	return true
}

// TakeQueued removes all queued messages, and returns them oldest first.
func (r *Route) TakeQueued() []message.Message {
	return r.takeQueued(func(*message.Message) bool { return true })
}

func (r *Route) takeQueued(match func(*message.Message) bool) []message.Message {
	return slices.Concat(r.recalled.TakeOut(match), r.backlog.TakeOut(match), r.Buffer.TakeOut(match))
}

// A Status is a snapshot of a route.
type Status struct {
	Queued     int  // the messages in its queues
	Backlog    int  // those of them that this node's host has left
	Unsettled  int  // the sent messages that are open or returned
	Unanswered int  // the handled asks that await their reply
	IsBlocked  bool // the owner has returned a message, has lost the shard or is gone

	Owner   member.ID     // of the sent messages, or zero
	Silence time.Duration // for how long that node has not acknowledged what was sent to it
}

// IsIdle reports whether the route has no message at all.
func (s Status) IsIdle() bool { return s.Queued+s.Unsettled+s.Unanswered == 0 }

// Status returns a snapshot.
func (r *Route) Status(now time.Time) Status {
	s := Status{Queued: r.Queued(), Backlog: r.backlog.Len()}
	r.out.inspect(func(w *window) {
		s.Unsettled, s.Unanswered, s.IsBlocked = int(w.counts[open]+w.counts[returned]), int(w.counts[handled]), w.isBlocked()
		s.Owner, s.Silence = w.to.Home, w.stream.Silence(now)
	})
	return s
}
