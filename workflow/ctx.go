package workflow

import (
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/troupe-go/troupe/internal/work"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/wire"
)

// Ctx is one branch of a run's function. Only that branch may use it, and not inside a [Step].
type Ctx struct {
	f *function
	b *branch
}

// A function is the state of the application's code in one execution.
type function struct {
	scheduler
	def     *definition
	node    work.Node
	id      string
	h       *history
	initial int // the length of the log when the execution began

	names         map[string]bool
	visited       int // stored steps that it has reached
	compensations []compensation
	registered    int     // stored compensations that it has reached
	sawCancel     bool    // a step has returned ErrCancelled
	unstored      []event // for the next commit
	outcome       *event  // set when it has finished
}

type compensation struct {
	name string
	run  func(Ctx) error
}

// ID returns the run's ID.
func (w Ctx) ID() string { return w.f.id }

// Version returns the workflow's [Version] at the time that the run was started.
func (w Ctx) Version() int {
	w.f.enter(w.b)
	return w.f.h.log[0].Number
}

// OnFailure registers a compensation. If the function returns an error, its compensations run in
// reverse order, each to its end once. Their steps ignore a cancellation. If one returns an error the
// run stalls, and a retry repeats its failed steps.
func (w Ctx) OnFailure(name string, undo func(Ctx) error) {
	f := w.f
	if w.claimName(name); w.b.undo {
		w.stall(fmt.Errorf("compensation %q is registered inside a compensation", name))
	}
	if f.compensations = append(f.compensations, compensation{name, undo}); f.h.compensations[name] {
		f.registered++
	} else {
		f.unstored = append(f.unstored, event{Kind: registered, Step: name})
	}
}

// stall stops the run until it is retried. It does not return.
func (w Ctx) stall(problem error) {
	w.f.enter(w.b)
	w.f.fail(problem)
	w.f.block(w.b, &op{})
}

const maxName = 256

func (w Ctx) claimName(name string) {
	switch w.f.enter(w.b); {
	case name == "" || len(name) > maxName || !utf8.ValidString(name):
		w.stall(fmt.Errorf("the name %.80q is not 1 to %d bytes of UTF-8", name, maxName))
	case w.f.names[name]:
		w.stall(fmt.Errorf("the name %q is used twice; in a loop, add the index or a key to it", name))
	}
	w.f.names[name] = true
}

// perform returns the stored result of a step, once it has one.
func (w Ctx) perform(o *op) (*step, error) {
	w.claimName(o.name)
	f := w.f
	s := f.h.steps[o.name]
	if s != nil {
		if f.visited++; s.first.StepKind != o.kind {
			w.stall(fmt.Errorf("%q is stored as a %s, but is now a %s; give it a new name", o.name, s.first.StepKind, o.kind))
		}
	}
	if !s.done() {
		f.block(w.b, o)
		if s == nil {
			f.visited++
		}
		s = f.h.steps[o.name]
	}
	err := errorOf(s.last.Error)
	w.b.unsure = w.b.unsure && s.index < f.initial
	f.sawCancel = f.sawCancel || errors.Is(err, ErrCancelled)
	return s, err
}

// join waits until a branch has returned.
func (w Ctx) join(b *branch) {
	if w.f.enter(w.b); b.order == 0 {
		w.f.block(w.b, &op{branches: []*branch{b}})
	}
	w.b.unsure = w.b.unsure && b.unsure
}

// unblock makes the branches runnable whose ops are complete, and reports whether there are any.
func (f *function) unblock() bool {
	for _, b := range f.branches {
		if o := b.waiting; o != nil && !o.running && (f.h.steps[o.name].done() || o.name == "" && winner(o.branches) >= 0) {
			f.runnable = append(f.runnable, b)
		}
	}
	return len(f.runnable) > 0
}

// catchingUp reports whether the replay has yet to reach stored compensations. A step that a
// deployment has added before them must then run in spite of a cancellation.
func (f *function) catchingUp() bool {
	return !f.sawCancel && f.registered < len(f.h.compensations) && f.visited < len(f.h.steps)
}

// scope runs body as a branch, and then cancels and awaits the branches that it has left behind.
func (w Ctx) scope(undo bool, body func(Ctx) error) (err error) {
	b := w.f.spawn(w.b, func(b *branch) { err = persist.Portable(body(Ctx{w.f, b}), false) })
	b.undo = undo
	w.join(b)
	b.cancelled = true
	for {
		i := slices.IndexFunc(w.f.branches, func(other *branch) bool { return other != w.b && other.order == 0 })
		if i < 0 {
			return err
		}
		w.join(w.f.branches[i])
	}
}

// main runs the application's function and, if that fails, its compensations.
func (f *function) main(b *branch) {
	w := Ctx{f, b}
	var value []byte
	err := w.scope(false, func(w Ctx) (err error) {
		value, err = f.def.run(w, f.h.log[0].Data)
		return err
	})
	failure := f.h.failure
	if failure == nil && err == nil {
		f.outcome = &event{Kind: finished, Status: Succeeded, Data: value}
		return
	} else if failure == nil {
		failure = wire.AppendError(nil, err)
		f.unstored = append(f.unstored, event{Kind: failing, Error: failure})
	}
	w.compensate()
	f.outcome = &event{Kind: finished, Status: Failed, Error: failure}
	if f.h.cancelled && errors.Is(errorOf(failure), ErrCancelled) {
		f.outcome.Status = Cancelled
	}
}

func (w Ctx) compensate() {
	f := w.f
	declared := map[string]bool{}
	for _, c := range f.compensations {
		declared[c.name] = true
	}
	for _, e := range f.h.log {
		if e.Kind == registered && !declared[e.Step] && !f.h.steps[e.Step].done() {
			w.stall(fmt.Errorf("the stored compensation %q is no longer registered", e.Step))
		}
	}
	w.b.undo = true
	for _, c := range slices.Backward(f.compensations) {
		if f.h.steps[c.name].done() {
			continue
		}
		if err := w.scope(true, c.run); err != nil {
			w.stall(fmt.Errorf("compensation %q failed: %w", c.name, err))
		}
		f.block(w.b, &op{name: c.name, kind: KindCompensation})
	}
}
