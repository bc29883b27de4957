package workflow

import (
	"maps"
	"slices"
)

// A log also grows with each attempt, execution and turn. A compaction rewrites it with only the
// events that the run's state still needs.
const (
	compactFrom  = 64 << 10 // bytes of the log
	compactRatio = 3        // of those to the bytes that are needed
	maxCompacted = 40 << 20 // bytes that are needed
)

// entries returns what is stored of a step, and the signal that it has taken.
func (s *step) entries() []*entry {
	return append([]*entry{s.first, s.last, s.cancelling, s.signal, s.returned}, s.attempts...)
}

// needed returns the entries of the run's state, apart from its start and its executions. They may be
// nil or repeated.
func needed(h *history) []*entry {
	entries := slices.Concat([]*entry{h.cancel, h.failure, h.progress, h.family.kept}, h.family.parents, h.signals.all(), h.streams.entries())
	entries = slices.AppendSeq(entries, maps.Values(h.compensations))
	entries = slices.AppendSeq(entries, maps.Values(h.resets))
	for _, s := range h.steps {
		entries = append(entries, s.entries()...)
	}
	return entries
}

// compacted returns a short log with the same state, for a run that is running or waiting.
func compacted(h *history) []entry {
	x := &h.executions
	log := rewritten(h, h.start.event, append(needed(h), x.claim))
	if x.unclean {
		log = slices.Insert(log, 1, entry{event: event{Kind: released, At: h.start.At}})
	}
	if h.status == Waiting {
		log = append(log, entry{event: event{Kind: claimed, At: x.suspended.At, Token: x.suspended.Token}})
		log = append(log, entry{event: event{Kind: suspended, At: x.suspended.At}})
	}
	if x.parked != nil {
		log = append(log, entry{event: event{Kind: claimed, At: x.suspended.At, Token: x.suspended.Token}}, *x.parked)
	}
	return relinked(h, log)
}

// rewritten returns copies of the entries in their order, behind a start of the next generation.
func rewritten(h *history, start event, entries []*entry) []entry {
	entries = slices.DeleteFunc(entries, func(e *entry) bool { return e == nil })
	slices.SortFunc(entries, byOrder)
	start.Kind, start.Node, start.Undo = started, h.generation+1, h.family.hadParent
	log := []entry{{event: start, order: h.start.order}}
	for _, e := range slices.Compact(entries) {
		log = append(log, *e)
	}
	return log
}

// relinked makes the waits in a rewritten log refer to the new indexes of their signals.
func relinked(h *history, log []entry) []entry {
	moved := map[int]int{}
	for i := range log {
		switch e := &log[i]; {
		case e.Kind == signalled:
			moved[e.index] = i
		case e.Kind == ended && h.steps[e.Step].signal != nil:
			e.Number = moved[e.Number]
		}
	}
	return log
}

// compact does to an execution's copy what the entity has done to its own.
func compact(h *history) {
	log, orders := compacted(h), h.orders
	for i := range log {
		h.add(&log[i])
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
	bytes := 0
	for _, e := range rewritten(h, h.start.event, needed(h)) {
		bytes += e.size()
	}
	if compactRatio*bytes <= h.logBytes && bytes <= maxCompacted {
		c.next = 0
		return true
	}
	c.next = h.logBytes + h.logBytes/4
	return false
}
