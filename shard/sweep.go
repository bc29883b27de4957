package shard

import (
	"cmp"
	"time"
)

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

// sweepEvery is the time from the start of one round to the start of the next.
func sweepEvery(idle time.Duration) time.Duration { return max(idle/4, minSweep) }

// passivate does one slice of the round.
func (w *sweep) passivate(r *router, now time.Time) {
	w.began = cmp.Or(w.began, now)
	w.total = max(w.total, r.count.Load(), sweepSlice)
	before, every := now.Add(-r.typ.Idle), sweepEvery(r.typ.Idle)
	var idle []cell
	for left, stopped := sweepSlice, 0; left > 0 && stopped < sweepHold; stopped += len(idle) {
		if w.slot == len(r.slots.byIndex) {
			*w = sweep{next: w.began.Add(every)}
			return
		}
		seen := 0
		idle = idle[:0]
		if s := r.slots.byIndex[w.slot].Load(); s != nil {
			idle, seen = w.advance(s, idle, before)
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
	w.next = now.Add(max(minRest, w.began.Add(time.Duration(share*float64(every))).Sub(now)))
}

// advance visits the next entities of a shard, and appends those that have been idle since before. It
// leaves w.at zero when the shard is done.
func (w *sweep) advance(s *slot, idle []cell, before time.Time) (_ []cell, seen int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var entities []*entity
	if s.host.running() {
		entities = s.host.entities
	}
	end := min(cmp.Or(w.at, len(entities)), len(entities))
	w.at = max(0, end-sweepHold)
	for _, e := range entities[w.at:end] {
		cell := e.cell()
		if !e.always && e.pending.Load() == nil && !cell.IdleSince().After(before) {
			idle = append(idle, cell)
		}
	}
	return idle, end - w.at
}
