package workflow

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A Future is the result of a branch.
type Future[R any] struct {
	b     *branch
	value R
	err   error
}

// Go starts a branch, which must use the Ctx that it is given. The branches' steps run in parallel,
// but their own code runs one branch at a time, in an order that may differ in a replay. When the
// function returns, the remaining branches are cancelled and awaited. A cancelled branch that keeps
// ignoring [ErrCancelled] is ended as by runtime.Goexit, and its result is that error.
func Go[R any](w Ctx, f func(Ctx) (R, error)) *Future[R] {
	future := &Future[R]{err: ErrCancelled} // in case the branch is ended
	future.b = w.future(func(w Ctx) { future.value, future.err = f(w) })
	return future
}

func (w Ctx) future(f func(Ctx)) *branch {
	return w.fork(func(w Ctx) {
		f(w)
		if w.b.signal() != nil {
			w.f.takers = append(w.f.takers, w.b)
		}
	})
}

// Get waits for the branch and returns its result.
func (f *Future[R]) Get(w Ctx) (R, error) {
	w.join(f.b)
	w.get(f.b, f.err != nil)
	return f.value, f.err
}

// get records that the result of a branch was read.
func (w Ctx) get(b *branch, failed bool) {
	if failed && !b.got {
		w.b.lastFailed = append(slices.Clip(w.b.lastFailed), b.lastFailed...)
		w.b.followRefusals(b)
	}
	b.read, b.got = true, true
	if b.exiting {
		w.exitIfEndless()
	}
}

// A Branch is a *[Future] of any type.
type Branch interface{ branch() *branch }

func (f *Future[R]) branch() *branch { return f.b }

// Race waits until one of the branches has returned, stores its index under name, and cancels the
// others. A wait that is pending in one of those takes no signal. Keep their order while runs are in
// progress.
//
// The branch whose signals, results and timers came first wins, however late the run executes. After a
// cancellation that is any of them, so check the winner's error.
func Race(w Ctx, name string, branches ...Branch) (winner int) {
	o, s := w.first(name, KindRace, branches)
	for i, b := range o.branches {
		if i != s.end.Winner {
			w.f.cancel(b, s.end.order)
			b.lostAt = cmp.Or(b.lostAt, w.b.rank.clock.at)
		}
	}
	return s.end.Winner
}

// Select is [Race] without the cancellation: the other branches go on, and can be selected again. Leave
// out or replace the one that has won, or it wins again.
//
// Branches count from their signals, results and timers, not from their start, so a loop gets signals of
// several kinds in their order. If the function returns or continues without selecting a branch that has
// ended with a wait, or getting its result, that signal counts as not taken. That holds for the branches
// given to Select, and for their replacements, which wait for the same kinds of signal.
func Select(w Ctx, name string, branches ...Branch) (first int) {
	o, s := w.first(name, KindSelect, branches)
	for _, b := range o.branches {
		b.selected = true
	}
	o.branches[s.end.Winner].read = true
	return s.end.Winner
}

func (w Ctx) first(name string, kind StepKind, branches []Branch) (*op, *step) {
	o := &op{name: name, kind: kind}
	for _, b := range branches {
		o.branches = append(o.branches, b.branch())
	}
	if len(branches) == 0 {
		w.stall(fmt.Errorf("%s %q has no branches", kind, name))
	}
	s, _ := w.perform(o) // a cancellation reaches the branches instead
	if s.end.Winner >= len(branches) {
		w.stall(fmt.Errorf("%s %q was won by branch %d, but now has %d branches", kind, name, s.end.Winner, len(branches)))
	}
	return o, s
}

// Each calls f for all items, in at most limit branches at once, and returns the results in the items'
// order. An error does not stop the other items; Each returns the first ten.
//
// The names of f's steps and compensations get the prefix "name/INDEX/", so they need no index of their
// own. Keep the order of the items while runs are in progress.
func Each[T, R any](w Ctx, name string, items []T, limit int, f func(Ctx, T) (R, error)) ([]R, error) {
	results := make([]R, len(items))
	err := w.each(name, len(items), limit, func(w Ctx, i int) (err error) {
		results[i], err = f(w, items[i])
		return err
	})
	return results, err
}

// each is [Each] by index. It does not stop at an error, because a replay would not know which of the
// other items had begun by then.
func (w Ctx) each(name string, count, limit int, f func(Ctx, int) error) error {
	name = w.claimName(name)
	if limit < 1 {
		w.stall(fmt.Errorf("the limit of %q is %d, not at least 1", name, limit))
	}
	failures := slices.Repeat([]error{ErrCancelled}, count) // in case a worker is ended
	next, stored, refusals, found := 0, w.b.stored, w.b.refusals, causes{certainty: byIdentity}
	workers := make([]*branch, min(limit, count))
	for i := range workers {
		workers[i] = w.fork(func(w Ctx) {
			for next < count {
				item := next
				next++
				w.b.stored = stored // a replay gives the items to other workers
				w.prefix = fmt.Sprintf("%s/%d/", name, item)
				w.b.lastFailed, w.b.refusals = nil, refusals
				failures[item] = f(w, item)
				if failures[item] != nil {
					found.steps = append(found.steps, w.itemCauses(failures[item])...)
				}
			}
		})
	}
	for _, b := range workers {
		w.join(b)
	}
	err := firstErrors(name, failures)
	w.b.lastFailed, w.b.refusals = found.steps, 0
	if err != nil {
		w.f.errors[identityOf(err)] = found
	}
	if errors.Is(err, ErrCancelled) {
		w.b.refusals = refusals + 1
	}
	if slices.ContainsFunc(workers, func(b *branch) bool { return b.exiting }) {
		w.exitIfEndless()
	}
	return err
}

// itemCauses returns the steps that have made an item of Each fail. Other items may have returned the same sentinel.
func (w Ctx) itemCauses(err error) []string {
	steps := w.f.errors.causesOf(err, w.b.lastFailed).steps
	return slices.DeleteFunc(slices.Clone(steps), func(name string) bool { return !strings.HasPrefix(name, w.prefix) })
}

func firstErrors(name string, failures []error) error {
	const atMost = 10
	var first []error
	for i, err := range failures {
		if err != nil && len(first) < atMost {
			first = append(first, fmt.Errorf("%s/%d: %w", name, i, err))
		}
	}
	return errors.Join(first...)
}
