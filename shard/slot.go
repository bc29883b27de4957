package shard

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/cluster/node/remote"
	"github.com/troupe-go/troupe/internal/cluster/window"
	"github.com/troupe-go/troupe/shard/internal/control"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/region"
	"github.com/troupe-go/troupe/shard/internal/shardid"
	"github.com/troupe-go/troupe/transport"
)

// A slot is one shard as this node sees it. It puts the shard's parts under one lock, and connects
// them to each other and to the router. This file applies the control loop's decisions and timers;
// slot_send.go has the path of outgoing messages, and [intake] that of incoming frames.
//
// The lock makes a change of route and the flush that follows it atomic for all senders. It is never
// held while an entity runs. Methods whose names end in Locked require it.
type slot struct {
	link
	r     *router
	shard string

	mu      sync.Mutex
	route   route      // where messages go, and those that wait
	out     redelivery // what this node has sent, until it is acknowledged
	custody custody    // the same for nodes that have left
	host    *host      // the entities; nil unless the shard runs here
	in      intake     // what other nodes send here

	lastSign time.Time // when this node last had a sign of life of the shard; see liveness.go

	observed destination // the home that was last reported to Type.Observe; owned by the control loop
	meter    meter
	slowHost slowHost
}

func newSlot(r *router, number int) *slot {
	s := &slot{r: r, shard: strconv.Itoa(number)}
	s.link = link{port: r.port, tags: r.tags, drops: &r.drops, number: number, lane: r.port.Lane(fields.Hash(s.shard))}
	s.out = redelivery{link: &s.link, route: &s.route, budget: r.budget, env: r}
	s.custody = custody{link: &s.link, budget: r.budget, env: r}
	s.in = intake{s: s}
	return s
}

// requestHomeLocked asks the control loop for a home if messages need one. Queued messages are dropped
// instead if this node disagrees with the authority about the type.
func (s *slot) requestHomeLocked() {
	switch idle := s.route.len()+s.out.Len() == 0 && s.custody.empty(); {
	case idle || s.route.target != nil:
	case s.r.locator != nil:
		s.r.locator.want()
		s.r.control.Wake() // which expires the buffer
	case s.r.control.Disagrees():
		s.r.dropCharged(DropDisagree, ErrDisagree, s.route.takeAll()...)
	default:
		s.route.requestHome(s.postWanted)
	}
}

func (s *slot) postWanted() { s.r.control.Post(region.Wanted{Shard: s.shard}) }

// clearRouteLocked forgets the home. New messages are buffered from now on.
func (s *slot) clearRouteLocked() {
	s.route.clear()
	s.out.forgetQuestion()
}

// pauseLocked follows a failed send. New messages are buffered until the control loop has flushed.
func (s *slot) pauseLocked() {
	s.route.pause()
	s.r.control.Retry()
}

// releaseBacklogLocked sends the backlog of a cancelled host on, without waiting for the host's other entities.
// If the route is already open, it pauses, so that no new message overtakes the backlog.
func (s *slot) releaseBacklogLocked() {
	if s.route.backlog.len() == 0 {
		return
	}
	if s.route.direct.Load() != nil {
		s.pauseLocked()
	}
	s.requestHomeLocked()
}

// setBuffer applies region.Buffer. No message can follow the marker, because every sender checks the
// route under the lock.
func (s *slot) setBuffer(a region.Buffer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clearRouteLocked()
	switch {
	case a.MarkTo == s.r.self:
		s.r.control.Post(region.Marked{From: s.r.self, Shard: s.shard, Epoch: a.Epoch})
	case !a.MarkTo.IsZero():
		s.route.beginHandoff(a.MarkTo, a.Epoch)
		s.route.sendNotice(s.notifyLocked)
	}
	s.requestHomeLocked()
}

// setRoute applies region.Route.
func (s *slot) setRoute(a region.Route, now time.Time) {
	defer s.observeHome(a.Home, a.Epoch)
	s.mu.Lock()
	defer s.mu.Unlock()
	to := &destination{home: a.Home, epoch: a.Epoch}
	if a.Home == s.r.self {
		to.host = s.host
	}
	s.retargetLocked(to, a.Mark)
	s.r.routes.track(s, to)
	if a.Home == s.r.self && !s.host.running() {
		s.r.log.Error("route to a shard that is not hosted here", "shard", s.shard)
		s.clearRouteLocked()
		s.requestHomeLocked()
	}
	s.flushLocked(now)
}

// retargetLocked gives the route and the unacknowledged messages a new home. A flush must follow.
func (s *slot) retargetLocked(to *destination, awaitsBacklog bool) {
	s.clearRouteLocked()
	handedOff := s.route.setTarget(to, awaitsBacklog)
	s.out.follow(to, handedOff)
}

// setHost applies region.Host.
func (s *slot) setHost(a region.Host, now time.Time) {
	defer s.observeHome(s.r.self, a.Epoch)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.host == nil {
		s.in.forgetStaleLocked(!a.Await.IsZero())
		s.host = newHost(s, a.Epoch)
		s.host.populate()
	} else if s.host.ending {
		s.r.log.Error("shard given back before its entities have ended", "shard", s.shard)
		return
	}
	s.retargetLocked(&destination{home: s.r.self, epoch: a.Epoch, host: s.host}, false)
	s.host.epoch, s.host.await, s.host.waited = a.Epoch, a.Await, false
	s.flushLocked(now)
}

// setOpen applies region.Open, which ends the wait for the previous host's backlog.
func (s *slot) setOpen(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.host.running() {
		s.host.takeBacklog(nil)
		s.host.await, s.host.waited = troupe.ID{}, true
		s.flushLocked(now)
	}
}

// flushLocked sends everything that waits for the home, and then opens the route. If the lane is full,
// it stops, and the control loop calls retry soon.
func (s *slot) flushLocked(now time.Time) {
	to := s.route.target
	awaitsBacklog := to.local() && !to.host.await.IsZero()
	if to == nil || s.route.direct.Load() != nil || awaitsBacklog {
		return
	}
	if to.local() && s.out.Waits() > 0 {
		s.out.reconcile(&s.in.inboundLocked(s.r.self).in)
	}
	pass := func(p *message) bool { return s.passLocked(to, p, now) }
	redeliver := func() bool { return s.redeliverLocked(to, now) }
	done := s.evictLocked() && s.route.flush(pass, redeliver)
	done = done && !s.out.Resending() // the local host may have had no room for the last message
	done = done && s.route.sendNotice(s.notifyLocked)
	if !done {
		s.r.control.Retry()
		return
	}
	if to.local() {
		to.host.release(now)
	}
	s.route.open()
	s.r.control.Post(region.Flushed{Shard: s.shard, Epoch: to.epoch})
}

// notifyLocked sends a notice, and reports false if the lane is full. A peer that is gone needs none.
// The end of a backlog takes the deduplication state to the next owner.
func (s *slot) notifyLocked(n notice) bool {
	frame := s.header(n.kind, n.epoch, troupe.ID{})
	if n.kind == envelope.CarryDone {
		frame = window.AppendHeirs(frame, s.in.dedupStateLocked())
	}
	if err := s.send(n.to, frame, nil); errors.Is(err, transport.ErrFull) {
		s.r.control.Retry()
		return false
	}
	if n.kind == envelope.CarryDone {
		s.in.senders, s.in.cached = nil, nil
	}
	return true
}

// retryLocked continues the work that a full lane or mailbox has stopped.
func (s *slot) retryLocked(now time.Time) {
	if s.route.target == nil {
		s.route.sendNotice(s.notifyLocked)
	}
	s.flushLocked(now)
	if s.host != nil {
		s.host.retry()
	}
}

// beats is how often the control loop calls beatLocked within router.signEvery.
const beats = 8

// beatLocked drives the timeouts of redelivery and custody: it questions a quiet owner, and drops
// overdue messages. It reports whether another beat is needed.
func (s *slot) beatLocked(now time.Time) bool {
	buffering := s.r.reliable && s.route.buffer.len() > 0
	if buffering {
		s.bypassLocked(now)
	}
	if s.out.Len() == 0 && s.custody.empty() {
		return buffering
	}
	grace := s.r.typ.DeliverWithin
	if s.r.locator != nil {
		grace = replyGrace
		s.r.locator.want() // which reviews the routes
	}
	unreported := s.out.sweep(now, s.r.view(), grace)
	if s.host != nil {
		s.out.Heard(false) // this node is the owner, however slow
	}
	if silent := s.silentLocked(now); silent {
		s.out.expire(now.Add(-s.r.typ.DeliverWithin))
		s.custody.expire(now.Add(-s.r.typ.DeliverWithin))
	}
	s.custody.poll(s.route.target, now.Add(-s.r.typ.Retry))
	quiet := s.out.Tick(now, s.r.signEvery()/beats, s.r.signEvery())
	if to := s.route.direct.Load(); (quiet || unreported) && to != nil && !to.local() && !to.forwards {
		err := s.out.question(to, now)
		if err != nil {
			s.drops.Add(control.DropQuestion) // a later beat repeats it
		}
		if remote.PeerGone(err) {
			s.pauseLocked()
		}
	}
	return buffering || s.out.Len() > 0 || !s.custody.empty()
}

// expireLocked drops the queued messages that have waited too long.
func (s *slot) expireLocked(now time.Time) {
	if s.route.len() > 0 {
		expired, overdue := s.route.expire(now, s.silentLocked(now), s.r.typ.DeliverWithin)
		s.r.dropCharged(DropExpired, context.DeadlineExceeded, expired...)
		s.r.dropCharged(DropHomeless, ErrHomeless, overdue...)
	}
}

// abandon drops all waiting messages when the node ends. It reports whether the entities have stopped.
func (s *slot) abandon() (stopped bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clearRouteLocked()
	s.r.dropCharged(DropEnded, ErrEnded, s.route.takeAll()...)
	s.out.abandon()
	s.custody.abandon()
	if s.host != nil {
		s.r.dropCharged(DropEnded, ErrEnded, s.host.held.take()...)
	}
	return s.host == nil
}

// describe returns the shard's state on this node, for errors and /why.
func (s *slot) describe() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	text := "home unknown or moving"
	if to := s.route.target; to.local() {
		text = "hosted here"
	} else if to != nil {
		text = "lives on " + to.home.String()
	}
	if n := s.route.len(); n > 0 {
		text += fmt.Sprintf("; %d messages wait for it here", n)
	}
	if n := s.out.Waits(); n > 0 {
		text += fmt.Sprintf("; %d messages are unacknowledged", n)
	}
	if h := s.host; h != nil {
		text += h.describe()
	}
	return "shard " + s.shard + ": " + text
}

// stage combines the recorded stage of an ask with the state of the route.
func (s *slot) stage(recorded askstate.Stage) askstate.Stage {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch to, view := s.route.target, s.r.view(); {
	case s.r.locator != nil && recorded == askstate.StageUnknown && s.route.len() > 0:
		return askstate.StageUnreachable
	case s.r.locator != nil && to == nil: // only the entity's node can report a message as queued
	case to == nil || to.local():
		return max(recorded, askstate.StageQueued)
	case view != nil && !view.Reachable(to.home), s.out.unanswered(s.r.typ.Retry / beats):
		return askstate.StageUnreachable
	}
	return recorded
}

// observeHome reports a new home to Type.Observe, and each new epoch of a shard that is hosted here: another
// owner may have stored work in between, which observers must look for. The caller must not hold the lock.
func (s *slot) observeHome(home troupe.ID, epoch protocol.Epoch) {
	if s.observed.home != home || home == s.r.self && s.observed.epoch != epoch {
		s.observed = destination{home: home, epoch: epoch}
		s.r.emit(Event{Kind: HomeLearned, Shard: s.shard, Node: home})
	}
}

// acknowledged applies an acknowledgement or a heartbeat, and redelivers what the owner lacks.
func (s *slot) acknowledged(from troupe.ID, c window.Confirmation, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.out.isOwner(from) {
		s.lastSign = now
	}
	if resend := s.out.receive(from, c); resend {
		s.route.pause()
		s.flushLocked(now)
	}
}

// belongs checks that a shard is that of an id here too.
func (s *slot) belongs(id string) error {
	if id == "" {
		return fmt.Errorf("empty id in shard %d: %w", s.number, ErrDisagree)
	}
	number, err := shardid.Of(s.r.typ.ShardOf, id, s.r.typ.Shards)
	if err != nil {
		return errors.Join(err, ErrDisagree)
	}
	if number != s.number {
		return fmt.Errorf("entity %s in shard %d, which is %d here: %w", printable.Quote(id), s.number, number, ErrDisagree)
	}
	return nil
}
