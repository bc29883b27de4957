package engine

import (
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/entities/admission"
	"github.com/troupe-go/troupe/store/driver"
)

// A weight is what only some entities need, mostly for admission control. An idle entity with a small state has none,
// because there may be millions of those.
type weight struct {
	footprint  admission.Footprint
	loadPermit *admission.Permit // from the load until the first message; may be nil

	holdsSnapshot atomic.Bool      // see saveAfterCommit
	skipped       *skippedData     // nil unless the state lacks stored data
	empties       *acceptedEmpties // may be nil
}

func weightOf(e *Entity) *weight {
	if e.weight == nil {
		e.weight = new(weight)
	}
	return e.weight
}

// takeLoadPermit returns nil after the entity's first message.
func takeLoadPermit(e *Entity) *admission.Permit {
	w := e.weight
	if w == nil {
		return nil
	}
	permit := w.loadPermit
	w.loadPermit = nil
	if !w.footprint.InUse() && w.skipped == nil && w.empties == nil {
		e.weight = nil
	}
	return permit
}

func hasFootprint(e *Entity) bool { return e.weight != nil && e.weight.footprint.InUse() }

// resize takes the encoded size of an entity's state.
func resize(e *Entity, encoded int) {
	if hasFootprint(e) || encoded >= admission.LargeState {
		e.gate.Admission.Memory.Resize(e.gate.actor, &weightOf(e).footprint, encoded)
	}
}

// resizeAfter follows an applied change.
func resizeAfter(e *Entity, c *change) {
	before, events := 0, c.write.Events
	if hasFootprint(e) {
		before = e.weight.footprint.Encoded()
	} else if len(events) > 0 { // the earlier events were small, and are taken to be like this one
		before = min(int(max(c.before.seq-c.before.snapshot, 0))*len(events[0].Data), admission.LargeState)
	}
	resize(e, stateSize(before, c.write.Snapshot, events))
}

// stateSize estimates the encoded size of a state after a change, as that of its last snapshot and of the events since.
// Encoding an event-sourced state only to measure it would cost more than its commands. snapshot may be nil.
func stateSize(before int, snapshot *driver.Snapshot, events []driver.Record) int {
	size, after := before, int64(0)
	if snapshot != nil {
		size, after = len(snapshot.Data), snapshot.Seq
	}
	for i := range events {
		if events[i].Seq > after {
			size += len(events[i].Data)
		}
	}
	return size
}
