package phi

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// Watch is one node's share of the mutual watching: whom it sends heartbeats
// to and what their answers say. The receivers are this node's neighbours on
// the ring and, until they answer, former neighbours that had fallen silent:
// a change of the ring must not make anybody forget a suspicion.
type Watch struct {
	self      member.ID
	ring      *Ring
	*Registry            // the detectors of the watched nodes
	neighbors member.Set // ring.Receivers(self), in order
	silent    member.Set // former neighbours under suspicion, in order
}

// NewWatch starts with a ring of self alone.
func NewWatch(self member.ID, monitoredBy int, s Settings) *Watch {
	return &Watch{self: self, ring: NewRing(monitoredBy, []member.ID{self}, nil), Registry: NewRegistry(s)}
}

// Init sets the ring to these nodes and self.
func (w *Watch) Init(nodes, unreachable []member.ID) {
	w.ring = NewRing(w.ring.monitoredBy, append(slices.Clone(nodes), w.self), unreachable)
	w.neighbors = w.ring.Receivers(w.self)
}

// Add puts new members into the ring.
func (w *Watch) Add(now time.Time, nodes ...member.ID) {
	changed := false
	for _, node := range nodes {
		changed = w.ring.Add(node) || changed
	}
	if changed {
		w.turn(now)
	}
}

// Remove forgets a removed member altogether.
func (w *Watch) Remove(node member.ID, now time.Time) {
	if w.ring.Remove(node) {
		w.turn(now)
	}
	w.Registry.Remove(node)
	w.silent.Remove(node)
}

// Mark says whether the cluster holds a member for unreachable, whoever says so.
func (w *Watch) Mark(node member.ID, unreachable bool, now time.Time) {
	if w.ring.Mark(node, unreachable) {
		w.turn(now)
	}
}

// turn follows a change of the ring: those that are no neighbours any more are
// let go when they are well, else kept an eye on.
func (w *Watch) turn(now time.Time) {
	former := w.neighbors
	w.neighbors = w.ring.Receivers(w.self)
	for _, node := range former {
		if w.neighbors.Has(node) {
			continue
		}
		if w.Available(node, now) {
			w.Registry.Remove(node)
		} else {
			w.silent.Add(node)
		}
	}
}

// Receivers lists all that should get a heartbeat now, in order.
func (w *Watch) Receivers() []member.ID {
	if len(w.silent) == 0 {
		return w.neighbors
	}
	all := slices.Concat(w.neighbors, w.silent)
	sorting.Func(all, member.ID.Compare)
	return slices.Compact(all)
}

// Active tells whether the node is among the receivers.
func (w *Watch) Active(node member.ID) bool {
	return w.neighbors.Has(node) || w.silent.Has(node)
}

// Response takes the answer to a heartbeat; from others than receivers it
// means nothing.
func (w *Watch) Response(from member.ID, now time.Time) {
	if !w.Active(from) {
		return
	}
	w.Heartbeat(from, now)
	if wasSilent := w.silent.Remove(from); wasSilent && !w.neighbors.Has(from) {
		w.Registry.Remove(from)
	}
}

// Expect starts the clock of a receiver that has not answered at all yet, so
// that one that never does comes under suspicion too.
func (w *Watch) Expect(node member.ID, now time.Time) {
	if w.Active(node) && !w.Monitoring(node) {
		w.Heartbeat(node, now)
	}
}
