package workflow

import "context"

// This file declares the most used of the methods that Runs would get from its Manager anyway, because go doc
// does not show promoted methods. An application compiles each of them again, so the others are left out.
// Their receivers are values, so that they stay in the method set of a Runs value.

// Cancel asks a run to stop and compensate. See [Manager.Cancel].
//
//go:noinline
func (r Runs[I, R]) Cancel(ctx context.Context, id string) error { return r.Manager.Cancel(ctx, id) }

// Retry executes a stalled run again. See [Manager.Retry].
//
//go:noinline
func (r Runs[I, R]) Retry(ctx context.Context, id string) error { return r.Manager.Retry(ctx, id) }

// Terminate ends a run at once, without compensations. See [Manager.Terminate].
//
//go:noinline
func (r Runs[I, R]) Terminate(ctx context.Context, id, reason string) error {
	return r.Manager.Terminate(ctx, id, reason)
}

// Delete terminates and erases a run. See [Manager.Delete].
//
//go:noinline
func (r Runs[I, R]) Delete(ctx context.Context, id string) error { return r.Manager.Delete(ctx, id) }

// Restart executes a run again, by default from the step that has failed. See [Manager.Restart].
//
//go:noinline
func (r Runs[I, R]) Restart(ctx context.Context, id string, options ...RestartOption) ([]StepInfo, error) {
	return r.Manager.Restart(ctx, id, options...)
}

// Status describes a run. See [Manager.Status].
//
//go:noinline
func (r Runs[I, R]) Status(ctx context.Context, id string) (Run, error) {
	return r.Manager.Status(ctx, id)
}

// Export returns a run's history as JSON, for [Runs.Replay]. See [Manager.Export].
//
//go:noinline
func (r Runs[I, R]) Export(ctx context.Context, id string) ([]byte, error) {
	return r.Manager.Export(ctx, id)
}

// Replay tests the current code with an exported run, in a Sandbox. See [Manager.Replay].
//
//go:noinline
func (r Runs[I, R]) Replay(ctx context.Context, id string, exported []byte) (Run, error) {
	return r.Manager.Replay(ctx, id, exported)
}
