package workflow

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/internal/workflows/restart"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/store"
)

// A RestartOption changes [Manager.Restart]. [DryRun] also applies to [Manager.Skip].
type RestartOption func(*restartOptions)

type restartOptions struct {
	request restart.Request
	keys    *restart.KeyChoice
	dryRun  bool
}

// From makes a restart repeat the named step, and those that followed it. The name of a [Sweep] followed by
// "/failures" repeats only its failed items, and the later steps.
func From(step string) RestartOption {
	return func(o *restartOptions) { o.request = restart.Request{From: step} }
}

// FromBeginning makes a restart keep no step. The run gets the version of a new run.
func FromBeginning() RestartOption {
	return func(o *restartOptions) { o.request = restart.Request{Beginning: true} }
}

// AsCancelled makes the restart of a terminated run execute only its compensations, and those of its own
// children. Unlike [Manager.Cancel], it also ends a step that has begun and the body of a [WithoutCancel], without
// a further attempt. Such a step returns [ErrInterrupted], and its undo runs. A call that was sent is still awaited.
// It replaces [From] and [FromBeginning].
func AsCancelled() RestartOption {
	return func(o *restartOptions) { o.request = restart.Request{Cancelled: true} }
}

// NewKeys chooses the idempotency keys of the steps in doubt: their outcome is unknown, and a compensation has run
// since. Name those that it has undone, so that they take effect again. The others keep their keys, so that they do
// not take effect twice. A dry run returns the steps in doubt, with [StepInfo.Key] set. After a
// [Ctx.OnFailure] or [Ctx.Finally] has run, a restart with such steps needs this option, even if it names none.
//
// If only the compensations of [Ctx.Undo] have run, a step without an Undo is in doubt only if you name it here. In
// a run in which no compensation has run, NewKeys changes no key.
//
// A [Call] that its entity has given up counts as such a step, because of its nested calls. A child's step cannot get
// a new key from its parent's restart; the error says what to do instead.
func NewKeys(steps ...string) RestartOption {
	return func(o *restartOptions) { o.keys = &restart.KeyChoice{New: steps} }
}

// DryRun makes a restart or a skip change nothing.
func DryRun() RestartOption { return func(o *restartOptions) { o.dryRun = true } }

// Restart executes a run again. A run that has failed or was cancelled goes back to its first undone step,
// or to the step that has failed if that is earlier. Its cancellation is taken back, and the undone steps get
// new idempotency keys. A terminated run goes on where it was, even with its cancellation or its compensations,
// unless you pass [AsCancelled]. If the code no longer reaches a repeated step whose outcome is unknown, the run diverges.
//
// Restart returns the steps, calls and children that had succeeded and are now repeated, and the children
// that repeat such work. After those it returns the steps whose keys are in doubt (see [NewKeys]), and in a
// dry run those with a [StepInfo.Warning]. A signal that a repeated wait has taken is there to take again.
//
// Restart never guesses. It changes nothing and returns [ErrCannotRestart], with advice, in these cases:
//
//   - It would repeat a success that was not undone, unless that step has no [Ctx.Undo] and [From] or
//     [FromBeginning] includes it.
//   - It would keep a step that a [Ctx.OnFailure] or [Ctx.Finally] may have undone, or a key is in doubt.
//   - The run has not ended. A stalled or terminated run can go back with From or FromBeginning, provided
//     that no effect is under way, no compensation has begun, and none would be lost.
//   - A child cannot be repeated.
//
// It may also return [ErrNotFound].
func (m *Manager) Restart(ctx context.Context, id string, options ...RestartOption) (repeated []StepInfo, err error) {
	if m == nil {
		return nil, runlog.ErrNotJoined
	}
	var o restartOptions
	for _, set := range options {
		set(&o)
	}
	steps, err := joinedOf(m).Restart(ctx, id, restart.KeyedRequest{Restart: o.request, Keys: o.keys}, o.dryRun, joinedOf(m).engine)
	return reportedSteps(steps), err
}

// Skip lets a run that has stalled at a divergence go on with the current code. It repeats and drops no
// stored step. It returns the differences that it accepts, each with a [StepInfo.Warning]. Any other
// difference stalls the run again.
//
// The run then executes the new steps of that code. A renamed step therefore has its effect a second
// time, so look at the result of [DryRun] first, which is the only option that Skip takes. It may return
// [ErrNotFound], [ErrNotStalled] or [ErrNotDiverged].
//
//go:noinline
func (m *Manager) Skip(ctx context.Context, id string, options ...RestartOption) (accepted []StepInfo, err error) {
	if m == nil {
		return nil, runlog.ErrNotJoined
	}
	var o restartOptions
	for _, set := range options {
		set(&o)
	}
	if o != (restartOptions{dryRun: o.dryRun}) {
		return nil, fmt.Errorf("%w: Skip takes no option but DryRun", store.ErrBadArgument)
	}
	steps, err := joinedOf(m).Skip(ctx, id, o.dryRun)
	return reportedSteps(steps), err
}

func reportedSteps(steps []restart.RepeatedStep) (all []StepInfo) {
	for _, s := range steps {
		var info StepInfo
		if s.Step != nil {
			info = infoOf(s.Step)
		} else if s.Warning == restart.NotRegistered {
			info.Kind = KindCompensation
		}
		info.Name, info.Key, info.Warning = s.Name, s.Key, s.Warning
		all = append(all, info)
	}
	return all
}
