// Package runhook tells package sqlstep what it must know of a run to apply a transaction once: the
// step that is about to be performed, and whether an idempotency key is still in use. It only reads
// the run.
package runhook

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/entities/entityhook"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/workflows/function"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// A Step is what an execution knows of a step when it reaches it.
type Step struct {
	Node                work.Node
	Workflow, Run, Name string
	Policy              work.Policy
	Codec               *erased.Codec

	// Generation and Length are those of the run's log. The pair is higher in each later execution.
	Generation, Length int64
	// OpenAt is a time at which the step had no stored result.
	OpenAt time.Time
	Tried  Attempts
	// Cancelled is the run's cancellation, if the step has stalled the run. The step then only finds out its outcome.
	Cancelled error
}

// Attempts describes the failed attempts of a step. It is zero if there are none.
type Attempts struct {
	Began, Ended time.Time
	Err          error // of the last
}

// A State says whether a run still has use for a step's idempotency key.
type State int

// The states of a key.
const (
	Open    State = iota // the run waits for the step's result
	Stopped              // it does not, but a restart or a retry may use the key again
	Over                 // the result is stored, or the key is that of an earlier run or turn
)

// States returns the state of a key in one run.
type States func(step, key string) State

// Describe describes a step that w is about to perform. Only the workflow's defaults may make it Interruptible.
// Invalid options, or a result without a codec, stall the run.
func Describe(w function.Ctx, name string, result erased.Type, options []entity.Option) Step {
	f, stored := w.Resolve(name)
	def, h := f.Def, f.History
	codec, err := def.StepCodec(result)
	policy, invalid := entityhook.PolicyOf(def.StepOptions(options))
	if own, _ := entityhook.PolicyOf(def.StepOptions(append([]entity.Option{entity.Uninterruptible()}, options...))); own.Interruptible {
		invalid = errors.New("a transaction cannot be Interruptible, because its outcome would be unknown")
	}
	if err != nil || invalid != nil {
		w.Stall(fmt.Errorf("step %q: %w", name, cmp.Or(err, invalid)))
	}
	described := Step{
		Node: f.Node, Workflow: def.Name, Run: f.ID, Name: stored, Policy: policy, Codec: codec,
		Generation: h.Generation, Length: int64(len(h.Log)), OpenAt: runlog.TimeOf(h.Log[len(h.Log)-1].Head().At),
	}
	if s := h.Open[described.Name]; s != nil && !s.Unstorable() {
		described.Tried = Attempts{Began: runlog.TimeOf(s.Began()), Ended: runlog.TimeOf(s.Last().At), Err: s.Err()}
	} else if s != nil && !s.Compensating {
		described.Cancelled = h.Cancellation()
	}
	return described
}

// Read reads a run from the store. It returns entity.ErrNotJoined if n lacks the workflow.
func Read(ctx context.Context, n work.Node, workflow, id string) (States, error) {
	typ := runlog.TypePrefix + workflow
	host := runentity.HostOf(n.Component, workflow)
	if host == nil || console.Find(n.Component, typ) == nil {
		return nil, runlog.ErrNotJoined
	}
	h, err := host.Peek(ctx, id)
	if err != nil && !errors.Is(err, runlog.ErrNotFound) {
		return nil, err
	}
	return func(step, key string) State {
		if h == nil || key != runlog.StepKey(n.Name(), typ, id, h, step) {
			return Over
		}
		switch s := h.Steps[step]; {
		case s.Succeeded():
			return Over
		case s.Done() || h.Status.Finished():
			return Stopped
		}
		return Open
	}, nil
}
