package shard

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/cluster/node/remote"
	"github.com/troupe-go/troupe/internal/cluster/window"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/region"
	"github.com/troupe-go/troupe/transport"
)

// A slot is one shard as this node sees it: its route, its queued messages and, if it runs here,
// its entities.
//
// Its lock makes a route change and the accompanying flush atomic for all senders. It is never held
// while an entity runs. Methods whose names end in Locked require it.
type slot[M any] struct {
	r      *router[M]
	shard  string
	number int
	lane   transport.Lane // all messages of a shard share one lane, so their order holds

	// direct is the route for new messages, or nil while the home is unknown or older messages
	// wait. Only setDirectLocked changes it.
	direct atomic.Pointer[route[M]]

	mu      sync.Mutex
	target  *route[M] // the home, as the core said last; nil while it is unknown or moving
	host    *host[M]  // the entities, while the shard is hosted here
	backlog queue[M]  // what entities left when they had to stop here: goes before the buffer
	buffer  queue[M]  // what waits for a home, in order
	notice  *notice   // a frame that has to follow the last message to a home
	wanted  bool      // the core knows that messages wait
	marked  bool      // the last home was left gracefully: its successor knows what came to it

	// For what is delivered at least once.
	out    window.Out[unacked[M]]              // what this node has sent
	keeps  func(*window.Kept[unacked[M]]) bool // stays, made once
	ins    map[troupe.ID]*inbound[M]           // what others have, to an owner here
	lastIn *inbound[M]                         // the one of them that sent last; nil for none

	aged       uint64    // the highest number in out at the last beat
	questioned time.Time // of the oldest question that the owner has not answered
	entrusted  uint64    // custodians have copies of out up to this number
	stranding  stranding
	life       liveness
	custodies  map[troupe.ID]*custody[M]
	owners     *ownerLog // its last entry

	observed troupe.ID // the home that the observer was told last; the loop's
	meter    meter
	slowHost slowHost
}

// A route is a home of a shard; it does not change.
type route[M any] struct {
	home  troupe.ID
	epoch protocol.Epoch
	host  *host[M] // if home is this node
}

// A notice is a frame without a message that keeps its place in the lane.
type notice struct {
	kind  byte
	to    troupe.ID
	epoch protocol.Epoch
}

// tell takes a sender's message whose route rt is local or nil. A nil error means accepted.
func (s *slot[M]) tell(ctx context.Context, rt *route[M], p message[M]) error {
	if rt == nil || p.size+len(p.id) > s.r.maxMessage/16 {
		// It will be buffered or is very large, so encode and check it now, outside the lock.
		if err := s.r.encode(&p); err != nil {
			return s.r.refuse(p.id, err)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.placeLocked(ctx, p)
}

// placeLocked decides under the lock where a sender's message goes.
func (s *slot[M]) placeLocked(ctx context.Context, p message[M]) error {
	if s.r.ended.Load() || s.r.sealed.Load() && actor.Track(p.m).IsZero() {
		return s.r.refuse(p.id, ErrEnded)
	}
	if s.host != nil {
		// What an entity tells itself stays with it while it lives: it must
		// not be overtaken by what it tells itself while it stops.
		if e := s.host.caller(ctx, p.id); e != nil {
			return s.host.tellSelf(e, p)
		}
	}
	switch rt := s.direct.Load(); {
	case rt == nil:
		return s.bufferLocked(p)
	case rt.host != nil:
		return rt.host.tell(p)
	case s.r.reliable:
		if err := s.r.charge(p); err != nil {
			return err
		}
		return s.postedLocked(p, s.postWaitingLocked(rt, &p))
	default:
		return s.sentLocked(p, s.sendLocked(rt, &p))
	}
}

// transmitLocked gives a message's frame to the link, behind its metadata.
func (s *slot[M]) transmitLocked(rt *route[M], frame []byte, t *tag) error {
	if t != nil {
		if err := s.r.tags.announce(rt.home, s.lane, s.number, frame, t); err != nil {
			return err
		}
	}
	return s.r.port.Send(rt.home, s.lane, frame)
}

// sentLocked ends a tell with what came of its send. A full lane refuses the sender; a
// home that is gone does not, for another will be named.
func (s *slot[M]) sentLocked(p message[M], err error) error {
	if !remote.PeerGone(err) {
		return s.r.refuse(p.id, err)
	}
	s.setDirectLocked(nil)
	s.r.control.Retry()
	return s.bufferLocked(p)
}

// bufferLocked buffers a message until the home is known and all before it has gone.
func (s *slot[M]) bufferLocked(p message[M]) error {
	if s.r.control.Disagrees() {
		return s.r.refuse(p.id, ErrDisagree)
	}
	if err := s.r.encode(&p); err != nil {
		return s.r.refuse(p.id, err)
	}
	if err := s.r.enqueue(&s.buffer, p); err != nil {
		return err
	}
	if s.r.reliable && served(actor.Track(p.m), serveEntities) {
		s.r.keepBeating() // for bypass
	}
	s.requestHomeLocked()
	return nil
}

// forwardLocked takes a message that another node had accepted and that came to the
// wrong home. It is not refused any more, only dropped with a reason.
func (s *slot[M]) forwardLocked(p message[M]) {
	switch rt := s.direct.Load(); {
	case s.r.ended.Load():
		s.r.drop(p, DropEnded, ErrEnded)
		return
	case rt != nil && rt.host != nil:
		rt.host.accept(p)
		return
	case rt != nil:
		err := s.sendLocked(rt, &p)
		if !retryable(err) {
			s.r.dropUnsent(p, err)
			return
		}
		s.setDirectLocked(nil)
		s.r.control.Retry()
	}
	s.r.enqueueOrDrop(&s.buffer, p)
	s.requestHomeLocked()
}

// requestHomeLocked asks the core for a home, once, if messages need one. They are dropped if this
// node disagrees with the authority.
func (s *slot[M]) requestHomeLocked() {
	switch {
	case s.target != nil || s.backlog.len()+s.buffer.len()+s.out.Len()+len(s.custodies) == 0:
	case s.r.control.Disagrees():
		s.wanted = false
		s.dropWaitingLocked(DropDisagree, ErrDisagree)
	case !s.wanted:
		s.wanted = true
		s.r.control.Post(region.Wanted{Shard: s.shard})
	}
}

// setDirectLocked opens a direct route, or closes it: nil. If it leads to entities here they
// know it, so that their senders need not look here.
func (s *slot[M]) setDirectLocked(rt *route[M]) {
	if old := s.direct.Load(); old != nil && old.host != nil {
		old.host.open.Store(false)
	}
	s.direct.Store(rt)
	if rt != nil && rt.host != nil {
		rt.host.open.Store(true)
	}
}

func (s *slot[M]) dropWaitingLocked(why Drop, err error) {
	for _, q := range []*queue[M]{&s.backlog, &s.buffer} {
		s.r.dropAll(q, why, err)
	}
}

func (s *slot[M]) giveUp() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requestHomeLocked()
}

// expire drops the asks that nobody waits for any more, and what has waited too long for a silent shard.
func (s *slot[M]) expire(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.backlog.len()+s.buffer.len() == 0 {
		return
	}
	long, silent := now.Add(-s.r.typ.DeliverWithin), s.silentLocked(now)
	for _, q := range []*queue[M]{&s.backlog, &s.buffer} {
		for _, p := range q.takeOut(func(p *message[M]) bool { return p.expired(now) }) {
			s.r.refund(p)
			s.r.drop(p, DropExpired, context.DeadlineExceeded)
		}
		for _, p := range q.takeOut(func(p *message[M]) bool { return silent && p.overdue(long) }) {
			s.r.refund(p)
			s.r.drop(p, DropHomeless, ErrHomeless)
		}
		q.stamp(now)
	}
}

// abandon drops all that waits when the node ends. It reports whether the shard is
// not hosted here any more.
func (s *slot[M]) abandon() (gone bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clearRouteLocked()
	s.dropWaitingLocked(DropEnded, ErrEnded)
	s.out.Release(func(k *window.Kept[unacked[M]]) bool {
		if k.Number <= s.entrusted && !k.Item.ownAsk() {
			s.releaseLocked(k, "", nil)
		} else {
			s.releaseLocked(k, DropUnconfirmed, ErrEnded)
		}
		return true
	})
	for _, c := range s.custodies { // any order: each has its own sender
		c.drop(DropUnconfirmed)
	}
	if s.host != nil {
		s.r.dropAll(&s.host.held, DropEnded, ErrEnded)
	}
	return s.host == nil
}

// describe says in words how the shard stands here.
func (s *slot[M]) describe() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	text := "shard " + s.shard + ": "
	switch rt := s.target; {
	case rt == nil:
		text += "home unknown or moving"
	case rt.host != nil:
		text += "hosted here"
	default:
		text += "lives on " + rt.home.String()
	}
	if n := s.backlog.len() + s.buffer.len(); n > 0 {
		text += fmt.Sprintf("; %d messages wait for it here", n)
	}
	if n := s.out.Waits(); n > 0 {
		text += fmt.Sprintf("; %d messages are unacknowledged", n)
	}
	if h := s.host; h != nil {
		text += h.describe()
	}
	return text
}

// stage combines the recorded stage of an ask with the state of the route.
func (s *slot[M]) stage(recorded actor.Stage) actor.Stage {
	s.mu.Lock()
	defer s.mu.Unlock()
	rt, view := s.target, s.r.control.View()
	switch {
	case rt == nil || rt.host != nil:
		return max(recorded, actor.StageQueued)
	case view != nil && !view.Reachable(rt.home), !s.questioned.IsZero() && time.Since(s.questioned) >= s.r.typ.Retry/beats:
		return actor.StageUnreachable
	default:
		return recorded
	}
}

// clearRouteLocked closes the direct route; what is told from now on waits.
func (s *slot[M]) clearRouteLocked() {
	s.setDirectLocked(nil)
	s.target, s.notice, s.wanted = nil, nil, false
	s.questioned = time.Time{}
}

// setBuffer applies region.Buffer. No message can follow the marker, since
// whoever sends holds the lock and looks at direct.
func (s *slot[M]) setBuffer(a region.Buffer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clearRouteLocked()
	switch {
	case a.MarkTo == s.r.self:
		s.r.control.Post(region.Marked{From: s.r.self, Shard: s.shard, Epoch: a.Epoch})
	case !a.MarkTo.IsZero():
		s.marked = true
		s.notice = &notice{envelope.Marker, a.MarkTo, a.Epoch}
		s.notifyLocked()
	}
	s.requestHomeLocked()
}

// setRoute applies region.Route.
func (s *slot[M]) setRoute(a region.Route, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clearRouteLocked()
	s.target = &route[M]{home: a.Home, epoch: a.Epoch}
	s.followLocked(a.Epoch)
	if a.Home == s.r.self {
		if s.host == nil || s.host.ending {
			s.r.log.Error("route to a shard that is not hosted here", "shard", s.shard)
			s.target = nil
			s.requestHomeLocked()
			return
		}
		s.target.host = s.host
	}
	if a.Mark {
		s.notice = &notice{envelope.CarryDone, a.Home, a.Epoch}
	}
	s.flushLocked(now)
}

// followLocked schedules redelivery to a new home, unless the handoff was graceful.
func (s *slot[M]) followLocked(e protocol.Epoch) {
	s.logOwnerLocked(s.target.home)
	if s.marked {
		s.out.Recheck()
	} else {
		s.out.Moved(e)
	}
	s.marked = false
}

// setHost applies region.Host.
func (s *slot[M]) setHost(a region.Host, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.host != nil && s.host.ending {
		s.r.log.Error("shard given back before its entities have ended", "shard", s.shard)
		return
	}
	s.clearRouteLocked()
	if s.host == nil {
		s.forgetStaleLocked(!a.Await.IsZero())
		s.host = newHost(s, a.Epoch)
		s.host.populate()
	}
	s.host.epoch, s.host.await, s.host.waited = a.Epoch, a.Await, false
	s.target = &route[M]{home: s.r.self, epoch: a.Epoch, host: s.host}
	s.followLocked(a.Epoch)
	s.flushLocked(now)
}

// setOpen applies region.Open.
func (s *slot[M]) setOpen(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.host != nil && !s.host.ending {
		s.host.takeBacklog(nil)
		s.host.await, s.host.waited = troupe.ID{}, true
		s.flushLocked(now)
	}
}

// flushLocked sends on what waits, in order, and opens the direct route behind it. When
// the lane is full it stops there, and the loop comes back soon.
func (s *slot[M]) flushLocked(now time.Time) {
	rt := s.target
	if rt == nil || s.direct.Load() != nil || rt.host != nil && !rt.host.await.IsZero() {
		return
	}
	if rt.host != nil {
		s.reconcileLocked()
	}
	movesPassed := s.passMovesLocked(rt, now)
	if !movesPassed {
		s.r.control.Retry()
		return
	}
	if !s.redeliverLocked(rt, now) || !s.passLocked(rt, &s.backlog, now) || !s.passLocked(rt, &s.buffer, now) || !s.notifyLocked() {
		s.r.control.Retry()
		return
	}
	if rt.host != nil {
		rt.host.release(now)
	}
	s.setDirectLocked(rt)
	s.r.control.Post(region.Emptied{Shard: s.shard, Epoch: rt.epoch})
}

// passMovesLocked is passLocked for the moves in the backlog. They have no number, which would put them behind the
// messages that this node must send again.
func (s *slot[M]) passMovesLocked(rt *route[M], now time.Time) bool {
	moves := queue[M]{items: s.backlog.takeOut((*message[M]).isMove)}
	passed := s.passLocked(rt, &moves, now)
	if !passed {
		moves.push(s.backlog.take()...)
		s.backlog = moves
	}
	return passed
}

// passLocked empties q into the route, unless the lane is full before.
func (s *slot[M]) passLocked(rt *route[M], q *queue[M], now time.Time) bool {
	for q.len() > 0 {
		if q.first().expired(now) {
			s.r.refund(*q.first())
			s.r.drop(q.pop(), DropExpired, context.DeadlineExceeded)
			continue
		}
		if rt.host != nil {
			rt.host.resume(q.pop())
			continue
		}
		keeps, err := s.sendWaitingLocked(rt, q.first())
		if retryable(err) {
			return false
		}
		if p := q.pop(); err != nil || !keeps {
			s.r.refund(p)
			s.r.dropUnsent(p, err)
		}
	}
	return true
}

// sendWaitingLocked sends a buffered message and reports whether it stays charged until
// acknowledged.
func (s *slot[M]) sendWaitingLocked(rt *route[M], p *message[M]) (keeps bool, err error) {
	switch {
	case p.receipt != nil && p.receipt.from.sender == s.r.self:
		return false, nil // it is kept here, and was sent again
	case p.receipt != nil:
		return false, s.handOffLocked(rt, p)
	case s.r.reliable && !p.isMove():
		return true, s.postWaitingLocked(rt, p)
	default:
		return false, s.sendLocked(rt, p)
	}
}

// retryable reports whether a message should stay in line after a send: the lane
// is full, or the home is gone and another will be named.
func retryable(err error) bool { return errors.Is(err, transport.ErrFull) || remote.PeerGone(err) }

// notifyLocked sends the notice that is due, if any; false when the lane is full. A
// peer that is gone needs none.
func (s *slot[M]) notifyLocked() bool {
	if s.notice == nil {
		return true
	}
	frame := envelope.Header{Kind: s.notice.kind, Shard: int32(s.number), Epoch: s.notice.epoch}.Append(nil)
	if s.notice.kind == envelope.CarryDone {
		frame = window.AppendHeirs(frame, s.dedupStateLocked())
	}
	err := s.r.port.Send(s.notice.to, s.lane, frame)
	if errors.Is(err, transport.ErrFull) {
		s.r.control.Retry()
		return false
	}
	if s.notice.kind == envelope.CarryDone {
		s.ins, s.lastIn = nil, nil
	}
	s.notice = nil
	return true
}

// retry goes on with what a full lane or mailbox had stopped.
func (s *slot[M]) retry(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.target == nil {
		s.notifyLocked()
	}
	s.flushLocked(now)
	if s.host != nil {
		s.host.retry()
	}
}

// observe tells the observer of a new home.
func (s *slot[M]) observe(home troupe.ID) {
	if f := s.r.typ.Observe; f != nil && s.observed != home {
		s.observed = home
		f(Event{Kind: HomeLearned, Type: s.r.typ.Name, Shard: s.shard, Node: home})
	}
}
