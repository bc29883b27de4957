package shard

import (
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/shard/internal/control"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/region"
)

// An executor applies the decisions about placement to the slots, and does a type's timed work. It
// implements control.Executor. Only the control loop uses it, so it needs no lock.
type executor struct {
	r      *router
	drains []*drain
	sweep  sweep

	allocateAt time.Time // when unallocated shards are requested again, with Remember
	expireAt   time.Time
	strandAt   time.Time

	ackAt, ackedAt, beatAt, heartbeatAt time.Time
}

// Do applies one action of the region's core.
func (x *executor) Do(now time.Time, a region.Action) {
	switch a := a.(type) {
	case region.Route:
		x.on(a.Shard, func(s *slot) { s.setRoute(a, now) })
	case region.Host:
		x.on(a.Shard, func(s *slot) { s.setHost(a, now) })
	case region.Open:
		x.on(a.Shard, func(s *slot) { s.setOpen(now) })
	case region.Buffer:
		x.on(a.Shard, func(s *slot) { s.setBuffer(a) })
	case region.Drain:
		x.on(a.Shard, func(s *slot) {
			if h := s.end(true); h != nil {
				x.r.metrics.Handoffs.Add(1)
				x.r.heartbeats.Store(true)
				x.drains = append(x.drains, newDrain(h, now, a.Deadline))
			}
		})
	case region.Kill:
		x.on(a.Shard, func(s *slot) {
			if h := s.end(false); h != nil {
				x.drains = append(x.drains, newDrain(h, now, time.Time{}))
			}
		})
	}
}

// on finds the slot of a shard. One that cannot exist here was named by a node
// that divides ids differently; it has no messages, so nothing needs doing.
func (x *executor) on(shard string, f func(*slot)) {
	if s, ok := x.r.slots.named(shard); ok {
		f(s)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.verifyLocked()
		return
	}
	x.r.drops.Add(DropDisagree)
	x.r.warnings.Warn("unknown shard", string(DropDisagree), slog.String("shard", shard), slog.Any("error", ErrDisagree))
}

// Retry resumes the work and the senders that a full lane or mailbox blocked.
func (x *executor) Retry(now time.Time) {
	for s := range x.r.slots.locked {
		s.retryLocked(now)
	}
	x.r.blocked.Wake(math.MaxInt)
}

// DropBuffered drops the messages that wait for a home, and the requests for one, which the region's
// core has forgotten too. See requestHomeLocked.
func (x *executor) DropBuffered() {
	for s := range x.r.slots.locked {
		s.route.forgetRequest()
		s.requestHomeLocked()
	}
}

const (
	expireEvery = time.Second
	// firstAckAfter delays the first acknowledgement after an idle period. It is short because
	// unacknowledged messages are redelivered after a crash.
	firstAckAfter = 200 * time.Microsecond
)

// Due returns when Housekeep has something to do.
func (x *executor) Due() time.Time {
	next := timing.Earliest(
		soon(&x.ackAt, x.r.acks.called.Load(), max(firstAckAfter, ackEvery-time.Since(x.ackedAt))),
		soon(&x.beatAt, x.r.beating.Load(), x.r.signEvery()/beats),
		soon(&x.heartbeatAt, x.r.heartbeats.Load(), x.r.signEvery()),
		soon(&x.strandAt, x.r.departure.leaving.Load(), strandEvery),
		x.sweep.next, x.allocateAt, x.r.orderDue.next(),
		x.r.asks.wake(), x.r.backoffs.wake(), x.r.recovery.wake(), x.r.loads.wake(),
	)
	for _, d := range x.drains {
		next = timing.Earliest(next, d.next)
	}
	if x.r.budget.Len() > 0 {
		next = timing.Earliest(next, x.expireAt)
	}
	return next
}

// FlushAcks implements control.Executor.
func (x *executor) FlushAcks() { x.r.acks.flush() }

// soon sets a time, if it is not set yet and there is need.
func soon(at *time.Time, need bool, within time.Duration) time.Time {
	if need && at.IsZero() {
		*at = time.Now().Add(within)
	}
	return *at
}

func (x *executor) Housekeep(now time.Time) {
	if timing.Due(x.ackAt, now) {
		x.ackAt, x.ackedAt = time.Time{}, now
		x.r.acks.flush()
	}
	if timing.Due(x.r.orderDue.next(), now) {
		x.r.orderDue.at.Store(0)
		for s := range x.r.slots.locked {
			if s.host.running() {
				s.host.releaseDue(now)
			}
		}
	}
	if timing.Due(x.beatAt, now) {
		x.beatAt = time.Time{}
		x.beat(now)
	}
	if timing.Due(x.heartbeatAt, now) {
		x.heartbeatAt = time.Time{}
		x.sendHeartbeats()
	}
	if timing.Due(x.r.asks.scanAt, now) {
		x.r.asks.scan()
	}
	if timing.Due(x.strandAt, now) {
		x.strandAt = time.Time{}
		x.r.departure.strand(now)
	}
	x.drains = slices.DeleteFunc(x.drains, func(d *drain) bool { return !d.check(now) })
	if !now.Before(x.expireAt) {
		x.expireAt = now.Add(expireEvery)
		for s := range x.r.slots.locked {
			s.expireLocked(now)
			s.verifyLocked()
		}
	}
	x.restartDue(now)
	if timing.Due(x.allocateAt, now) {
		x.allocateAt = now.Add(x.r.typ.Retry)
		x.wantAll()
	}
	x.recovered(now)
	if timing.Due(x.sweep.next, now) {
		x.sweep.passivate(x.r, now)
	}
	if timing.Due(x.r.loads.wake(), now) {
		x.r.control.Post(region.Measured{Loads: x.r.loads.measure(&x.r.slots, now)})
	}
}

// overdue tells the observer of a wait that lasts for longer than it may.
func (x *executor) overdue(t control.OverdueWait) {
	x.r.emit(Event{Kind: Overdue, Shard: t.Shard, Wait: &t.Wait})
}

// recovered starts the expected entities whose turn it is.
func (x *executor) recovered(now time.Time) {
	for _, e := range x.r.recovery.step(now) {
		h := e.host
		h.s.mu.Lock()
		if h.s.host == h && !h.ending && e.expected() {
			h.start(e)
		}
		h.s.mu.Unlock()
	}
}

// Waits returns the blocked handlers and the pending store requests.
func (x *executor) Waits() (all []protocol.Waiting) {
	all = slices.Clone(x.r.monitor.stuck.waits())
	if x.r.rememberer == nil {
		return all
	}
	for s := range x.r.slots.all() {
		for _, w := range s.waits() {
			all = append(all, protocol.Waiting{Shard: s.shard, Wait: w})
		}
	}
	return all
}

// wantAll has all shards have a home, for their entities may be remembered.
func (x *executor) wantAll() {
	if !x.r.control.Hosts() {
		return
	}
	for n := range x.r.typ.Shards {
		x.r.slots.requestHome(n)
	}
	in, _ := x.r.replicas.rememberIn(x.r.node)
	x.r.rememberer.Negative(in, x.r.storeRing(), x.r.typ.Shards, x.r.slots.requestHome)
}

// restartDue restarts the entities whose backoff has ended.
func (x *executor) restartDue(now time.Time) {
	for _, id := range x.r.backoffs.over(now) {
		s, err := x.r.slots.of(id)
		if err != nil {
			continue
		}
		s.mu.Lock()
		if s.host.running() {
			if e := s.host.find(id); e != nil && e.backingOff() {
				s.host.start(e)
			}
		}
		s.mu.Unlock()
	}
}

// beat looks after all that is kept here. What is added meanwhile is looked after
// the next time.
func (x *executor) beat(now time.Time) {
	x.r.beating.Store(false)
	for s := range x.r.slots.locked {
		if again := s.beatLocked(now); again {
			x.r.beating.Store(true)
		}
	}
}
