package workflow

import (
	"log/slog"

	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/stream"
)

// A renewal is a command that executes a run again, or puts a new run in its place.
type renewal command

// restart carries out a plan. start is the run's start, or one with another input.
func (r renewal) restart(p restart, start started) error {
	c, def := command(r), r.m.declared.Load()
	if p.all {
		start.Version = def.version
	}
	if !p.undoing && !def.retired {
		r.c.CancelReminder(deadlineReminder)
		start.Deadline = c.setDeadline()
	}
	if err := r.stopChildren(p); err != nil {
		return err
	}
	c.rewrite(append(p.log(start), p.sweepEvents()...))
	streams(r).reopen()
	r.execute()
	return nil
}

// stopChildren cancels the children that are running for dropped steps. Each compensates, whether or not the
// function gets to it again.
func (r renewal) stopChildren(p restart) error {
	for _, s := range sortedSteps(r.h) {
		if !p.cancels(s) {
			continue
		}
		if err := relatives(r).stopChild(s, stopRequest{}); err != nil {
			return err
		}
	}
	return nil
}

// repeat has the run do all its work again with an input.
func (r renewal) repeat(input payload) error {
	c, p, start := command(r), restart{h: r.h, all: true}, *r.h.start
	start.payload = input
	if start.Turn == 0 {
		return r.restart(p, start)
	}
	// Nothing is left of the earlier turns, so their steps get new keys from a new time, and their children
	// are found by that.
	if err := r.stopChildren(p); err != nil {
		return err
	}
	r.c.CancelReminder(deadlineReminder)
	start.Version, start.Deadline = r.m.declared.Load().version, c.setDeadline()
	start.Turn, start.FirstStart, start.Digest, start.First, start.TookSignals = 0, 0, nil, nil, false
	start.Repeats = true
	signals := appendSet(nil, r.h.signals.all()...)
	for _, s := range r.h.steps {
		signals = appendSet(signals, s.signal)
	}
	r.begin(&start, inOrder(signals))
	return nil
}

// replace starts a new run that inherits nothing, apart from what [StartOnSignal] passes on.
func (r renewal) replace(input payload) error {
	if r.m.declared.Load().startOnSignal {
		return r.next(input)
	}
	start, err := r.newStart(input)
	if err != nil {
		return err
	}
	r.begin(start, nil)
	r.m.count(r.c, start)
	return nil
}

// next starts the run that follows a finished one under [StartOnSignal]. It gets the signals that are left. It also
// keeps the idempotency keys, because a sender's retry does not know which run has had its signal.
func (r renewal) next(input payload) error {
	start, err := r.newStart(input)
	if err != nil {
		return err
	}
	if r.h.status == Failed {
		r.m.warnings.Warn("a failed run is replaced by the next", "replaced", slog.String("run", r.m.caller(r.c.ID())), slog.Any("error", errorOf(r.h.outcome.Error)))
	}
	start.KeyScope = r.h.start.KeyScope
	var signals []event
	for _, e := range r.h.signals.all() {
		left := *e
		left.Inherited = len(r.h.signals.kinds[e.Name].entries)
		signals = append(signals, &left)
	}
	r.begin(start, signals)
	r.m.count(r.c, start)
	return nil
}

// nextAsBefore is next with the input and the caller of the finished run. It returns [ErrFinished] if that input
// is not known, because the run has continued without the option.
func (r renewal) nextAsBefore() error {
	input := r.h.start.firstInput()
	if input == nil {
		return ErrFinished
	}
	defer extension.ActAs(r.c, extension.CallerOf(r.c))
	extension.ActAs(r.c, r.h.start.Caller)
	return r.next(*input)
}

// leavesWork reports whether the signals that a finished run has left start the next one. They do not if it was
// stopped, or if it has had them from its start and taken none of their kind: the next would do the same.
func leavesWork(h *history) bool {
	if h.status != Succeeded && h.status != Failed || h.start.firstInput() == nil {
		return false
	}
	for _, q := range h.signals.kinds {
		if n := len(q.entries); n > 0 && q.entries[n-1].Inherited != n {
			return true
		}
	}
	return false
}

func (r renewal) newStart(input payload) (*started, error) {
	r.c.CancelReminder(deadlineReminder)
	return command(r).newStart(input)
}

// begin replaces the log by a start and some signals, and deletes the streams.
func (r renewal) begin(start *started, signals []event) {
	start.At = max(r.at, r.h.start.At+1) // it is part of the steps' keys
	start.Generation = r.h.generation + 1
	streams(r).sendAll(stream.Control{Delete: true})
	command(r).rewrite(append([]event{start}, signals...))
	r.execute()
}

func (r renewal) execute() {
	r.c.CancelReminder(timerReminder)
	command(r).evict()
	command(r).schedule()
}
