package host

import (
	"cmp"
	"time"

	"github.com/troupe-go/troupe/internal/basics/cell"
)

// A Sweep passivates idle entities without a timer for each. It works in slices, to keep its goroutine
// responsive and each hold of a lock short. An entity may be first in one round and last in the next,
// which is less than two rounds later, so it lives for at most 1.5 times Settings.Idle.
type Sweep struct {
	// Next is when the next slice is due. It is zero if entities are never passivated.
	Next time.Time

	// All shards before shard are done in this round, and so are its entities from at on. The round goes
	// backwards, because a host fills the gaps in its list from the end.
	shard, at int

	// The pace follows the highest count of the round. The current count falls as entities stop,
	// and would slow the round down.
	began       time.Time
	seen, total int64
}

const (
	minSweep    = 100 * time.Millisecond // from one round to the next, at least
	sweepSpread = 0.8                    // the part of that time over which a round is spread
	sweepSlice  = 1024                   // entities between two pauses
	sweepHold   = 256                    // entities under one lock; a slice ends once it has stopped so many
	minPause    = time.Millisecond
)

// sweepEvery is the time from the start of one round to the start of the next.
func sweepEvery(idle time.Duration) time.Duration { return max(idle/4, minSweep) }

// NewSweep returns the sweep for a registry's entities.
func NewSweep(r *Registry, now time.Time) Sweep {
	if r.Idle <= 0 {
		return Sweep{}
	}
	return Sweep{Next: now.Add(sweepEvery(r.Idle))}
}

// Passivate does one slice of the round. hostAt returns the host with an index below shards, or nil.
// The caller must hold no shard's lock.
func (w *Sweep) Passivate(r *Registry, now time.Time, shards int, hostAt func(index int) *Host) {
	w.began = cmp.Or(w.began, now)
	w.total = max(w.total, r.Count(), sweepSlice)
	before, every := now.Add(-r.Idle), sweepEvery(r.Idle)
	var idle []*cell.Core
	for left, stopped := sweepSlice, 0; left > 0 && stopped < sweepHold; stopped += len(idle) {
		if w.shard == shards {
			*w = Sweep{Next: w.began.Add(every)}
			return
		}
		var seen int
		idle, seen = w.advance(hostAt(w.shard), idle[:0], before)
		for _, c := range idle {
			r.actors.Retire(c) // it refuses if a message has come meanwhile
		}
		if w.at == 0 {
			w.shard++
		}
		left -= max(seen, 1)
		w.seen += int64(seen)
	}
	share := sweepSpread * min(float64(w.seen)/float64(w.total), 1)
	w.Next = now.Add(max(minPause, w.began.Add(time.Duration(share*float64(every))).Sub(now)))
}

// advance visits the next entities of a host, and appends those that have been idle since before. It
// leaves w.at zero when the host is done.
func (w *Sweep) advance(h *Host, idle []*cell.Core, before time.Time) (_ []*cell.Core, seen int) {
	if !h.IsRunning() {
		w.at = 0
		return idle, 0
	}
	h.owner.Lock()
	defer h.owner.Unlock()
	end := min(cmp.Or(w.at, len(h.entities)), len(h.entities))
	w.at = max(0, end-sweepHold)
	for _, e := range h.entities[w.at:end] {
		if !e.isAlways && e.pending.Load() == nil && h.IsRunning() && !e.Cell().IdleSince().After(before) {
			idle = append(idle, e.Cell())
		}
	}
	return idle, end - w.at
}
