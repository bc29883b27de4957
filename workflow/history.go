package workflow

import (
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/internal/entities/statecheck"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// A history is the state of a run's entity. An execution keeps a copy.
type history struct {
	statecheck.Exempt
	log       []event
	logBytes  int
	orders    int       // the highest so far
	compactor compactor // only of an execution's copy, which may outlast that

	status     Status    // empty if the run was not started
	stall      *stalled  // nil unless that is the status
	outcome    *finished // nil unless the status is final
	generation int64     // changes when the log is rewritten
	executions executions
	turn

	signals  signalQueues
	arrived  int64 // the time of the latest signal or answer; all earlier ones are in the log
	family   family
	cancel   *cancelled
	progress *progressed
	streams  streamUses
}

// A turn is the part of a history that [Continue] empties.
type turn struct {
	start         *started
	steps, open   map[string]*step
	tasks         map[string]*step // the open requests, by their TaskID
	compensations map[string]*registered
	resets        map[string]*reset
	sweeps        sweepStates
	failure       *failing
	bytes         int  // of the input and the steps, without failed attempts
	retrying      int  // steps that are listed
	mayRepeat     bool // the run was retried, and no compensation's step has failed since
}

// executions is what a history knows of those that have executed the run.
type executions struct {
	claim      *claimed // nil unless one is in progress
	lost       int      // consecutive ones that ended with a crash and made no progress
	unclean    bool     // one may have begun steps that it did not store
	since      int      // the order of that one's claim, or 0
	suspended  suspension
	parked     *parked // nil unless the run waits for a permit, and has no execution
	writeAhead bool    // the latest stores each step before it begins, and the next one will
}

// A suspension identifies the end of the last execution, if that has suspended the run.
type suspension struct {
	Token  uint64
	Length int // of the log
	At     int64
}

func (x *executions) holder() work.Claim {
	if x.claim == nil {
		return work.Claim{}
	}
	return x.claim.Claim
}

func (x *executions) begin(e *claimed) {
	if x.claim != nil {
		x.lost++
		x.end(false)
	}
	x.claim, x.parked, x.writeAhead = e, nil, e.WriteAhead
}

// end records the end of the current execution, if there is one.
func (x *executions) end(complete bool) {
	if !complete && !x.writeAhead && !x.unclean {
		x.unclean, x.since = true, 0
		if x.claim != nil {
			x.since = x.claim.order
		}
	}
	x.claim, x.suspended, x.parked = nil, suspension{}, nil
}

func (x *executions) park(e *parked) {
	suspended := suspension{x.holder().Token, e.index + 1, e.At}
	if !e.Unsure {
		*x = executions{writeAhead: x.writeAhead}
	}
	x.claim, x.suspended, x.parked = nil, suspended, e
}

// A family is a run's parents.
type family struct {
	parents   []*attached
	queue     []*queued
	hadParent bool
	kept      *kept
}

// owned reports whether the run exists only for its parents.
func (f *family) owned() bool { return f.hadParent && f.kept == nil }

// onlyFor reports whether the run exists only for the run with a type and an ID.
func (f *family) onlyFor(typ, id string) bool {
	other := func(e *attached) bool { return e.Type != typ || e.ID != id }
	return f.owned() && !slices.ContainsFunc(f.parents, other)
}

func (f *family) waits(p *parent) bool {
	return slices.ContainsFunc(f.parents, func(e *attached) bool { return e.is(p) })
}

func (f *family) queues(p *parent) bool {
	return slices.ContainsFunc(f.queue, func(e *queued) bool { return e.is(p) })
}

func (f *family) remove(p *parent) {
	f.parents = slices.DeleteFunc(f.parents, func(e *attached) bool { return e.is(p) })
	f.queue = slices.DeleteFunc(f.queue, func(e *queued) bool { return e.is(p) })
}

// KeyScope keeps the idempotency keys of runs with the same ID apart. Those of an ID's first run have
// no prefix, as in release 0.3.0.
func (h *history) KeyScope(seq int64) string {
	if h.start != nil {
		seq = int64(h.start.KeyScope)
	}
	if seq == 0 {
		return ""
	}
	return fmt.Sprintf("run %d/", seq)
}

// isFailing reports whether the run is listed as [Failing].
func (h *history) isFailing() bool {
	return h.retrying+h.failingItems() > 0 && (h.status == Running || h.status == Waiting)
}

// events returns a page of the log.
func (h *history) events(from int) (events []storedEvent) {
	bytes := 0
	events = slices.Grow(events, min(len(h.log)-from, 16))
	for _, e := range h.log[from:] {
		bytes += e.head().size
		if len(events) > 0 && bytes > pageBytes {
			break
		}
		events = append(events, encodeEvent(e))
	}
	return events
}

func (h *history) apply(stored storedEvent) {
	e := decodeEvent(stored)
	e.head().order, e.head().size = h.orders+1, stored.size()
	h.add(e)
}

// add appends an event that has its order and its size.
func (h *history) add(e event) {
	if _, first := e.(*started); first {
		*h = history{}
	}
	head := e.head()
	head.index = len(h.log)
	h.log = append(h.log, e)
	h.logBytes += head.size
	h.orders = max(h.orders, head.order)
	h.fold(e)
}

// fold changes the state by an event.
func (h *history) fold(e event) {
	x := &h.executions
	switch e := e.(type) {
	case *started:
		h.begin(e)
	case *continued:
		h.begin(&e.started)
	case *signalled:
		h.signals.add(e)
		h.arrived = max(h.arrived, e.At)
	case *cancelled:
		h.cancel = e
	case *failing:
		h.failure = e
	case *progressed:
		h.progress = e
	case *stalled:
		h.status, h.stall = Stalled, e
		x.end(e.Complete)
	case *finished:
		h.status, h.stall, h.outcome = e.Status, nil, e
		x.end(false)
	case *retried:
		h.resume()
		h.dropFailedUndoSteps()
	case *woken:
		h.mayRepeat = h.mayRepeat || h.status == Stalled
		h.resume()
	case *claimed, *writeAhead, *released, *parked, *suspended:
		h.addToExecutions(e)
	case *attached:
		h.family.parents, h.family.hadParent = append(h.family.parents, e), true
	case *queued:
		h.family.queue = append(h.family.queue, e)
	case *detached:
		h.family.remove(&e.parent)
	case *kept:
		h.family.kept = e
	case *registered:
		h.compensations[e.Compensation] = e
	case *streamed:
		h.streams.add(e, h.start.Turn)
	case *swept:
		h.addToSweep(e)
	case *reset:
		h.resets[e.Step] = e
	case *began, *retrying, *cancelling, *ended, *returned:
		x.lost = 0
		h.addToStep(e)
	}
}

func (h *history) addToExecutions(e event) {
	x := &h.executions
	switch e := e.(type) {
	case *claimed:
		x.begin(e)
	case *writeAhead:
		x.writeAhead, x.unclean, x.since = true, false, 0
	case *released:
		x.end(e.Complete)
	case *parked:
		x.park(e)
	case *suspended:
		h.status = Waiting
		*x = executions{suspended: suspension{x.holder().Token, len(h.log), e.At}, writeAhead: x.writeAhead}
	}
}

func (h *history) begin(start *started) {
	h.status, h.generation, h.executions.lost = Running, start.Generation, 0
	h.family.hadParent = h.family.hadParent || start.HadParent
	h.streams.endTurn()
	h.turn = turn{
		start: start, bytes: start.size, steps: map[string]*step{}, open: map[string]*step{}, tasks: map[string]*step{},
		compensations: map[string]*registered{}, resets: map[string]*reset{},
	}
}

func (h *history) resume() {
	if h.status == Stalled {
		h.executions.lost = 0
	}
	h.status, h.stall, h.outcome = Running, nil, nil
}

func (h *history) dropFailedUndoSteps() {
	for name, s := range h.steps {
		if s.failed() && s.Compensating {
			delete(h.steps, name)
		}
	}
}

// assume lets the function continue with the end of a step that is about to be stored.
func (h *history) assume(e *ended, order int) {
	stored := e.encode()
	e.order, e.size = assumedOrder+order, stored.size()
	h.endStep(e)
}

func (h *history) addToStep(e event) {
	switch e := e.(type) {
	case *began:
		s := h.openStep(e.stepInfo)
		s.begin = e
		h.bytes += e.size
		if e.Call.Task != "" {
			h.tasks[string(e.Call.Task)] = s
		}
	case *retrying:
		h.addAttempt(e)
	case *cancelling:
		h.steps[e.Step].cancelling = e
	case *ended:
		h.endStep(e)
	case *returned:
		s := h.steps[e.Step]
		s.returned = e
		h.signals.add(s.signal)
	}
}

// openStep returns the step for its next event, which replaces the attempt that may have it listed.
func (h *history) openStep(info stepInfo) *step {
	s := h.steps[info.Step]
	if s == nil {
		s = &step{stepInfo: info}
		h.steps[info.Step], h.open[info.Step] = s, s
	}
	if s.listed() {
		h.retrying--
	}
	return s
}

func (h *history) addAttempt(e *retrying) {
	s := h.openStep(e.stepInfo)
	s.attempts = append(s.attempts, e)
	if len(s.attempts) > keptAttempts {
		s.attempts = slices.Delete(s.attempts, 1, 2)
	}
	if s.listed() {
		h.retrying++
	}
}

func (h *history) endStep(e *ended) {
	s := h.openStep(e.stepInfo)
	assumed := s.done()
	s.end = e
	if !assumed {
		h.closeStep(s)
	}
	s.moment = s.resultMoment()
}

func (h *history) closeStep(s *step) {
	e := s.end
	delete(h.open, s.Step)
	delete(h.tasks, string(s.call().Task))
	h.bytes += e.size
	h.mayRepeat = h.mayRepeat && (e.Error == nil || !s.Compensating)
	switch {
	case s.Kind == KindSignal && e.Error == nil:
		s.signal = h.log[e.SignalIndex].(*signalled)
		h.signals.remove(s.signal)
		h.bytes += s.signal.size
	case s.Kind.request() && e.Kind == "": // the entity has stored it, not an execution
		h.arrived = max(h.arrived, e.At)
	}
}

// accepts reports whether an execution's event is possible, and not a repeat.
func (h *history) accepts(e event) bool {
	switch e := e.(type) {
	case *began:
		return h.steps[e.Step] == nil
	case *retrying:
		s := h.steps[e.Step]
		return !s.done() && e.Attempt > s.failures()
	case *cancelling:
		s := h.open[e.Step]
		return s != nil && s.cancelling == nil
	case *ended:
		return !h.steps[e.Step].done()
	case *returned:
		s := h.steps[e.Step]
		return s != nil && s.signal != nil && s.returned == nil
	case *registered:
		return h.compensations[e.Compensation] == nil
	case *swept:
		_, err := e.change()
		return err == nil
	case *failing:
		return h.failure == nil
	default:
		return true
	}
}

// overtaken reports whether an event times out a wait whose signal has arrived in time.
func (h *history) overtaken(e event) bool {
	end, ends := e.(*ended)
	if !ends || !end.timedOut() {
		return false
	}
	s := h.open[end.Step]
	return s != nil && s.Kind == KindSignal && h.signals.oldest(s.awaited(), s.timerDue()-1) != nil
}
