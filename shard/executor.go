package shard

import (
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/shard/internal/control"
	"github.com/troupe-go/troupe/shard/internal/host"
	"github.com/troupe-go/troupe/shard/internal/message"
	"github.com/troupe-go/troupe/shard/internal/outbound"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/region"
)

// An executor applies the decisions about placement to the slots, and does a type's timed work. It
// implements control.Executor. Only the control loop uses it, so it needs no lock.
type executor struct {
	*router
	drains []shardDrain
	sweep  host.Sweep

	// Each of these is the time of some periodic work, and zero while that is not needed.
	allocateAt time.Time // of the requests for unallocated shards, with Remember
	strandAt   time.Time
	beatAt     time.Time
	forgetAt   time.Time

	expireAt time.Time // counts only while messages are charged
	beaten   int       // the number of beats so far
}

type shardDrain struct {
	*host.Drain
	slot *slot
	host *host.Host
}

const (
	expireEvery = time.Second
	forgetEvery = time.Minute

	// A route with unsettled messages gets this many beats in the shorter of Type.Retry and a quarter of
	// Type.DeliverWithin. Every pingBeats of them, its owner must show that it is alive.
	beats     = 8
	pingBeats = 4
)

func (x *executor) beatEvery() time.Duration {
	return max(min(x.typ.Retry, x.typ.DeliverWithin/4)/beats, time.Millisecond)
}

// Do applies one action of the region's core.
func (x *executor) Do(now time.Time, a region.Action) {
	switch a := a.(type) {
	case region.Route:
		x.on(a.Shard, func(s *slot) {
			if to := s.setRoute(a, now); to != nil && !s.isLocal(to) {
				x.routes.Track(checkedSlot{s}, to)
			}
		})
	case region.Host:
		x.on(a.Shard, func(s *slot) { s.setHost(a, now) })
	case region.Open:
		x.on(a.Shard, func(s *slot) { s.setOpen(now) })
	case region.Buffer:
		x.on(a.Shard, func(s *slot) { s.setBuffer(a) })
	case region.Drain:
		x.on(a.Shard, func(s *slot) { x.stop(s, host.Draining, now, a.Deadline) })
	case region.Kill:
		x.on(a.Shard, func(s *slot) { x.stop(s, host.Lost, now, time.Time{}) })
	}
}

// on finds the slot of a shard. One that cannot exist here was named by a node that divides IDs
// differently. It has no messages, so nothing needs doing.
func (x *executor) on(shard string, f func(*slot)) {
	s, exists := x.slots.named(shard)
	if !exists {
		x.accounts.Counts.Add(message.DropDisagree)
		x.accounts.Warnings.Warn("unknown shard", message.DropDisagree, slog.String("shard", shard), slog.Any("error", ErrDisagree))
		return
	}
	f(s)
	s.Lock()
	defer s.Unlock()
	s.verifyLocked()
}

func (x *executor) stop(s *slot, to host.State, now, deadline time.Time) {
	h := s.stop(to)
	if h == nil {
		return
	}
	if to == host.Draining {
		x.metrics.Handoffs.Add(1)
	}
	x.drains = append(x.drains, shardDrain{host.NewDrain(h, now, deadline), s, h})
}

// Retry resumes the work and the senders that a full channel or mailbox has blocked.
func (x *executor) Retry(now time.Time) {
	for s := range x.slots.locked {
		s.flushLocked(now)
		if s.host != nil {
			s.host.Retry()
		}
	}
	x.blocked.Wake(math.MaxInt)
}

// DropBuffered drops the messages that wait for a home, and the requests for one, which the region's
// core has forgotten too. See slot.requestHomeLocked.
func (x *executor) DropBuffered() {
	for s := range x.slots.locked {
		s.isRequested = false
		s.requestHomeLocked()
	}
}

// Due returns when Housekeep has something to do.
func (x *executor) Due() time.Time {
	next := timing.Earliest(
		soon(&x.beatAt, x.sender.IsBusy(), x.beatEvery()),
		soon(&x.strandAt, x.isLeaving.Load(), strandEvery),
		soon(&x.forgetAt, x.receiver.NeedsSweep(), forgetEvery),
		x.sweep.Next, x.allocateAt, x.hosts.Due(), x.loads.wake(),
	)
	for _, d := range x.drains {
		next = timing.Earliest(next, d.Next)
	}
	if x.accounts.Budget.Len() > 0 {
		next = timing.Earliest(next, x.expireAt)
	}
	return next
}

// soon sets a time, if it is needed and not set yet.
func soon(at *time.Time, isNeeded bool, within time.Duration) time.Time {
	if isNeeded && at.IsZero() {
		*at = time.Now().Add(within)
	}
	return *at
}

// Housekeep does the work that is due.
func (x *executor) Housekeep(now time.Time) {
	if x.hosts.TakeOrderDue(now) {
		for s := range x.slots.locked {
			s.host.ReleaseOrdered(now)
		}
	}
	if timing.Due(x.beatAt, now) {
		x.beatAt = time.Time{}
		x.beat(now)
	}
	if timing.Due(x.strandAt, now) {
		x.strandAt = time.Time{}
		x.departure.strand(now)
	}
	if timing.Due(x.forgetAt, now) {
		x.forgetAt = time.Time{}
		x.receiver.Sweep(now)
	}
	x.drains = slices.DeleteFunc(x.drains, func(d shardDrain) bool { return !now.Before(d.Next) && !x.check(d, now) })
	if !now.Before(x.expireAt) {
		x.expireAt = now.Add(expireEvery)
		x.expire(now)
	}
	if timing.Due(x.allocateAt, now) {
		x.allocateAt = now.Add(x.typ.Retry)
		x.wantAll()
	}
	x.hosts.StartDue(now)
	if timing.Due(x.sweep.Next, now) {
		x.sweep.Passivate(x.hosts, now, len(x.slots.byIndex), x.slots.hostAt)
	}
	if timing.Due(x.loads.wake(), now) {
		x.control.Post(region.Measured{Loads: x.loads.measure(&x.slots, now)})
	}
}

// beat does the timed work of the routes that have messages.
func (x *executor) beat(now time.Time) {
	x.sender.Rest()
	x.beaten++
	again := false
	for s := range x.slots.locked {
		again = s.beatLocked(now, x.beaten%pingBeats == 0) || again
	}
	if x.sender.Review(now) || again {
		x.sender.Touch()
		x.homes.review()
	}
}

// expire drops the queued messages that have waited too long.
func (x *executor) expire(now time.Time) {
	for s := range x.slots.locked {
		if s.route.Queued() > 0 {
			s.noteLifeLocked(now)
			s.route.Expire(now)
		}
		s.verifyLocked()
	}
}

// check advances a drain, and reports whether it needs another check.
func (x *executor) check(d shardDrain, now time.Time) (again bool) {
	if by := x.departure.stopBy.Load(); by != nil && by.Before(d.Deadline) {
		d.Deadline = *by
	}
	s := d.slot
	s.Lock()
	buffer := &s.route.Buffer
	if s.route.HasOlder(outbound.Destination{Home: x.self, Epoch: d.host.Epoch}) {
		buffer = nil
	}
	again, isOverdue := d.Check(now, buffer)
	s.Unlock()
	if isOverdue {
		s.stop(host.Lost)
	}
	return again
}

// overdue tells the observer of a wait that lasts for longer than it may.
func (x *executor) overdue(t control.OverdueWait) {
	x.emit(Event{Kind: Overdue, Shard: t.Shard, Wait: &t.Wait})
}

// Waits returns the blocked handlers, the pending store requests, and the routes that wait for an owner.
func (x *executor) Waits() (all []protocol.Waiting) {
	all = slices.Clone(x.monitor.stuck.waits())
	if !x.typ.Remember && !x.sender.IsBusy() {
		return all
	}
	for s := range x.slots.all() {
		for _, w := range (slotReport{s}).waits() {
			all = append(all, protocol.Waiting{Shard: s.shard, Wait: w})
		}
	}
	return all
}

// wantAll asks for the home of every shard, because its entities may be remembered.
func (x *executor) wantAll() {
	if !x.control.Hosts() {
		return
	}
	for n := range x.typ.Shards {
		x.slots.requestHome(n)
	}
	in, _ := x.replicas.rememberIn(x.node)
	x.hosts.Rememberer.Negative(in, x.storeRing(), x.typ.Shards, x.slots.requestHome)
}
