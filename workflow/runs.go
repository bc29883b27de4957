package workflow

import (
	"context"
	"fmt"
	"iter"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/entities/stream"
)

// Runs reaches the runs of one workflow from one node. It is safe for concurrent use.
type Runs[I, R any] struct {
	*Manager
	streamSource
	of *definition
}

// streamSource makes Runs an entity.StreamSource.
type streamSource = stream.Handle

// streamsOf accepts nil.
func streamsOf(m *Manager) streamSource {
	if m == nil {
		return streamSource{}
	}
	return m.streams
}

// Start returns once the run is stored. Starting an ID again with the same input does nothing, so a
// retry is safe. Another input gives [ErrOtherInput]. An ID is free again after [Retention].
//
// With the Ctx of a durable entity it does not wait: the start is part of that method's commit.
func (r *Runs[I, R]) Start(ctx context.Context, id string, input I) error {
	return startRun(ctx, r.Manager, r.of, id, &input)
}

func startRun(ctx context.Context, m *Manager, of *definition, id string, input any) error {
	data, err := of.encodeInput(input)
	if err != nil {
		return err
	} else if m == nil {
		return errNotJoined
	}
	return m.core.start(ctx, id, startRequest{Input: data, Empties: of.inputs.Empties(input)})
}

// Result waits until a run has finished, and returns what its function returned. It goes on waiting
// while the run is stalled. It may also return [ErrNotFound] or the error of ctx.
func (r *Runs[I, R]) Result(ctx context.Context, id string) (result R, err error) {
	err = awaitResult(ctx, r.Manager, r.of, id, &result)
	return result, err
}

func awaitResult(ctx context.Context, m *Manager, of *definition, id string, into any) error {
	if m == nil {
		return errNotJoined
	}
	data, err := m.core.result(ctx, id)
	if err != nil {
		return err
	}
	return codecwait.Retry(ctx, nil, func() error {
		_, err := of.results.Decode(data, into)
		return err
	})
}

// A Manager reaches the runs of one workflow from one node, without knowing their input and result
// types. It is safe for concurrent use.
type Manager struct {
	core    managerCore
	streams streamSource
}

// managerCore hides a *manager, whose generic fields an application's packages would otherwise compile.
type managerCore interface {
	start(ctx context.Context, id string, r startRequest) error
	signal(ctx context.Context, id string, e signalMessage) error
	signalOrStart(ctx context.Context, id string, e signalMessage, input any) error
	result(ctx context.Context, id string) ([]byte, error)
	name() string
	cancel(ctx context.Context, id string) error
	retry(ctx context.Context, id string) error
	wake(ctx context.Context, id string) error
	terminate(ctx context.Context, id, reason string) error
	delete(ctx context.Context, id string) error
	restart(ctx context.Context, id string, o restartOptions) ([]StepInfo, error)
	find(ctx context.Context, f Filter) iter.Seq2[Entry, error]
	status(ctx context.Context, id string) (Run, error)
	watch(ctx context.Context, id string, after int64) iter.Seq2[entity.Update[Run], error]
	steps(ctx context.Context, id string) ([]StepInfo, error)
	list(ctx context.Context, status Status, after int64) iter.Seq2[Entry, error]
	inspect(ctx context.Context, id string) (Detail, error)
	executing(id string) []StepInfo
	sweeps(ctx context.Context, id string) ([]SweepInfo, error)
	changeItems(ctx context.Context, id string, r itemRequest) (int, error)
	stats() Stats
	export(ctx context.Context, id string) ([]byte, error)
	replay(ctx context.Context, id string, exported []byte) (Run, error)
}

// Each Runs of an application has a copy of the methods that are inlined, so the others forbid that.
func (m *Manager) manager() *Manager { return m }

var errNotJoined = fmt.Errorf("%w: join the workflow on every node that uses it", entity.ErrNotJoined)

func notJoined[T any](yield func(T, error) bool) { yield(*new(T), errNotJoined) }

// Name returns the workflow's name.
//
//go:noinline
func (m *Manager) Name() string {
	if m == nil {
		return ""
	}
	return m.core.name()
}

// Cancel asks a run to stop. Its waits and later steps return [ErrCancelled], while a step or a call
// that has begun finishes first, unless it is interruptible. A stalled run is executed again. Cancel does not wait for any of
// that. It may return [ErrNotFound] or [ErrFinished].
//
//go:noinline
func (m *Manager) Cancel(ctx context.Context, id string) error {
	if m == nil {
		return errNotJoined
	}
	return m.core.cancel(ctx, id)
}

// Retry executes a stalled run again. It may return [ErrNotFound] or [ErrNotStalled].
//
//go:noinline
func (m *Manager) Retry(ctx context.Context, id string) error {
	if m == nil {
		return errNotJoined
	}
	return m.core.retry(ctx, id)
}

// Wake executes a waiting run once, for example after a deployment has removed what it waits for. It does
// nothing to one that is running or stalled, and may return [ErrNotFound] or [ErrFinished].
//
//go:noinline
func (m *Manager) Wake(ctx context.Context, id string) error {
	if m == nil {
		return errNotJoined
	}
	return m.core.wake(ctx, id)
}

// Terminate ends a run at once, whatever its code does. No compensation runs, the contexts of its steps
// end, and its own children are terminated too. Its result is [ErrTerminated] with the reason, of which
// 1,000 characters are kept. It may return [ErrNotFound] or [ErrFinished].
//
//go:noinline
func (m *Manager) Terminate(ctx context.Context, id, reason string) error {
	if m == nil {
		return errNotJoined
	}
	return m.core.terminate(ctx, id, reason)
}

// Delete terminates a run unless it has finished, and erases its input, results and signals. Its ID is then
// free. Its children are runs of their own, and stay stored. It works on a damaged history too. It may return [ErrNotFound].
//
//go:noinline
func (m *Manager) Delete(ctx context.Context, id string) error {
	if m == nil {
		return errNotJoined
	}
	return m.core.delete(ctx, id)
}

// A RestartOption changes [Manager.Restart].
type RestartOption func(*restartOptions)

type restartOptions struct {
	restartRequest
	dryRun bool
	keys   *keyChoice
}

// From makes a restart repeat the named step, and those that followed it. The name of a [Sweep] followed by
// "/failures" repeats only its failed items, and the later steps.
func From(step string) RestartOption {
	return func(o *restartOptions) { o.restartRequest = restartRequest{From: step} }
}

// FromBeginning makes a restart keep no step. The run gets the current [Version].
func FromBeginning() RestartOption {
	return func(o *restartOptions) { o.restartRequest = restartRequest{Beginning: true} }
}

// NewKeys chooses the idempotency keys of the steps in doubt: their outcome is unknown, and a compensation has run
// since. Name those that it has undone, so that they take effect again. The others keep their keys, so that they do
// not take effect twice. A dry run returns the steps in doubt, with [StepInfo.Key] set.
func NewKeys(steps ...string) RestartOption {
	return func(o *restartOptions) { o.keys = &keyChoice{steps} }
}

// DryRun makes a restart change nothing.
func DryRun() RestartOption { return func(o *restartOptions) { o.dryRun = true } }

// Restart executes a run of any status again, by default from the step that has failed, and takes back its
// cancellation. It returns the steps, calls and children that had succeeded and are now repeated, and the
// children that repeat such work. After those it returns the steps whose keys are in doubt; see [NewKeys].
//
// A repeated step gets a new idempotency key, unless its outcome is unknown. A signal that a repeated wait
// has taken is there to take again. Restart returns [ErrCannotRestart] if it would keep a step whose
// compensation may have run, if a child cannot be repeated, or if it cannot tell which step has failed and could
// repeat others by mistake. It may return [ErrNotFound].
func (m *Manager) Restart(ctx context.Context, id string, options ...RestartOption) (repeated []StepInfo, err error) {
	if m == nil {
		return nil, errNotJoined
	}
	var o restartOptions
	for _, set := range options {
		set(&o)
	}
	return m.core.restart(ctx, id, o)
}

// Status describes a run, or returns [ErrNotFound].
//
//go:noinline
func (m *Manager) Status(ctx context.Context, id string) (Run, error) {
	if m == nil {
		return Run{}, errNotJoined
	}
	return m.core.status(ctx, id)
}

// Watch is entity.ViewOp.Watch for [Manager.Status]. It lists a [Step] only once an attempt has failed.
//
//go:noinline
func (m *Manager) Watch(ctx context.Context, id string, after int64) iter.Seq2[entity.Update[Run], error] {
	if m == nil {
		return notJoined[entity.Update[Run]]
	}
	return m.core.watch(ctx, id, after)
}

// Steps returns the stored steps of a run, in the order in which they began.
//
//go:noinline
func (m *Manager) Steps(ctx context.Context, id string) ([]StepInfo, error) {
	if m == nil {
		return nil, errNotJoined
	}
	return m.core.steps(ctx, id)
}

// List yields the runs with a status, in the order in which they got it. after is 0 or the Cursor of
// an entry. It activates no run. One whose status changes meanwhile may be missed or repeated.
//
//go:noinline
func (m *Manager) List(ctx context.Context, status Status, after int64) iter.Seq2[Entry, error] {
	if m == nil {
		return notJoined[Entry]
	}
	return m.core.list(ctx, status, after)
}

// Find is [Manager.List] with a filter, and also reads when each run was started. A run with a step that is
// being retried is found as [Failing], not as running or waiting. A Prefix does not make it faster.
//
//go:noinline
func (m *Manager) Find(ctx context.Context, f Filter) iter.Seq2[Entry, error] {
	if m == nil {
		return notJoined[Entry]
	}
	return m.core.find(ctx, f)
}

// Inspect reads a run from the store, or returns [ErrNotFound]. It does not activate the run, and
// works while the run's node is down. A [Step] is stored only once an attempt has ended; see
// [Manager.Executing].
//
//go:noinline
func (m *Manager) Inspect(ctx context.Context, id string) (Detail, error) {
	if m == nil {
		return Detail{}, errNotJoined
	}
	return m.core.inspect(ctx, id)
}

// Executing returns the steps of a run whose functions are running on this node.
//
//go:noinline
func (m *Manager) Executing(id string) (steps []StepInfo) {
	if m == nil {
		return nil
	}
	return m.core.executing(id)
}

// Stats returns the current values. It makes no query.
//
//go:noinline
func (m *Manager) Stats() Stats {
	if m == nil || m.core == nil {
		return Stats{Stalled: -1}
	}
	return m.core.stats()
}

// Export returns a run's history as JSON, for [Manager.Replay]. It includes the input and all results.
//
//go:noinline
func (m *Manager) Export(ctx context.Context, id string) ([]byte, error) {
	if m == nil {
		return nil, errNotJoined
	}
	return m.core.export(ctx, id)
}

// Replay tests the current code with an exported run, in a Sandbox. The run goes on under the given ID
// until it waits or finishes, so steps that it has not stored are executed. Replay returns an error if
// it stalls, if it had finished and now ends differently, or if it executes a new step at a place that
// the run had passed.
func (m *Manager) Replay(ctx context.Context, id string, exported []byte) (Run, error) {
	if m == nil {
		return Run{}, errNotJoined
	}
	return m.core.replay(ctx, id, exported)
}
