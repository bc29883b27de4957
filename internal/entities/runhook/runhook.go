// Package runhook has what packages sqlstep, outbox and manage need of package workflow beyond its API.
package runhook

import (
	"context"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// Of takes any workflow.Ctx.
func Of(w extension.Values) Workflow { return extension.Of[Workflow](w) }

// Workflow has the internals of package workflow.
type Workflow interface {
	// Undeclared returns the workflows that have unfinished runs although no member declares them, by name, as last seen
	// by n. Each value has the methods List and Find of a workflow.Manager. The first call starts the search.
	Undeclared(n work.Node) map[string]any
	// Step describes a step that the workflow.Ctx w is about to perform. Only the workflow's defaults may make
	// it Interruptible. Invalid options, or a result without a codec, stall the run.
	Step(w any, name string, result erased.Type, options []entity.Option) Step
	// Read reads a run from the store. It returns entity.ErrNotJoined if n lacks the workflow.
	Read(ctx context.Context, n work.Node, workflow, id string) (States, error)
	// EncodeStart returns the call that starts a run of a *workflow.Workflow. input is a pointer.
	EncodeStart(workflow, input any) (entity.Encoded, error)
	// Stall returns an error with which a step's attempt stalls its run.
	Stall(err error) error
}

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
