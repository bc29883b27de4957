package workflow

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"unicode/utf8"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/persist"
)

// Ctx is one branch of a run's function. Only that branch may use it, and not inside a [Step].
// A use on any other goroutine ends that goroutine and stalls the run, so start branches with [Go].
type Ctx struct {
	f      *function
	b      *branch
	prefix string // of the names; see Each
}

// ID returns the run's ID.
func (w Ctx) ID() string { return w.f.id }

// ChildID returns an ID for a child that no other run, turn or item of [Each] gets, even one with the same ID
// as this run. It begins with that ID, and is the same in a replay. Pass the name of the child's step: a restart
// then keeps the ID of a [Child], and gives a repeated [Detach] a new one.
func (w Ctx) ChildID(name string) string {
	w.f.enter(w.b)
	return childID(w.f.def.name, w.f.id, w.f.h, w.prefix+name)
}

func childID(workflow, id string, h *history, step string) string {
	repeats := 0
	if e := h.resets[step]; e != nil && e.Detached {
		repeats = e.Repeats
	}
	sum := digest(fmt.Appendf(nil, "%q %q %d %q %d", workflow, id, h.start.At, step, repeats))
	return fmt.Sprintf("%.200s/%.100s/%x", id, step, sum[:10])
}

// Version returns the workflow's [Version] at the time that the run was started, or last continued.
func (w Ctx) Version() int {
	w.f.checkRunning(w.b)
	return w.f.h.start.Version
}

// Value lets entity.Caller read the caller that started the run. A Ctx has no other values.
func (w Ctx) Value(key any) any {
	if key == (extension.InternalsKey{}) {
		return runHook{}
	}
	if key != (extension.CallerKey{}) {
		return nil
	}
	w.f.checkRunning(w.b)
	return new(w.f.h.start.Caller)
}

// Log returns a logger with the run's workflow and ID. It is silent while the function replays what it has
// passed before; a crash may repeat or lose a line. Unlike the rest of a Ctx, it may be used inside a step.
func (w Ctx) Log() *slog.Logger {
	log := slog.New(replayFilter{w.f.node.Log().Handler(), w.f})
	return log.With(slog.String("workflow", w.f.def.name), slog.String("run", printable.ID(w.f.id)))
}

// Get is entity.Get for a workflow's function. If the value is missing, the run stalls. The value is not
// stored, so a replay may get another one: use it inside steps, or for settings that may change.
func Get[T any](w Ctx) T { return entity.Get[T](w.dependencies()) }

func (w Ctx) dependencies() context.Context {
	return context.WithValue(context.Background(), work.ComponentsKey{}, w.f.node.Component)
}

const maxProgress = 16 << 10

// SetProgress sets [Run.Progress] to v as JSON, of at most 16 KiB. It is stored with the run's next
// commit, and causes none. A value that cannot be stored stalls the run.
func (w Ctx) SetProgress(v any) {
	w.f.enter(w.b)
	data, err := json.Marshal(v)
	if len(data) > maxProgress {
		err = fmt.Errorf("%w: %d bytes, limit %d", persist.ErrTooLarge, len(data), maxProgress)
	}
	if err != nil {
		w.stall(fmt.Errorf("encode the progress: %w", err))
	}
	w.f.progress = data
}

// Continue returns an error that, when the function returns it, starts the run again with the given
// input and no steps. That is how a loop goes on without end.
//
// The run keeps its ID, its deadline, the signals that it has not taken, and those who wait for it. It
// gets the current [Version]. Its compensations are dropped, and those of [Ctx.Finally] run. A run that
// was cancelled ends instead. I must be the type of the workflow's input.
//
// A turn in which no [Step] or request succeeds, and no signal is taken, lasts at least 100 ms.
func Continue[I any](w Ctx, input I) error { return w.next(&input) }

// next is [Continue] with a pointer to the input.
func (w Ctx) next(input any) error {
	w.f.enter(w.b)
	def := w.f.def
	if given := reflect.TypeOf(input).Elem(); given != def.input.Type {
		w.stall(fmt.Errorf("the input of Continue has the type %v, not %v", given, def.input.Type))
	}
	if w.b.undo {
		w.stall(errors.New("a compensation has called Continue"))
	}
	data, err := w.convert(func() ([]byte, error) { return def.encodeInput(input) })
	if err != nil {
		return w.stallUnlessCancelled(err)
	}
	data = def.inputs.Exact(data, input)
	if def.startOnSignal && !fitsBeside(w.f.h.start, data) {
		return w.stallUnlessCancelled(fmt.Errorf("%w: under StartOnSignal, the first input and that of Continue may have %d bytes together", persist.ErrTooLarge, entity.MaxTaskData))
	}
	return continuation{data}
}

// awaitCodec repeats a call while a codec is unavailable. The other branches wait too, so nothing changes its order.
func (w Ctx) awaitCodec(call func() error) error {
	w.f.checkRunning(w.b)
	w.f.outage.Store("its call has not returned")
	err := codecwait.Retry(w.f.alive, w.f.noteOutage, call)
	w.f.outage.Store("")
	w.f.checkRunning(w.b)
	return err
}

// convert is awaitCodec for a call that returns bytes.
func (w Ctx) convert(call func() ([]byte, error)) (data []byte, err error) {
	err = w.awaitCodec(func() (err error) {
		data, err = call()
		return err
	})
	return data, err
}

// stall stops the run until it is retried. It does not return.
func (w Ctx) stall(problem error) {
	w.f.enter(w.b)
	w.f.fail(problem)
	w.f.block(w.b, &op{})
}

// stallUnlessCancelled is for a value that a cancelled run does not need. It returns that run's error.
func (w Ctx) stallUnlessCancelled(problem error) error {
	w.f.enter(w.b)
	err := cancellationOf(w.f.h)
	if err == nil {
		w.stall(problem)
	}
	return err
}

const maxName = 256

// claimName returns the name under which a step is stored.
func (w Ctx) claimName(name string) string {
	w.f.enter(w.b)
	full := w.prefix + name
	switch {
	case name == "" || len(full) > maxName || !utf8.ValidString(full):
		w.stall(fmt.Errorf("the name %.80q is not 1 to %d bytes of UTF-8", full, maxName))
	case w.f.names[full]:
		w.stall(fmt.Errorf("the name %q is used twice; in a loop, add the index or a key to it", full))
	}
	w.f.names[full] = true
	return full
}

// perform returns the stored result of a step, once it has one.
func (w Ctx) perform(o *op) (*step, error) {
	f, b := w.f, w.b
	o.name, o.item = w.claimName(o.name), len(w.prefix)
	if err := f.checkCount(b, o.name); err != nil {
		w.stall(err)
	}
	s := f.h.steps[o.name]
	if s != nil && s.Kind != o.kind {
		w.stall(fmt.Errorf("%q is stored as a %s, but is now a %s; give it a new name", o.name, s.Kind, o.kind))
	}
	if s != nil {
		f.unreached.steps--
	}
	f.audit.reach(b, o)
	w.noteDependencies(o.name)
	if !s.done() {
		f.block(b, o)
		s = cmp.Or(o.unstored, f.h.steps[o.name])
	}
	if o.kind == KindNow { // it takes no time, and so has no part in races or cancellations
		return s, nil
	}
	err := s.err()
	b.last, b.rank, b.stored = s, b.rank.at(&s.moment), max(b.stored, s.end.order)
	b.own = later(b.own, &s.moment)
	b.unsure = b.unsure && s.end.order <= f.initial
	f.sawCancel = f.sawCancel || errors.Is(err, ErrCancelled)
	f.audit.pass(b, s, err)
	w.noteResult(o, s, err)
	return s, err
}

func (w Ctx) noteDependencies(step string) {
	if w.b.failures != nil {
		w.f.dependents[step] = w.b.failures
	}
}

// noteResult records a step's error. It does not return if the branch has ignored its cancellation for too long.
func (w Ctx) noteResult(o *op, s *step, err error) {
	f, b := w.f, w.b
	switch {
	case o.kind == KindRace || o.kind == KindSelect:
		winner := o.branches[min(s.end.Winner, len(o.branches)-1)]
		b.followRefusals(winner)
		b.failures = b.failures.with(winner.failures)
		w.noteDependencies(o.name)
	case err == nil:
		b.lastFailed, b.refusals = nil, 0
	case errors.Is(err, ErrCancelled):
		b.lastFailed = []string{o.name}
		b.refusals++
	default:
		b.lastFailed, b.refusals = []string{o.name}, 0
	}
	if err != nil {
		f.errors.addStep(s, err)
		b.failures = b.failures.then(o.name)
	}
	if o.unstored != nil {
		w.exitIfEndless()
	}
}

// exitIfEndless ends a cancelled branch that goes on and on. While the function runs, it may still read the branch's
// result, so that has as many steps as a run may have.
func (w Ctx) exitIfEndless() {
	f, b := w.f, w.b
	_, lost := b.cancellation()
	cancelled := lost || f.h.cancel != nil && !b.undo
	if cancelled && b.ignoresCancellation() && (f.draining || b.refusals > maxSteps) {
		b.exit()
	}
}

func (w Ctx) fork(f func(Ctx)) *branch {
	const maxBranches = 5 * maxSteps
	w.f.enter(w.b)
	if w.f.live >= maxBranches {
		w.stall(fmt.Errorf("the function has started %d branches that have not returned", maxBranches))
	}
	return w.f.spawn(w.b, func(b *branch) { f(Ctx{w.f, b, w.prefix}) })
}

// join waits until a branch has returned.
func (w Ctx) join(b *branch) {
	w.f.enter(w.b)
	if !b.returned {
		w.f.block(w.b, &op{branches: []*branch{b}})
	}
	w.b.follow(b)
}

// scope runs body as a branch, and then cancels and awaits the branches that it has left behind. last has
// the failed steps that body has waited for at its end.
func (w Ctx) scope(undo bool, body func(Ctx) error) (last []string, err error) {
	b := w.fork(func(w Ctx) { err = persist.Portable(body(w), false) })
	b.undo, b.body, b.refusals = undo, true, 0
	w.join(b)
	w.f.draining = true
	for w.f.live > 1 {
		w.f.cancel(b, b.stored+1)
		for _, other := range slices.Clone(w.f.branches) {
			if other != w.b {
				w.join(other)
			}
		}
	}
	w.f.draining = false
	return b.lastFailed, err
}
