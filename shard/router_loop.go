package shard

import (
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/troupe-go/troupe/shard/internal/control"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/region"
)

// Do applies one action of the region's core.
func (r *router) Do(now time.Time, a region.Action) {
	switch a := a.(type) {
	case region.Route:
		r.on(a.Shard, func(s *slot) { s.setRoute(a, now) })
	case region.Host:
		r.on(a.Shard, func(s *slot) { s.setHost(a, now) })
	case region.Open:
		r.on(a.Shard, func(s *slot) { s.setOpen(now) })
	case region.Buffer:
		r.on(a.Shard, func(s *slot) { s.setBuffer(a) })
	case region.Drain:
		r.on(a.Shard, func(s *slot) {
			if h := s.end(true); h != nil {
				r.metrics.Handoffs.Add(1)
				r.heartbeats.Store(true)
				r.drains = append(r.drains, newDrain(h, now, a.Deadline))
			}
		})
	case region.Kill:
		r.on(a.Shard, func(s *slot) {
			if h := s.end(false); h != nil {
				r.drains = append(r.drains, newDrain(h, now, time.Time{}))
			}
		})
	}
}

// on finds the slot of a shard. One that cannot exist here was named by a node
// that divides ids differently; it has no messages, so nothing needs doing.
func (r *router) on(shard string, f func(*slot)) {
	if s, ok := r.slotNamed(shard); ok {
		f(s)
		return
	}
	r.drops.Add(DropDisagree)
	r.warnings.Warn("unknown shard", string(DropDisagree), slog.String("shard", shard), slog.Any("error", ErrDisagree))
}

// Retry resumes the work and the senders that a full lane or mailbox blocked.
func (r *router) Retry(now time.Time) {
	for s := range r.lockedSlots {
		s.retryLocked(now)
	}
	r.blocked.Wake(math.MaxInt)
}

// DropBuffered drops the messages that wait for a home, and the requests for one, which the region's
// core has forgotten too. See requestHomeLocked.
func (r *router) DropBuffered() {
	for s := range r.lockedSlots {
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

// Due is when housekeeping has something to do.
func (r *router) Due() time.Time {
	next := r.sweep.next
	earlier := func(t time.Time) {
		if !t.IsZero() && (next.IsZero() || t.Before(next)) {
			next = t
		}
	}
	for _, d := range r.drains {
		earlier(d.next)
	}
	if r.budget.Len() > 0 {
		earlier(r.expireAt)
	}
	earlier(soon(&r.ackAt, r.acks.called.Load(), max(firstAckAfter, ackEvery-time.Since(r.ackedAt))))
	if at := r.orderDue.at.Load(); at != 0 {
		earlier(r.began.Add(time.Duration(at)))
	}
	earlier(soon(&r.beatAt, r.beating.Load(), r.signEvery()/beats))
	earlier(soon(&r.heartbeatAt, r.heartbeats.Load(), r.signEvery()))
	earlier(soon(&r.strandAt, r.leaving.Load(), strandEvery))
	earlier(r.asks.wake())
	earlier(r.backoffs.wake())
	earlier(r.allocateAt)
	earlier(r.recovery.wake())
	earlier(r.loads.wake())
	return next
}

// soon sets a time, if it is not set yet and there is need.
func soon(at *time.Time, need bool, within time.Duration) time.Time {
	if need && at.IsZero() {
		*at = time.Now().Add(within)
	}
	return *at
}

func (r *router) Housekeep(now time.Time) {
	if due(r.ackAt, now) {
		r.ackAt, r.ackedAt = time.Time{}, now
		r.FlushAcks()
	}
	if at := r.orderDue.at.Load(); at != 0 && !now.Before(r.began.Add(time.Duration(at))) {
		r.releaseInOrder(now)
	}
	if due(r.beatAt, now) {
		r.beatAt = time.Time{}
		r.beat(now)
	}
	if due(r.heartbeatAt, now) {
		r.heartbeatAt = time.Time{}
		r.sendHeartbeats()
	}
	if due(r.asks.scanAt, now) {
		r.asks.scan()
	}
	if due(r.strandAt, now) {
		r.strandAt = time.Time{}
		r.strand(now)
	}
	kept := r.drains[:0]
	for _, d := range r.drains {
		if d.check(now) {
			kept = append(kept, d)
		}
	}
	clear(r.drains[len(kept):])
	r.drains = kept
	if !now.Before(r.expireAt) {
		r.expireAt = now.Add(expireEvery)
		for s := range r.lockedSlots {
			s.expireLocked(now)
		}
	}
	r.restartDue(now)
	if due(r.allocateAt, now) {
		r.allocateAt = now.Add(r.typ.Retry)
		r.wantAll()
	}
	r.recovered(now)
	if due(r.sweep.next, now) {
		r.passivate(now)
	}
	if due(r.loads.wake(), now) {
		r.measure(now)
	}
}

func due(t, now time.Time) bool { return !t.IsZero() && !now.Before(t) }

// measure reads the loads of all shards that are hosted here and tells them.
func (r *router) measure(now time.Time) {
	l := r.loads
	l.due = now.Add(measureEvery)
	var told []protocol.Load
	old := l.readings
	l.readings = make(map[string]*reading, len(old))
	for s := range r.lockedSlots {
		if s.host == nil {
			continue
		}
		messages, bytes := s.meter.messages.Load(), s.meter.bytes.Load()
		x := old[s.shard]
		if x == nil || x.epoch != s.host.epoch {
			x = &reading{epoch: s.host.epoch, began: now, at: now, messages: messages, bytes: bytes}
		} else {
			x.read(now, messages, bytes)
			told = append(told, x.load(s.shard))
		}
		l.readings[s.shard] = x
	}
	r.control.Post(region.Measured{Loads: told})
}

// overdue tells the observer of a wait that lasts for longer than it may.
func (r *router) overdue(t control.Trouble) {
	r.emit(Event{Kind: Overdue, Shard: t.Shard, Wait: &t.Wait})
}

// recovered starts the expected entities whose turn it is.
func (r *router) recovered(now time.Time) {
	for _, e := range r.recovery.step(now) {
		h := e.host
		h.s.mu.Lock()
		if h.s.host == h && !h.ending && e.expected() {
			h.start(e)
		}
		h.s.mu.Unlock()
	}
}

// Waits returns the blocked handlers and the pending store requests.
func (r *router) Waits() (all []protocol.Waiting) {
	all = slices.Clone(r.stuck.waits())
	if r.rememberer == nil {
		return all
	}
	for s := range r.allSlots() {
		for _, w := range s.waits() {
			all = append(all, protocol.Waiting{Shard: s.shard, Wait: w})
		}
	}
	return all
}

// wantAll has all shards have a home, for their entities may be remembered.
func (r *router) wantAll() {
	if !r.control.Hosts() {
		return
	}
	for n := range r.typ.Shards {
		r.wantNumbered(n)
	}
	in, _ := r.replicas.rememberIn(r.node)
	r.rememberer.Negative(in, r.storeRing(), r.typ.Shards, r.wantNumbered)
}

// wantNumbered asks for a shard's home, unless the shard has a route. Its host must ask too: the
// announcement of a move takes the host's own route away, and the move may never follow.
func (r *router) wantNumbered(n int) {
	s, _ := r.slotNumbered(n)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !r.control.Disagrees() {
		s.route.requestHome(s.postWanted)
	}
}

// restartDue restarts the entities whose backoff has ended.
func (r *router) restartDue(now time.Time) {
	for _, id := range r.backoffs.over(now) {
		if s, err := r.slotOf(id); err == nil {
			s.restart(id)
		}
	}
}

// sweepEvery is the time from the start of one round to the start of the next.
func (r *router) sweepEvery() time.Duration { return max(r.typ.Idle/4, minSweep) }

// passivate does one slice of the round.
func (r *router) passivate(now time.Time) {
	w := &r.sweep
	if w.began.IsZero() {
		w.began = now
	}
	w.total = max(w.total, r.count.Load(), sweepSlice)
	before := now.Add(-r.typ.Idle)
	var idle []cell
	for left, stopped := sweepSlice, 0; left > 0 && stopped < sweepHold; stopped += len(idle) {
		if w.slot == len(r.slots) {
			*w = sweep{next: w.began.Add(r.sweepEvery())}
			return
		}
		seen := 0
		idle = idle[:0]
		if s := r.slots[w.slot].Load(); s != nil {
			idle, seen, w.at = s.idle(idle, w.at, before)
		}
		for _, c := range idle {
			r.shell.retire(c) // false if a message came meanwhile
		}
		if w.at == 0 {
			w.slot++
		}
		left -= max(seen, 1)
		w.seen += int64(seen)
	}
	share := sweepSpread * min(float64(w.seen)/float64(w.total), 1)
	w.next = now.Add(max(minRest, w.began.Add(time.Duration(share*float64(r.sweepEvery()))).Sub(now)))
}

// A sweep passivates idle entities without a timer for each. It works in slices, to keep the loop
// responsive and each lock hold short. An entity may be first in one round and last in the next,
// which is less than two rounds later, so it lives for at most 1.5 times Idle.
type sweep struct {
	next time.Time // when the next slice is due; zero for never
	// Where the round stands: all shards before slot are done, and of it the
	// entities from at on, because a list fills its gaps from the end.
	slot, at int

	// The pace follows the highest count of the round. The current count falls as entities stop,
	// and would slow the round down.
	began       time.Time
	seen, total int64
}

const (
	minSweep    = 100 * time.Millisecond // from one round to the next, at least
	sweepSpread = 0.8                    // the part of that time over which a round is spread
	sweepSlice  = 1024                   // entities between two rests
	sweepHold   = 256                    // entities under one lock; a slice ends once it has stopped so many
	minRest     = time.Millisecond
)
