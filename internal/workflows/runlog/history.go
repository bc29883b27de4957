package runlog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// This file folds events into the state of a run. Folding trusts its events and never fails: the
// entity asks [History.Accepts] before it stores what an execution has sent.

// A History is the state of a run's entity. An execution keeps a copy.
type History struct {
	Log       []Event
	LogBytes  int
	Orders    int       // the highest so far
	Compactor Compactor // only of an execution's copy, which may outlast that

	Status     Status    // empty if the run was not started
	Stall      *Stalled  // nil unless that is the status
	Outcome    *Finished // nil unless the status is final
	Generation int64     // changes when the log is rewritten
	Executions Executions
	turn

	Signals  SignalQueues
	Arrived  int64 // the time of the latest signal or answer; all earlier ones are in the log
	Family   Family
	Cancel   *Cancelled
	Progress *Progressed
	Streams  StreamUses

	Divergence *Diverged // the latest, which may be of an earlier turn; nil after a retry
}

// A turn is the part of a history that workflow.Continue empties.
type turn struct {
	Start         *Started
	Steps, Open   map[string]*Step
	Tasks         map[string]*Step // the open requests, by their TaskID
	Compensations map[string]*Registered
	Resets        map[string]*Reset
	Dropped       map[string]*Dropped // nil while it is empty
	Unsearched    bool                // some of them are Unsure
	Former        map[int]FormerSet   // nil while it is empty
	Waived        map[string]*Waived  // likewise
	Sweeps        SweepStates
	Failure       *Failing
	excused       map[string]*Diverged // the reports that excuse steps from the check; see divergence.go
	bytes         int                  // of the input and the steps, without failed attempts
	retrying      int                  // steps that are listed
	MayRepeat     bool                 // the run was retried, and no compensation's step has failed since
}

// IsFailing reports whether the run is listed as workflow.Failing.
func (h *History) IsFailing() bool {
	return h.retrying+h.failingItems() > 0 && (h.Status == StatusRunning || h.Status == StatusWaiting)
}

// Revision identifies the state in which an operator sees a run. It has two parts, which each end with a dot. The
// first changes when the run is replaced, stalls, ends, goes on after that, or begins or ceases to be failing. The
// second also changes when a step ends. Neither changes with a retry of a step or a compaction.
func (h *History) Revision() string {
	var stopped [2]int64
	if h.Stall != nil {
		stopped = [2]int64{h.Stall.At, h.Generation}
	} else if h.Outcome != nil {
		stopped = [2]int64{h.Outcome.At, h.Generation}
	}
	var ends int64
	for _, s := range h.Steps {
		if s.Done() {
			ends += s.End.At
		}
	}
	stage := fmt.Appendln(nil, h.Start.Origin(), stopped, h.Status.Finished(), h.IsFailing())
	progress := fmt.Appendln(nil, h.Start.At, ends, h.Cancel != nil, h.Failure != nil)
	return fmt.Sprintf("%.6x.%.6x.", Digest(stage), Digest(progress))
}

// Events returns a page of the log.
func (h *History) Events(from int) (events []StoredEvent) {
	bytes := 0
	events = slices.Grow(events, min(len(h.Log)-from, 16))
	for _, e := range h.Log[from:] {
		bytes += e.Head().size
		if len(events) > 0 && bytes > pageBytes {
			break
		}
		events = append(events, Encode(e))
	}
	return events
}

// Apply appends a stored event to the log, and changes the state by it.
func (h *History) Apply(stored StoredEvent) {
	e := Decode(stored)
	e.Head().Order, e.Head().size = h.Orders+1, stored.size()
	h.add(e)
}

// add appends an event that has its order and its size.
func (h *History) add(e Event) {
	if _, first := e.(*Started); first {
		*h = History{}
	}
	head := e.Head()
	head.Index = len(h.Log)
	h.Log = append(h.Log, e)
	h.LogBytes += head.size
	h.Orders = max(h.Orders, head.Order)
	h.fold(e)
}

// fold changes the state by an event.
func (h *History) fold(e Event) {
	x := &h.Executions
	switch e := e.(type) {
	case *Started:
		h.begin(e)
	case *Continued:
		h.begin(&e.Started)
	case *Signalled:
		h.Signals.add(e)
		h.Arrived = max(h.Arrived, e.At)
	case *Cancelled:
		h.Cancel = e
	case *Failing:
		h.Failure = e
	case *Progressed:
		h.Progress = e
	case *Diverged:
		h.addDivergence(e)
	case *Stalled:
		h.Status, h.Stall = StatusStalled, e
		h.withdrawExcuses()
		x.end(e.Complete)
	case *Finished:
		h.Status, h.Stall, h.Outcome = e.Status, nil, e
		x.end(x.Claim == nil) // without an execution, no step can have begun unseen
	case *retried:
		h.resume()
		h.dropFailedUndoSteps()
	case *Woken:
		h.MayRepeat = h.MayRepeat || h.Status == StatusStalled
		h.resume()
	case *Claimed, *WriteAhead, *Released, *Parked, *Suspended:
		h.addToExecutions(e)
	case *Attached:
		h.Family.Parents, h.Family.HadParent = append(h.Family.Parents, e), true
	case *Queued:
		h.Family.Queue = append(h.Family.Queue, e)
	case *Detached:
		h.Family.remove(e)
	case *Kept:
		h.Family.kept = e
	case *Renewed:
		h.Family.renewed = e
	case *Registered:
		h.Compensations[e.Compensation] = e
	case *Streamed:
		h.Streams.add(e, h.Start.Turn)
	case *Swept:
		h.addToSweep(e)
	case *Reset:
		h.Resets[e.Step] = e
	case *Former:
		h.addFormer(e)
	case *Waived:
		h.addWaived(e)
	case *Dropped:
		h.addDropped(e)
	case *Searched:
		h.endSearch()
	case *Began, *Retrying, *Cancelling, *Ended, *Returned:
		x.Lost = 0
		h.addToStep(e)
	}
}

func (h *History) begin(start *Started) {
	h.Status, h.Generation, h.Executions.Lost = StatusRunning, start.Generation, 0
	h.Family.HadParent = h.Family.HadParent || start.HadParent
	h.Streams.endTurn()
	h.turn = turn{
		Start: start, bytes: start.size, Steps: map[string]*Step{}, Open: map[string]*Step{}, Tasks: map[string]*Step{},
		Compensations: map[string]*Registered{}, Resets: map[string]*Reset{},
	}
}

func (h *History) addDropped(e *Dropped) {
	if h.Dropped == nil {
		h.Dropped = map[string]*Dropped{}
	}
	h.Dropped[e.Step], h.Unsearched = e, h.Unsearched || e.Unsure
}

func (h *History) endSearch() {
	h.Unsearched = false
	for _, e := range h.Dropped {
		e.Unsure = false
	}
}

func (h *History) resume() {
	if h.Status == StatusStalled {
		h.Executions.Lost, h.Divergence = 0, nil
	}
	h.Status, h.Stall, h.Outcome = StatusRunning, nil, nil
}

func (h *History) dropFailedUndoSteps() {
	for name, s := range h.Steps {
		if s.Failed() && s.Compensating {
			delete(h.Steps, name)
		}
	}
}

// Assume lets the function continue with the end of a step that is about to be stored.
func (h *History) Assume(e *Ended, order int) {
	stored := e.encode()
	e.Order, e.size = assumedOrder+order, stored.size()
	h.endStep(e)
}

func (h *History) addToStep(e Event) {
	switch e := e.(type) {
	case *Began:
		s := h.openStep(e.StepInfo)
		s.Begin = e
		h.bytes += e.size
		if e.Call.Task != "" {
			h.Tasks[string(e.Call.Task)] = s
		}
	case *Retrying:
		h.addAttempt(e)
	case *Cancelling:
		h.Steps[e.Step].Cancelling = e
	case *Ended:
		h.endStep(e)
	case *Returned:
		s := h.Steps[e.Step]
		s.Returned = e
		h.Signals.add(s.Signal)
	}
}

// openStep returns the step for its next event, which replaces the attempt that may have it listed.
func (h *History) openStep(info StepInfo) *Step {
	s := h.Steps[info.Step]
	if s == nil {
		s = &Step{StepInfo: info}
		h.Steps[info.Step], h.Open[info.Step] = s, s
	}
	if s.listed() {
		h.retrying--
	}
	return s
}

func (h *History) addAttempt(e *Retrying) {
	s := h.openStep(e.StepInfo)
	s.Attempts = append(s.Attempts, e)
	if len(s.Attempts) > keptAttempts {
		s.Attempts = slices.Delete(s.Attempts, 1, 2)
	}
	if s.listed() {
		h.retrying++
	}
}

func (h *History) endStep(e *Ended) {
	s := h.openStep(e.StepInfo)
	assumed := s.Done()
	s.End = e
	if !assumed {
		h.closeStep(s)
	}
	s.Moment = s.resultMoment()
}

func (h *History) closeStep(s *Step) {
	e := s.End
	delete(h.Open, s.Step)
	delete(h.Tasks, string(s.Call().Task))
	h.bytes += e.size
	h.MayRepeat = h.MayRepeat && (e.Error == nil || !s.Compensating)
	switch {
	case s.Kind == KindSignal && e.Error == nil:
		s.Signal = h.Log[e.SignalIndex].(*Signalled)
		h.Signals.remove(s.Signal)
		h.bytes += s.Signal.size
	case s.Kind.IsRequest() && e.Kind == "": // the entity has stored it, not an execution
		h.Arrived = max(h.Arrived, e.At)
	}
}

// Accepts reports whether an execution's event is possible, and not a repeat.
func (h *History) Accepts(e Event) bool {
	switch e := e.(type) {
	case *Began:
		return h.Steps[e.Step] == nil
	case *Retrying:
		s := h.Steps[e.Step]
		return !s.Done() && e.Attempt > s.Failures()
	case *Cancelling:
		s := h.Open[e.Step]
		return s != nil && s.Cancelling == nil
	case *Ended:
		return !h.Steps[e.Step].Done()
	case *Returned:
		s := h.Steps[e.Step]
		return s != nil && s.Signal != nil && s.Returned == nil
	case *Registered:
		return h.Compensations[e.Compensation] == nil
	case *Swept:
		_, err := e.Decode()
		return err == nil
	case *Failing:
		return h.Failure == nil
	default:
		return true
	}
}

// Overtaken reports whether an event times out a wait whose signal has arrived in time.
func (h *History) Overtaken(e Event) bool {
	end, ends := e.(*Ended)
	if !ends || !end.timedOut() {
		return false
	}
	s := h.Open[end.Step]
	return s != nil && s.Kind == KindSignal && h.Signals.Oldest(s.Awaited(), s.TimerDue()-1) != nil
}

// The limits of one turn of a run. Compensations and cancelled steps have as much again.
const (
	MaxSteps = 10_000
	MaxBytes = 32 << 20
)

// Full reports whether a run can store no new step, or none of a compensation. pending are those that are about to be.
func (h *History) Full(undo bool, pending int) bool {
	if undo {
		return h.bytes > 2*MaxBytes
	}
	return len(h.Steps)+pending >= MaxSteps || h.bytes > MaxBytes
}

// SortedSteps returns the steps of the current turn in the order of their first events.
func (h *History) SortedSteps() []*Step {
	return sorting.Collect(maps.Values(h.Steps), func(a, b *Step) int { return a.First().Order - b.First().Order })
}

// Age returns the start of a run's turn. A child's first turn is part of its parent's, and has that age.
func (h *History) Age() int64 {
	age := h.Start.At
	for _, p := range h.Family.Parents {
		if h.Start.Turn == 0 && p.Task == "" {
			age = min(age, cmp.Or(p.Age, p.Started))
		}
	}
	return age
}

// Cancellation returns the error of a run that was cancelled, and otherwise nil.
func (h *History) Cancellation() error {
	switch {
	case h.Cancel == nil:
		return nil
	case h.Cancel.Error != nil:
		return ErrorOf(h.Cancel.Error)
	}
	return ErrCancelled
}

// OnlyCompensates reports whether the run's cancellation is [Cancelled.Final].
func (h *History) OnlyCompensates() bool { return h.Cancel != nil && h.Cancel.Final }

// PassedUpTo returns the order of the last event that an execution has stored in the current turn, or 0. The
// function runs as far as it can before each commit, so it has seen the results up to there.
func (h *History) PassedUpTo() int {
	for _, e := range slices.Backward(h.Log[h.Start.Index:]) {
		switch e := e.(type) {
		case *Began, *Retrying, *Cancelling, *Suspended, *Parked:
			return e.Head().Order
		case *Ended:
			if e.Kind != "" {
				return e.Order
			}
		}
	}
	return 0
}
