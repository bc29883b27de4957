package entity

import (
	"container/heap"
	"time"

	"github.com/troupe-go/troupe/internal/basics/minheap"
	"github.com/troupe-go/troupe/internal/basics/timing"
)

// Rests are the times for which entities that failed are not started again: Min
// after a failure, twice as long after each further one, at most Max, each up to a fifth
// longer so that entities which failed together do not come back together. Who has
// not failed for Max after its rest begins with Min again.
type Rests[K comparable] struct {
	min, max time.Duration
	of       map[K]*rest
	due      minheap.Heap[*moment[K]]
}

// A rest is what is remembered of an entity that failed.
type rest struct {
	failures int
	until    time.Time
	over     bool // the entity has been let go on
}

// NewRests makes one in which nobody rests.
func NewRests[K comparable](minimum, maximum time.Duration) *Rests[K] {
	return &Rests[K]{min: minimum, max: maximum, of: map[K]*rest{}}
}

// Failed begins the rest of an entity, and tells when it will be over. Jitter is
// from [0, 1).
func (r *Rests[K]) Failed(now time.Time, k K, jitter float64) (until time.Time) {
	e := r.of[k]
	if e == nil {
		e = new(rest)
		r.of[k] = e
	}
	d := timing.Backoff(e.failures, r.min, r.max)
	e.failures++
	e.over, e.until = false, now.Add(d+time.Duration(float64(d)/5*jitter))
	r.due.Put(&moment[K]{at: e.until, key: k})
	return e.until
}

// End ends a rest before its time; that it failed is still remembered.
func (r *Rests[K]) End(k K) {
	if e := r.of[k]; e != nil {
		e.over = true
	}
}

// Resting tells until when an entity rests; ok is false if it does not.
func (r *Rests[K]) Resting(k K) (until time.Time, ok bool) {
	e := r.of[k]
	if e == nil || e.over {
		return time.Time{}, false
	}
	return e.until, true
}

// Due gives those whose rest is over now, by the time of its end.
func (r *Rests[K]) Due(now time.Time) []K {
	var rested []K
	for len(r.due) > 0 && !now.Before(r.due[0].at) {
		m := heap.Pop(&r.due).(*moment[K])
		e := r.of[m.key]
		switch {
		case e == nil: // forgotten
		case m.at.Equal(e.until):
			if !e.over {
				e.over = true
				rested = append(rested, m.key)
			}
			r.due.Put(&moment[K]{at: e.until.Add(r.max), key: m.key})
		case m.at.Equal(e.until.Add(r.max)):
			delete(r.of, m.key)
		}
	}
	return rested
}

// Wake is when Due has something to do next; zero for never.
func (r *Rests[K]) Wake() time.Time {
	if len(r.due) == 0 {
		return time.Time{}
	}
	return r.due[0].at
}

// A moment is when something ends for an entity: its rest, or the memory of it.
type moment[K comparable] struct {
	minheap.Position
	at  time.Time
	key K
}

func (m *moment[K]) Before(other *moment[K]) bool { return m.at.Before(other.at) }
