package shard

import (
	"log/slog"
	"math"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/shard/internal/region"
)

// do carries out one action of the region's core.
func (r *shell[M]) do(now time.Time, a region.Action) {
	switch a := a.(type) {
	case region.Route:
		r.on(a.Shard, func(s *slot[M]) {
			s.setRoute(a, now)
			s.observe(a.Home)
		})
	case region.Host:
		r.on(a.Shard, func(s *slot[M]) {
			s.setHost(a, now)
			s.observe(r.self)
		})
	case region.Open:
		r.on(a.Shard, func(s *slot[M]) { s.setOpen(now) })
	case region.Buffer:
		r.on(a.Shard, func(s *slot[M]) { s.setBuffer(a) })
	case region.Drain:
		r.on(a.Shard, func(s *slot[M]) {
			if h := s.end(true); h != nil {
				r.drains = append(r.drains, newDrain(h, now, a.Deadline))
			}
		})
	case region.Kill:
		r.on(a.Shard, func(s *slot[M]) {
			if h := s.end(false); h != nil {
				r.drains = append(r.drains, newDrain(h, now, time.Time{}))
			}
		})
	}
}

// on finds the slot of a shard. One that cannot exist here was named by a node
// that divides ids differently; it has no messages, so nothing needs doing.
func (r *shell[M]) on(shard string, f func(*slot[M])) {
	if s, ok := r.slotNamed(shard); ok {
		f(s)
		return
	}
	r.counts.add(DropDisagree)
	r.complain.warn("unknown shard", string(DropDisagree), slog.String("shard", shard), slog.Any("error", ErrDisagree))
}

// observe tells the observer of a new home.
func (s *slot[M]) observe(home troupe.ID) {
	if f := s.r.typ.Observe; f != nil && s.observed != home {
		s.observed = home
		f(Event{Kind: HomeLearned, Type: s.r.typ.Name, Shard: s.shard, Node: home})
	}
}

// again goes on with what, and who, a full lane or mailbox had stopped.
func (r *shell[M]) again(now time.Time) {
	for s := range r.allSlots() {
		s.again(now)
	}
	r.stuck.Wake(math.MaxInt)
}

// giveUp lets go of what waits for homes: see slot.want.
func (r *shell[M]) giveUp() {
	for s := range r.allSlots() {
		s.giveUp()
	}
}

const (
	expireEvery = time.Second
	// confirmSoon is how long the first confirmation after a pause waits for what is
	// handled with it: what is not confirmed when a node crashes is handled again.
	confirmSoon = 200 * time.Microsecond
)

// due is when housekeeping has something to do.
func (r *shell[M]) due() time.Time {
	next := r.sweep.next
	earlier := func(t time.Time) {
		if !t.IsZero() && (next.IsZero() || t.Before(next)) {
			next = t
		}
	}
	for _, d := range r.drains {
		earlier(d.next)
	}
	if r.room.Len() > 0 {
		earlier(r.expireAt)
	}
	earlier(soon(&r.confirmAt, r.confirms.called.Load(), max(confirmSoon, confirmEvery-time.Since(r.confirmedAt))))
	if at := r.orderDue.at.Load(); at != 0 {
		earlier(r.began.Add(time.Duration(at)))
	}
	earlier(soon(&r.beatAt, r.beating.Load(), r.typ.Retry/beats))
	earlier(r.asks.wake())
	earlier(r.rests.wake())
	earlier(r.keeper.wake())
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

func (r *shell[M]) housekeep(now time.Time) {
	if due(r.confirmAt, now) {
		r.confirmAt, r.confirmedAt = time.Time{}, now
		r.settle()
	}
	if at := r.orderDue.at.Load(); at != 0 && !now.Before(r.began.Add(time.Duration(at))) {
		r.releaseInOrder(now)
	}
	if due(r.beatAt, now) {
		r.beatAt = time.Time{}
		r.beat(now)
	}
	if due(r.asks.scanAt, now) {
		r.asks.scan()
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
		for s := range r.allSlots() {
			s.expire(now)
		}
	}
	r.rested(now)
	r.keeper.again(now)
	r.recovered(now)
	if due(r.sweep.next, now) {
		r.passivate(now)
	}
	if due(r.loads.wake(), now) {
		r.measure(now)
	}
}
