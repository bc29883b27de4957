package workflow

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
)

type compensation struct {
	name, prefix string
	always       bool // also after a success
	run          func(Ctx) error
	branch       *branch // that has registered it
}

// OnFailure registers a compensation. If the function returns an error, its compensations run in
// reverse order, each to its end once. Their steps ignore a cancellation. If one returns an error the
// run stalls, and a retry repeats the steps whose errors it has returned.
func (w Ctx) OnFailure(name string, undo func(Ctx) error) { w.register(name, false, undo) }

// Finally is [Ctx.OnFailure] for a function that also runs after a success, and before the run
// continues. It does not run if the run is terminated.
func (w Ctx) Finally(name string, f func(Ctx) error) { w.register(name, true, f) }

func (w Ctx) register(name string, always bool, run func(Ctx) error) {
	f := w.f
	name = w.claimName(name)
	switch {
	case w.b.undo:
		w.stall(fmt.Errorf("compensation %q is registered inside a compensation", name))
	case len(f.compensations) >= 2*maxSteps:
		w.stall(fmt.Errorf("compensation %q exceeds a run's limit of %d", name, 2*maxSteps))
	case f.h.compensations[name] != nil:
		f.unreached.compensations--
	default: // it waits for a commit that is needed anyway
		f.unstored = append(f.unstored, &registered{Compensation: name, Always: always})
	}
	f.audit.register(name)
	f.compensations = append(f.compensations, compensation{name, w.prefix, always, run, w.b})
}

// compensate runs the compensations or, unless the function has failed, those of [Ctx.Finally].
func (w Ctx) compensate(failed bool) {
	f := w.f
	declared := map[string]bool{}
	for _, c := range f.compensations {
		declared[c.name] = true
	}
	for _, e := range slices.SortedFunc(maps.Values(f.h.compensations), byOrder) {
		if (failed || e.Always) && !declared[e.Compensation] && !f.h.steps[e.Compensation].done() {
			w.stall(fmt.Errorf("the stored compensation %q is no longer registered", e.Compensation))
		}
	}
	w.b.undo = true
	for _, c := range slices.Backward(f.orderedCompensations()) {
		if !failed && !c.always || f.h.steps[c.name].done() {
			continue
		}
		f.errors, w.prefix = errorLog{}, c.prefix
		last, err := w.scope(true, c.run)
		if err != nil {
			w.failCompensation(c.name, err, f.errors.causesOf(err, last).steps)
		}
		f.block(w.b, &op{name: c.name, kind: KindCompensation})
	}
}

// orderedCompensations returns the compensations in the order of their first registration, because a replay
// runs the branches in another order. One that a deployment has added keeps its place in its branch.
func (f *function) orderedCompensations() []compensation {
	type sequence struct {
		branch *branch
		prefix string // a replay gives the items of Each to other branches
	}
	orders, following := map[string]int{}, map[sequence]int{}
	for _, c := range slices.Backward(f.compensations) {
		in := sequence{c.branch, c.prefix}
		order := cmp.Or(following[in], math.MaxInt)
		if e := f.h.compensations[c.name]; e != nil {
			order = min(order, e.order)
		}
		orders[c.name], following[in] = order, order
	}
	byFirst := func(a, b compensation) int { return cmp.Compare(orders[a.name], orders[b.name]) }
	return slices.SortedStableFunc(slices.Values(f.compensations), byFirst)
}

// failCompensation stalls the run or, if it was retried after the steps had failed, has them repeated. The
// compensation has handled its other failures, so repeating those could do its work twice. It does not return.
func (w Ctx) failCompensation(name string, err error, causes []string) {
	f := w.f
	if f.h.mayRepeat && len(causes) > 0 {
		f.repeat = causes
		f.block(w.b, &op{})
	}
	w.stall(fmt.Errorf("compensation %q failed: %w", name, err))
}
