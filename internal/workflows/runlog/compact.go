package runlog

import (
	"maps"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// This file shortens a log without changing its state. The entity and the execution each compact
// their own history, and get the same log because the result depends only on the events.

// A log also grows with each attempt, execution and turn. A compaction rewrites it with only the
// events that the run's state still needs.
const (
	compactFrom  = 64 << 10 // bytes of the log
	compactRatio = 3        // of those to the bytes that are needed
	maxCompacted = 40 << 20 // bytes that are needed
)

// Needed returns the events of the run's state, apart from its start, its sweeps and its executions. They may be repeated.
func (h *History) Needed() []Event {
	events := AppendSet(AppendSet(AppendSet(nil, h.Cancel), h.Failure), h.Progress)
	events = AppendSet(AppendSet(AppendSet(events, h.Family.kept), h.Family.renewed), h.Family.Parents...)
	events = append(AppendSet(events, h.Family.Queue...), h.Family.UnservedEvents()...)
	events = AppendSet(AppendSet(events, h.Signals.All()...), h.Streams.events()...)
	events = AppendSet(events, slices.Collect(maps.Values(h.Compensations))...)
	events = AppendSet(events, slices.Collect(maps.Values(h.Resets))...)
	for _, set := range h.Former {
		events = AppendSet(events, slices.Collect(maps.Values(set))...)
	}
	events = AppendSet(events, slices.Collect(maps.Values(h.Waived))...)
	events = AppendSet(events, slices.Collect(maps.Values(h.NeededDropped()))...)
	for _, s := range h.Steps {
		events = append(events, s.Events()...)
	}
	return events
}

// InOrder sorts events, and removes the repeats.
func InOrder(events []Event) []Event {
	sorting.Func(events, ByOrder)
	return slices.Compact(events)
}

// Compacted returns a short log with the same state, for a run that is running or waiting.
func (h *History) Compacted() []Event {
	x := &h.Executions
	log := h.Rewritten(*h.Start, AppendSet(h.Needed(), x.Claim))
	log = append(log, h.Sweeps.Events()...)
	if x.Unclean {
		log = slices.Insert(log, 1, Event(&Released{Header: Header{At: h.Start.At}}))
	}
	suspension := Header{At: x.Suspended.At}
	claim := &Claimed{Header: suspension, Claim: work.Claim{Token: x.Suspended.Token}}
	if h.Status == StatusWaiting {
		log = append(log, claim, &Suspended{suspension})
	} else if x.Parked != nil {
		log = append(log, claim, clone(x.Parked))
	}
	for _, e := range log {
		if e, claims := e.(*Claimed); claims {
			e.WriteAhead = x.WriteAhead
		}
	}
	return Relinked(log)
}

// Rewritten returns copies of the events in their order, behind a start of the next generation.
func (h *History) Rewritten(start Started, events []Event) []Event {
	start.Generation, start.HadParent = h.Generation+1, h.Family.HadParent
	log := []Event{&start}
	for _, e := range InOrder(events) {
		log = append(log, clone(e))
	}
	UncheckSteps(log, func(step string) bool { return h.excused[step] != nil }) // the new log lacks the reports
	return log
}

// Relinked makes the waits in a rewritten log refer to the new indexes of their signals.
func Relinked(log []Event) []Event {
	moved := map[int]int{}
	for i, e := range log {
		switch e := e.(type) {
		case *Signalled:
			moved[e.Index] = i
		case *Ended:
			if e.Kind == KindSignal && e.Error == nil {
				e.SignalIndex = moved[e.SignalIndex]
			}
		}
	}
	return log
}

// Compact does to an execution's copy what the entity has done to its own.
func (h *History) Compact() {
	log, orders := h.Compacted(), h.Orders
	for _, e := range log {
		stored := e.encode()
		e.Head().size = stored.size()
		h.add(e)
	}
	h.Orders = orders
}

// A Compactor decides when a log is compacted. It measures only when the log has grown by a part of
// its size, so that the cost for each event is constant.
type Compactor struct{ next int }

// Due reports whether a compaction would now save enough to be worth its write.
func (c *Compactor) Due(h *History) bool {
	if h.LogBytes < max(c.next, compactFrom) {
		return false
	}
	bytes := h.Start.size
	for _, e := range InOrder(h.Needed()) {
		bytes += e.Head().size
	}
	sweeps := h.Sweeps.BytesWithout("") * 3 / 2 // a lower ratio, since they may be large
	if compactRatio*bytes+sweeps <= h.LogBytes && bytes <= maxCompacted {
		c.next = 0
		return true
	}
	c.next = h.LogBytes + h.LogBytes/4
	return false
}
