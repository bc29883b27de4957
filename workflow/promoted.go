package workflow

import (
	"context"
	"iter"

	"github.com/troupe-go/troupe/entity"
)

// This file declares the methods that Runs would get from its Manager anyway, because go doc does not show
// promoted methods. Their receivers are values, so that they stay in the method set of a Runs value.

// Name returns the workflow's name. See [Manager.Name].
func (r Runs[I, R]) Name() string { return r.Manager.Name() }

// Cancel asks a run to stop and compensate. See [Manager.Cancel].
func (r Runs[I, R]) Cancel(ctx context.Context, id string) error { return r.Manager.Cancel(ctx, id) }

// Retry executes a stalled run again. See [Manager.Retry].
func (r Runs[I, R]) Retry(ctx context.Context, id string) error { return r.Manager.Retry(ctx, id) }

// Wake executes a waiting run once. See [Manager.Wake].
func (r Runs[I, R]) Wake(ctx context.Context, id string) error { return r.Manager.Wake(ctx, id) }

// Terminate ends a run at once, without compensations. See [Manager.Terminate].
func (r Runs[I, R]) Terminate(ctx context.Context, id, reason string) error {
	return r.Manager.Terminate(ctx, id, reason)
}

// Delete terminates and erases a run. See [Manager.Delete].
func (r Runs[I, R]) Delete(ctx context.Context, id string) error { return r.Manager.Delete(ctx, id) }

// Restart executes a run again, by default from the step that has failed. See [Manager.Restart].
func (r Runs[I, R]) Restart(ctx context.Context, id string, options ...RestartOption) ([]StepInfo, error) {
	return r.Manager.Restart(ctx, id, options...)
}

// Status describes a run. See [Manager.Status].
func (r Runs[I, R]) Status(ctx context.Context, id string) (Run, error) {
	return r.Manager.Status(ctx, id)
}

// Watch yields a run's status whenever it changes. See [Manager.Watch].
func (r Runs[I, R]) Watch(ctx context.Context, id string, after int64) iter.Seq2[entity.Update[Run], error] {
	return r.Manager.Watch(ctx, id, after)
}

// Steps returns the stored steps of a run. See [Manager.Steps].
func (r Runs[I, R]) Steps(ctx context.Context, id string) ([]StepInfo, error) {
	return r.Manager.Steps(ctx, id)
}

// List yields the runs with a status. See [Manager.List].
func (r Runs[I, R]) List(ctx context.Context, status Status, after int64) iter.Seq2[Entry, error] {
	return r.Manager.List(ctx, status, after)
}

// Find yields the runs that match a filter. See [Manager.Find].
func (r Runs[I, R]) Find(ctx context.Context, f Filter) iter.Seq2[Entry, error] {
	return r.Manager.Find(ctx, f)
}

// Stats returns the workflow's metrics on this node. See [Manager.Stats].
func (r Runs[I, R]) Stats() Stats { return r.Manager.Stats() }

// Export returns a run's history as JSON, for [Runs.Replay]. See [Manager.Export].
func (r Runs[I, R]) Export(ctx context.Context, id string) ([]byte, error) {
	return r.Manager.Export(ctx, id)
}

// Replay tests the current code with an exported run, in a Sandbox. See [Manager.Replay].
func (r Runs[I, R]) Replay(ctx context.Context, id string, exported []byte) (Run, error) {
	return r.Manager.Replay(ctx, id, exported)
}

// Inspect reads all that is stored of a run. See [Manager.Inspect].
func (r Runs[I, R]) Inspect(ctx context.Context, id string) (Detail, error) {
	return r.Manager.Inspect(ctx, id)
}

// Executing returns the steps of a run that are running on this node. See [Manager.Executing].
func (r Runs[I, R]) Executing(id string) []StepInfo { return r.Manager.Executing(id) }

// Sweeps describes a run's sweeps and their failed items. See [Manager.Sweeps].
func (r Runs[I, R]) Sweeps(ctx context.Context, id string) ([]SweepInfo, error) {
	return r.Manager.Sweeps(ctx, id)
}

// RetryItems retries failed items of a sweep. See [Manager.RetryItems].
func (r Runs[I, R]) RetryItems(ctx context.Context, id, sweep string, numbers ...int) (int, error) {
	return r.Manager.RetryItems(ctx, id, sweep, numbers...)
}

// SkipItems skips failed items of a sweep. See [Manager.SkipItems].
func (r Runs[I, R]) SkipItems(ctx context.Context, id, sweep string, numbers ...int) (int, error) {
	return r.Manager.SkipItems(ctx, id, sweep, numbers...)
}
