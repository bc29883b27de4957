package workflow

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/internal/statecheck"
	"github.com/troupe-go/troupe/internal/work"
)

// An entry is an event in a history.
type entry struct {
	event
	index int // in the log, which a compaction changes
	order int // among all that this copy of the history has had
}

// keptAttempts is how many of a step's failed attempts stay stored: the first and the latest.
const keptAttempts = 5

// A step is what is stored under one name.
type step struct {
	first, last *entry
	attempts    []*entry
	cancelling  *entry
	signal      *entry // that it has taken
	returned    *entry
	moment      moment // of its result
}

func (s *step) done() bool { return s != nil && s.last.Kind == ended }

func (s *step) kind() StepKind { return s.first.StepKind }

// failures returns the number of attempts that were retried.
func (s *step) failures() int {
	if s == nil || len(s.attempts) == 0 {
		return 0
	}
	return s.attempts[len(s.attempts)-1].Number
}

func (s *step) began() int64 { return cmp.Or(s.first.Began, s.first.At) }

// result returns the value of a step that has succeeded.
func (s *step) result() []byte {
	if s.signal != nil {
		return s.signal.Data
	}
	return s.last.Data
}

// item returns the prefix that Each has given to the step's name, or "".
func (s *step) item() string { return s.first.Step[:min(max(int(s.first.Node), 0), len(s.first.Step))] }

// listed reports whether the step makes its run [Failing].
func (s *step) listed() bool { return s.last.Kind == retrying && s.last.Clean }

// timer returns the moment at which a sleep ends, or a wait times out.
func (s *step) timer() moment { return moment{s.first.Due, timerOrder + s.first.order} }

// A history is the state of a run's entity. An execution keeps a copy.
type history struct {
	statecheck.Exempt
	log       []*entry
	logBytes  int
	orders    int       // the highest so far
	compactor compactor // only of an execution's copy, which may outlast that

	status     Status // empty if the run was not started
	outcome    event  // stalled or finished, if that is the status
	generation int64  // changes when the log is rewritten
	executions executions
	turn

	signals  signalQueues
	arrived  int64 // the time of the latest signal or answer; all earlier ones are in the log
	family   family
	cancel   *entry
	progress *entry
	streams  streamUses
}

// A turn is the part of a history that [Continue] empties.
type turn struct {
	start         *entry
	steps, open   map[string]*step
	tasks         map[string]*step // the open requests, by their TaskID
	compensations map[string]*entry
	resets        map[string]*entry
	failure       *entry // has the function's error
	bytes         int    // of the input and the steps, without failed attempts
	retrying      int    // steps that are listed
	mayRepeat     bool   // the run was retried, and no compensation's step has failed since
}

// executions is what a history knows of those that have executed the run.
type executions struct {
	claim     *entry // nil unless one is in progress
	lost      int    // consecutive ones that ended with a crash and made no progress
	unclean   bool   // one may have begun steps that it did not store
	since     int    // the order of that one's claim, or 0
	suspended suspension
	parked    *entry // nil unless the run waits for a permit, and has no execution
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
	return work.Claim{Token: x.claim.Token, Node: x.claim.Node}
}

// end records the end of the current execution, if there is one.
func (x *executions) end(clean bool) {
	if !clean && !x.unclean {
		x.unclean, x.since = true, 0
		if x.claim != nil {
			x.since = x.claim.order
		}
	}
	x.claim, x.suspended, x.parked = nil, suspension{}, nil
}

// release ends an execution that was interrupted, or that leaves the run waiting for a permit.
func (x *executions) release(e *entry) {
	if e.Name == "" {
		x.end(e.Clean)
		return
	}
	suspended := suspension{x.holder().Token, e.index + 1, e.At}
	if !e.Undo {
		*x = executions{}
	}
	x.claim, x.suspended, x.parked = nil, suspended, e
}

// A family is a run's parents.
type family struct {
	parents   []*entry
	hadParent bool
	kept      *entry
}

// owned reports whether the run exists only for its parents.
func (f *family) owned() bool { return f.hadParent && f.kept == nil }

func (f *family) index(parent *event) int {
	return slices.IndexFunc(f.parents, func(p *entry) bool {
		return p.Type == parent.Type && bytes.Equal(p.Entity, parent.Entity) && p.Step == parent.Step && p.Began == parent.Began
	})
}

// KeyScope keeps the idempotency keys of runs with the same ID apart. Those of an ID's first run have
// no prefix, as in release 0.3.0.
func (h *history) KeyScope(seq int64) string {
	if h.start != nil {
		seq = int64(h.start.Token)
	}
	if seq == 0 {
		return ""
	}
	return fmt.Sprintf("run %d/", seq)
}

// isFailing reports whether the run is listed as [Failing].
func (h *history) isFailing() bool {
	return h.retrying > 0 && (h.status == Running || h.status == Waiting)
}

// events returns a page of the log.
func (h *history) events(from int) (events []event) {
	bytes := 0
	for _, e := range h.log[from:] {
		bytes += e.size()
		if len(events) > 0 && bytes > pageBytes {
			break
		}
		events = append(events, e.event)
	}
	return events
}

func (h *history) apply(e event) { h.add(&entry{event: e, order: h.orders + 1}) }

func (h *history) add(e *entry) {
	if e.Kind == started {
		*h = history{}
	}
	e.index = len(h.log)
	h.log = append(h.log, e)
	h.logBytes += e.size()
	h.orders = max(h.orders, e.order)
	x := &h.executions
	switch e.Kind {
	case started, continued:
		h.begin(e)
	case signalled:
		h.signals.add(e)
		h.arrived = max(h.arrived, e.At)
	case cancelled:
		h.cancel = e
	case failing:
		h.failure = e
	case progressed:
		h.progress = e
	case stalled, finished:
		h.status, h.outcome = e.Status, e.event
		x.end(e.Clean)
	case retried:
		h.resume()
		h.dropFailedUndoSteps()
	case woken:
		h.mayRepeat = h.mayRepeat || h.status == Stalled
		h.resume()
	case claimed:
		if x.claim != nil {
			x.lost++
			x.end(false)
		}
		x.claim, x.parked = e, nil
	case released:
		x.release(e)
	case suspended:
		h.status = Waiting
		*x = executions{suspended: suspension{x.holder().Token, len(h.log), e.At}}
	case attached:
		h.family.parents, h.family.hadParent = append(h.family.parents, e), true
	case detached:
		if i := h.family.index(&e.event); i >= 0 {
			h.family.parents = slices.Delete(h.family.parents, i, i+1)
		}
	case kept:
		h.family.kept = e
	case registered:
		h.compensations[e.Step] = e
	case streamed:
		h.streams.add(e, h.start.Turn)
	case reset:
		h.resets[e.Step] = e
	case began, retrying, cancelling, ended, returned:
		x.lost = 0
		h.applyToStep(e)
	}
}

func (h *history) begin(start *entry) {
	h.status, h.generation, h.executions.lost = Running, start.Node, 0
	h.family.hadParent = h.family.hadParent || start.Undo
	h.streams.endTurn()
	h.turn = turn{
		start: start, bytes: start.size(), steps: map[string]*step{}, open: map[string]*step{}, tasks: map[string]*step{},
		compensations: map[string]*entry{}, resets: map[string]*entry{},
	}
}

func (h *history) resume() {
	if h.status == Stalled {
		h.executions.lost = 0
	}
	h.status, h.outcome = Running, event{}
}

func (h *history) dropFailedUndoSteps() {
	for name, s := range h.steps {
		if s.done() && s.first.Undo && s.last.Error != nil {
			delete(h.steps, name)
		}
	}
}

// assume lets the function continue with the end of a step that is about to be stored.
func (h *history) assume(e event, order int) {
	h.applyToStep(&entry{event: e, order: assumedOrder + order})
}

func (h *history) applyToStep(e *entry) {
	s := h.steps[e.Step]
	switch {
	case e.Kind == cancelling:
		s.cancelling = e
		return
	case e.Kind == returned:
		s.returned = e
		h.signals.add(s.signal)
		return
	case s == nil:
		s = &step{first: e}
		h.steps[e.Step], h.open[e.Step] = s, s
	case s.done(): // it was assumed
		if s.first == s.last {
			s.first = e
		}
		s.last = e
		s.moment = momentOf(s)
		return
	case s.listed():
		h.retrying--
	}
	s.last = e
	switch e.Kind {
	case retrying:
		h.addAttempt(s)
	case ended:
		h.endStep(s)
	default:
		h.bytes += e.size()
		if e.Task != "" {
			h.tasks[string(e.Task)] = s
		}
	}
}

func (h *history) addAttempt(s *step) {
	s.attempts = append(s.attempts, s.last)
	if len(s.attempts) > keptAttempts {
		s.attempts = slices.Delete(s.attempts, 1, 2)
	}
	if s.listed() {
		h.retrying++
	}
}

func (h *history) endStep(s *step) {
	e := s.last
	delete(h.open, e.Step)
	delete(h.tasks, string(s.first.Task))
	h.bytes += e.size()
	h.mayRepeat = h.mayRepeat && (e.Error == nil || !s.first.Undo)
	switch {
	case s.kind() == KindSignal && e.Error == nil:
		s.signal = h.log[e.Number]
		h.signals.remove(s.signal)
		h.bytes += s.signal.size()
	case s.kind().request() && e.StepKind == "": // the entity has stored it, not an execution
		h.arrived = max(h.arrived, e.At)
	}
	s.moment = momentOf(s)
}

// momentOf returns when a step that has ended has got its result.
func momentOf(s *step) moment {
	e := s.last
	switch {
	case s.signal != nil:
		return moment{s.signal.At, s.signal.order}
	case s.first.Due != 0 && s.first.Kind == began && (e.Error == nil || bytes.Equal(e.Error, timedOut)):
		return s.timer()
	case e.Due != 0:
		return moment{at: e.Due}
	}
	return moment{e.At, e.order}
}

// accepts reports whether an execution's event is possible, and not a repeat.
func (h *history) accepts(e event) bool {
	s := h.steps[e.Step]
	switch e.Kind {
	case began:
		return s == nil
	case retrying:
		return !s.done() && e.Number > s.failures()
	case cancelling:
		return s != nil && !s.done() && s.cancelling == nil
	case ended:
		return !s.done()
	case returned:
		return s != nil && s.signal != nil && s.returned == nil
	case registered:
		return h.compensations[e.Step] == nil
	case failing:
		return h.failure == nil
	default:
		return true
	}
}

// overtaken reports whether an event times out a wait whose signal has arrived in time.
func (h *history) overtaken(e event) bool {
	s := h.open[e.Step]
	return s != nil && e.Kind == ended && bytes.Equal(e.Error, timedOut) && s.kind() == KindSignal &&
		h.signals.oldest(s.first.Name, s.first.Due-1) != nil
}
