package workflow

import (
	"maps"
	"slices"

	"github.com/troupe-go/troupe/internal/entities/work"
)

// A log also grows with each attempt, execution and turn. A compaction rewrites it with only the
// events that the run's state still needs.
const (
	compactFrom  = 64 << 10 // bytes of the log
	compactRatio = 3        // of those to the bytes that are needed
	maxCompacted = 40 << 20 // bytes that are needed
)

// needed returns the events of the run's state, apart from its start, its sweeps and its executions. They may be repeated.
func needed(h *history) []event {
	events := appendSet(appendSet(appendSet(nil, h.cancel), h.failure), h.progress)
	events = appendSet(appendSet(events, h.family.kept), h.family.parents...)
	events = appendSet(events, h.family.queue...)
	events = appendSet(appendSet(events, h.signals.all()...), h.streams.events()...)
	events = appendSet(events, slices.Collect(maps.Values(h.compensations))...)
	events = appendSet(events, slices.Collect(maps.Values(h.resets))...)
	for _, s := range h.steps {
		events = append(events, s.events()...)
	}
	return events
}

// inOrder sorts events, and removes the repeats.
func inOrder(events []event) []event {
	slices.SortFunc(events, byOrder)
	return slices.Compact(events)
}

// compacted returns a short log with the same state, for a run that is running or waiting.
func compacted(h *history) []event {
	x := &h.executions
	log := rewritten(h, *h.start, appendSet(needed(h), x.claim))
	log = append(log, h.sweeps.events()...)
	if x.unclean {
		log = slices.Insert(log, 1, event(&released{header: header{At: h.start.At}}))
	}
	suspension := header{At: x.suspended.At}
	claim := &claimed{header: suspension, Claim: work.Claim{Token: x.suspended.Token}}
	if h.status == Waiting {
		log = append(log, claim, &suspended{suspension})
	} else if x.parked != nil {
		log = append(log, claim, clone(x.parked))
	}
	for _, e := range log {
		if e, claims := e.(*claimed); claims {
			e.WriteAhead = x.writeAhead
		}
	}
	return relinked(log)
}

// rewritten returns copies of the events in their order, behind a start of the next generation.
func rewritten(h *history, start started, events []event) []event {
	start.Generation, start.HadParent = h.generation+1, h.family.hadParent
	log := []event{&start}
	for _, e := range inOrder(events) {
		log = append(log, clone(e))
	}
	return log
}

// relinked makes the waits in a rewritten log refer to the new indexes of their signals.
func relinked(log []event) []event {
	moved := map[int]int{}
	for i, e := range log {
		switch e := e.(type) {
		case *signalled:
			moved[e.index] = i
		case *ended:
			if e.Kind == KindSignal && e.Error == nil {
				e.SignalIndex = moved[e.SignalIndex]
			}
		}
	}
	return log
}

// compact does to an execution's copy what the entity has done to its own.
func compact(h *history) {
	log, orders := compacted(h), h.orders
	for _, e := range log {
		stored := e.encode()
		e.head().size = stored.size()
		h.add(e)
	}
	h.orders = orders
}

// A compactor decides when a log is compacted. It measures only when the log has grown by a part of
// its size, so that the cost for each event is constant.
type compactor struct{ next int }

func (c *compactor) due(h *history) bool {
	if h.logBytes < max(c.next, compactFrom) {
		return false
	}
	bytes := h.start.size
	for _, e := range inOrder(needed(h)) {
		bytes += e.head().size
	}
	sweeps := h.sweeps.bytesWithout("") * 3 / 2 // a lower ratio, since they may be large
	if compactRatio*bytes+sweeps <= h.logBytes && bytes <= maxCompacted {
		c.next = 0
		return true
	}
	c.next = h.logBytes + h.logBytes/4
	return false
}
