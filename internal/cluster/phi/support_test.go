package phi

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// Deadline is the plain detector: available until Interval and Pause have
// passed since the last heartbeat, and always before the first. It suits links
// that are too slow and too uneven for statistics.
type Deadline struct {
	Interval time.Duration // between heartbeats
	Pause    time.Duration // silence on top that is acceptable

	last time.Time
}

// Heartbeat records a sign of life.
func (d *Deadline) Heartbeat(now time.Time) { d.last = now }

// Monitoring tells whether there was a heartbeat yet.
func (d *Deadline) Monitoring() bool { return !d.last.IsZero() }

// Available tells whether the deadline has not been reached.
func (d *Deadline) Available(now time.Time) bool {
	return !d.Monitoring() || now.Before(d.last.Add(d.Interval+d.Pause))
}

// Init sets the ring to these nodes and self.
func (w *Watch) Init(nodes, unreachable []member.ID) {
	w.ring = NewRing(w.ring.monitoredBy, append(slices.Clone(nodes), w.self), unreachable)
	w.neighbors = w.ring.Receivers(w.self)
}
