package workflow

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/wire"
)

// A function is the state of the application's code in one turn of a run. It may outlast a suspension.
type function struct {
	scheduler
	def     *definition
	node    work.Node
	id      string
	h       *history
	initial int // the highest order in h when it began
	passed  int // see passedUpTo

	queue         permitQueue
	names         map[string]bool
	performed     [2]int // steps outside and inside compensations
	compensations []compensation
	unreached     struct{ steps, compensations int } // of those that were stored when it began
	sawCancel     bool                               // a step has returned ErrCancelled
	cancels       int                                // counts the cancellations of branches
	dependents    dependents
	errors        errorLog
	draining      bool      // the function, or a compensation, has returned and its other branches are awaited
	takers        []*branch // the futures that have returned after taking a signal
	returned      int       // signals that it has given back
	audit         *audit    // nil outside a Replay
	progress      []byte    // nil unless it has set one

	unstored []event // for the next commit, in order
	urgent   bool    // they must be stored before anything else takes effect
	assumed  int
	outcome  event    // *finished or *continued, once it is known
	repeat   []string // set when a retry must repeat these steps
}

func newFunction(def *definition, node work.Node, id string, h *history, unsure bool) *function {
	f := &function{def: def, node: node, id: id, h: h, initial: h.orders, passed: passedUpTo(h), names: map[string]bool{}, errors: errorLog{}, dependents: dependents{}}
	f.unreached.steps, f.unreached.compensations = len(h.steps), len(h.compensations)
	f.yielded = make(chan struct{}, 1)
	f.alive, f.kill = context.WithCancel(context.Background())
	b := f.spawn(nil, f.main)
	b.unsure = unsure
	if c := h.cancel; c != nil && h.start.Turn > 0 && c.At <= h.start.At { // so that no wait takes an older signal
		b.rank = b.rank.at(new(c.moment()))
	}
	return f
}

func (f *function) over() bool { return f.problem != nil || f.outcome != nil || f.repeat != nil }

func (f *function) planner(known horizon) *planner {
	return &planner{h: f.h, now: now(), horizon: known, initial: f.initial, deferCancel: f.catchingUp(), queue: &f.queue}
}

// catchingUp reports whether the replay has yet to reach stored compensations. A step that a
// deployment has added before them must then run in spite of a cancellation.
func (f *function) catchingUp() bool {
	return !f.sawCancel && f.unreached.compensations > 0 && f.unreached.steps > 0
}

// advance runs the branches, and ends their waits one at a time, until it can make no more decisions.
// It returns the next one, if that must wait, and what it needs.
func (f *function) advance(ctx context.Context, known horizon, slow watchdog) (*decision, need, error) {
	for _, b := range f.active {
		if o := b.waiting; o != nil && o.interrupt == nil && f.h.steps[o.name].done() {
			f.wake(b)
		}
	}
	if err := f.run(ctx, slow); err != nil {
		return nil, needsNothing, err
	}
	for again := true; again && !f.over(); {
		p := f.planner(known)
		f.review(p.now)
		decisions := p.decisions(f.active)
		again = len(decisions) > 0
		for i, d := range decisions {
			if f.taken(&d.event) {
				break
			}
			if n := p.need(d, f.active); n != needsNothing {
				return &decisions[i], n, nil
			}
			undisturbed, err := f.make(ctx, p, d, slow)
			if err != nil {
				return nil, needsNothing, err
			}
			if !undisturbed {
				break
			}
		}
	}
	f.review(0) // a timer that has just become due is left to the next turn
	return nil, needsNothing, nil
}

// taken reports whether another wait has taken the signal with which a wait was to end.
func (f *function) taken(e *ended) bool {
	return e.SignalIndex > 0 && event(f.h.signals.oldest(e.Signal, 0)) != f.h.log[e.SignalIndex]
}

// make applies a decision and runs the branches. It reports whether the later decisions still hold.
func (f *function) make(ctx context.Context, p *planner, d decision, slow watchdog) (undisturbed bool, _ error) {
	cancels := f.cancels
	f.changed = f.changed[:0]
	if d.unstored {
		d.b.waiting.unstored = &step{stepInfo: d.event.stepInfo, end: new(d.event)}
	} else {
		f.assume(new(d.event))
	}
	f.wake(d.b)
	if err := f.run(ctx, slow); err != nil {
		return false, err
	}
	decidable := func(b *branch) bool {
		_, ok := p.decide(b)
		return ok
	}
	return !f.over() && f.cancels == cancels && p.deferCancel == f.catchingUp() && !slices.ContainsFunc(f.changed, decidable), nil
}

// assume lets a branch go on with the end of its step, so that one commit stores that together with what
// follows it. Nothing takes effect before that commit.
func (f *function) assume(e *ended) {
	f.assumed++
	f.h.assume(e, f.assumed)
	f.store(e)
}

func (f *function) store(e event) { f.unstored, f.urgent = append(f.unstored, e), true }

// pending returns the events for the next commit.
func (f *function) pending() []event {
	if f.progress == nil || f.h.progress != nil && bytes.Equal(f.h.progress.Value, f.progress) {
		return f.unstored
	}
	return append(slices.Clip(f.unstored), &progressed{Value: f.progress})
}

// cancel stops a branch's waits and later steps. order is that of the event which has led to it.
func (f *function) cancel(b *branch, order int) {
	if b.cancelled == 0 {
		b.cancelled = max(order, 1)
		f.cancels++
		f.activateCancelled(b)
	}
}

// main runs the application's function, and then its compensations.
func (f *function) main(b *branch) {
	w := Ctx{f: f, b: b}
	var result []byte
	last, err := w.scope(false, func(w Ctx) (err error) {
		result, err = f.def.run(w, structure.Restore(f.h.start.Input, f.h.start.Empties))
		return err
	})
	next, continues := errors.AsType[continuation](err)
	if continues {
		err = f.cancellationOfTurn(b)
	}
	var failure []byte
	if f.h.failure != nil {
		failure = f.h.failure.Error
	} else if err != nil {
		failure = wire.AppendError(nil, err)
		c := f.errors.causesOf(err, last)
		f.store(&failing{Error: failure, Causes: digestsOf(c.steps), Dependents: digestsOf(f.dependents.of(c.steps)), Certainty: c.certainty})
	}
	w.compensate(failure != nil)
	f.returnUnread()
	switch {
	case failure != nil:
		f.outcome = &finished{Status: failedStatus(f.h, failure), Error: failure}
	case continues:
		f.outcome = &continued{started{payload: payload{Input: next.input}, Version: f.def.version}}
	default:
		f.outcome = &finished{Status: Succeeded, Result: result}
	}
}

// failedStatus returns the status of a run whose function has returned an error.
func failedStatus(h *history, failure []byte) Status {
	requested := h.cancel != nil && h.cancel.Error == nil // and not by the deadline
	if requested && errors.Is(errorOf(failure), ErrCancelled) {
		return Cancelled
	}
	return Failed
}

// cancellationOf returns the error of a run that was cancelled, and otherwise nil.
func cancellationOf(h *history) error {
	switch {
	case h.cancel == nil:
		return nil
	case h.cancel.Error != nil:
		return errorOf(h.cancel.Error)
	}
	return ErrCancelled
}

// cancellationOfTurn returns the error with which a function ends instead of continuing. A cancellation
// that may have arrived during [Ctx.Finally] is left to the next turn, as it is without a replay.
func (f *function) cancellationOfTurn(b *branch) error {
	finally := slices.ContainsFunc(f.compensations, func(c compensation) bool { return c.always })
	if c := f.h.cancel; c != nil && finally && c.order > max(b.stored, f.h.start.order) {
		return nil
	}
	return cancellationOf(f.h)
}

// returnUnread gives back the signals that were taken for a [Select], and that nothing has read.
func (f *function) returnUnread() {
	selected := map[string]bool{}
	for _, b := range f.takers {
		selected[b.signal().Name] = selected[b.signal().Name] || b.selected
	}
	for _, b := range f.takers {
		if !b.read && selected[b.signal().Name] {
			f.store(&returned{Step: b.last.Step})
			f.returned++
		}
	}
}

// idle reports whether the turn has made no progress, and has hardly waited. Progress is a step with an effect that
// has succeeded, or a signal that was taken and not given back.
func (f *function) idle() bool {
	taken, waited := 0, int64(0)
	for _, s := range f.h.steps {
		switch {
		case s.succeeded() && s.Kind.effect() && !s.end.Reused:
			return false
		case s.signal != nil:
			taken++
		case s.done():
			waited += max(s.moment.at-s.began(), 0)
		}
	}
	return taken == f.returned && waited < idleTurn.Microseconds()
}

// A continuation is the error that [Continue] returns.
type continuation struct{ input []byte }

func (continuation) Error() string {
	return "workflow: the run continues if its function returns this error"
}

// checkCount returns an error once the function has gone on far beyond the limit, as it can with steps
// that are cancelled.
func (f *function) checkCount(b *branch, name string) error {
	if b.ignoresCancellation() { // it is ended instead, and must not use up the limit of the others
		return nil
	}
	count := &f.performed[0]
	if b.undo {
		count = &f.performed[1]
	}
	*count++
	if *count <= 2*maxSteps {
		return nil
	}
	return fmt.Errorf("step %q exceeds a run's limit of %d steps; if the function ignores ErrCancelled, terminate the run", name, maxSteps)
}
