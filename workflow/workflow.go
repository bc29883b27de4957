// Package workflow runs a multi-step process as one Go function that survives crashes and deployments.
//
// Declare it with [New], call [Workflow.Join] on every node, and start runs with [Runs.Start]. The
// function does its work in steps: [Step], [Call], [Sleep], [Signal.Wait] and [Child]. Each step's
// result is stored under its name. After a crash or a long wait the function runs again from its
// start, and a stored step returns its result at once. So everything that has an effect, or that
// could differ the next time, must be inside a step.
//
// Steps are found by name, not by position. A deployment may add, remove and reorder them.
package workflow

import (
	"context"
	"fmt"
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/wire"
)

// Errors that errors.Is recognizes on every node.
const (
	// ErrCancelled is the error of each step that begins or waits after its run was cancelled, or
	// after its branch has lost a [Race] or outlived the function.
	ErrCancelled = entity.Error("workflow: cancelled")
	// ErrInterrupted is wrapped together with ErrCancelled if an attempt of the step may have begun, and
	// so may have had its effect. See entity.Interruptible.
	ErrInterrupted = entity.Error("workflow: the step was interrupted, and may have had its effect")
	// ErrDeadline is wrapped together with ErrCancelled once the run's [Deadline] has passed.
	ErrDeadline = entity.Error("workflow: the run's deadline has passed")
	// ErrTerminated is the result of a run that was terminated, or deleted before its end.
	ErrTerminated = entity.Error("workflow: terminated")
	// ErrTimeout means that no signal arrived in time.
	ErrTimeout = entity.Error("workflow: timed out waiting for a signal")
	// ErrNotFound means that no run with that ID was started, or that it has expired.
	ErrNotFound = entity.Error("workflow: no such run")
	// ErrOtherInput means that a run with that ID was started with a different input.
	ErrOtherInput = entity.Error("workflow: the run was started with another input")
	// ErrFinished refuses a signal or a cancellation, because the run has finished.
	ErrFinished = entity.Error("workflow: the run has finished")
	// ErrNotStalled refuses a retry.
	ErrNotStalled = entity.Error("workflow: the run is not stalled")
	// ErrCannotRestart refuses a restart. The error that wraps it says why.
	ErrCannotRestart = entity.Error("workflow: the run cannot be restarted there")
	// ErrFull refuses a signal, or another parent, because the run holds too many.
	ErrFull = entity.Error("workflow: the run is full")
)

var errDeadline = fmt.Errorf("%w; %w", ErrCancelled, ErrDeadline)

// The kinds of the entries in troupe.Node.Why, and in /why for one run.
const (
	WaitWorkflow troupe.WaitKind = "workflow"    // failing steps, and runs that this node does not execute
	WaitStalled  troupe.WaitKind = "stalled run" // runs that need a retry
	WaitPending  troupe.WaitKind = "pending"     // one run's timer, signal, call or child; not a problem
)

// TypePrefix and a workflow's name are the name of the entity type of its runs.
const TypePrefix = "workflow."

// An Option changes a workflow.
type Option func(*settings)

type settings struct {
	version, parallel   int
	retention, deadline time.Duration
	codec               wire.Codec
	stepDefaults        *[]entity.Option // a pointer keeps the type comparable
	when                *deliver.Schedule
	catchUp             time.Duration
	noOverlap           bool
	startOnSignal       bool
	retired             bool
}

// Version sets the number that new runs store, and [Ctx.Version] returns. The default is 0. A node
// does not execute a run whose number is higher than its own.
func Version(n int) Option { return func(s *settings) { s.version = n } }

// Retention sets how long a finished run is kept. The default is 7 days.
func Retention(d time.Duration) Option { return func(s *settings) { s.retention = d } }

// Deadline cancels each new run that has not finished d after its start. Its steps' errors then also match
// [ErrDeadline], and it ends as [Failed]. By default there is none.
func Deadline(d time.Duration) Option { return func(s *settings) { s.deadline = d } }

// StartOnSignal makes a signal for a finished run start the next run with that ID, in the place of the finished one.
// So do the signals that a run leaves untaken when it succeeds or fails. The next run gets those signals, and
// the input of [Signal.SendOrStart] or else the input with which the finished run was started.
func StartOnSignal() Option { return func(s *settings) { s.startOnSignal = true } }

// StepDefaults sets options for every [Step], which its own options override.
func StepDefaults(options ...entity.Option) Option {
	return func(s *settings) { s.stepDefaults = new(s.stepOptions(options)) }
}

// stepOptions returns the defaults followed by a step's own options.
func (s *settings) stepOptions(own []entity.Option) []entity.Option {
	if s.stepDefaults == nil {
		return slices.Clone(own)
	}
	return slices.Concat(*s.stepDefaults, own)
}

// Parallel sets how many runs may execute at once on each node. Suspended runs do not count. A run that
// is cancelled or waits for a limit needs a slot only for its steps. The default is 1,000.
func Parallel(n int) Option { return func(s *settings) { s.parallel = n } }

// Codec sets the encoding of the input, the result and the results of [Step]. The default is
// wire.CBOR.
func Codec(c wire.Codec) Option { return func(s *settings) { s.codec = c } }

// A Workflow is a kind of process with input I and result R.
type Workflow[I, R any] struct {
	def *definition
	joiner
}

// New declares a workflow. Its name has letters, digits, - _ and dots. [Workflow.Join] reports any
// error in the declaration.
func New[I, R any](name string, f func(Ctx, I) (R, error), options ...Option) *Workflow[I, R] {
	var run func(Ctx, any) (any, error)
	if f != nil {
		run = func(c Ctx, input any) (any, error) {
			r, err := f(c, *input.(*I))
			return &r, err
		}
	}
	def := define(name, erased.TypeFor[I](), erased.TypeFor[R](), run, options)
	return &Workflow[I, R]{def, joinerOf(def)}
}

// Join registers the workflow on a node, whose store must have an inbox. At most one Sharding may be
// given; its Role limits the nodes that execute runs.
func (w *Workflow[I, R]) Join(n *troupe.Node, sharding ...entity.Sharding) (*Runs[I, R], error) {
	m, err := w.def.runs.join(n, sharding)
	if err != nil {
		return nil, err
	}
	return &Runs[I, R]{m, streamsOf(m), w.def}, nil
}

// JoinRetired hosts the runs of a workflow that the program no longer declares, so that they can be read,
// terminated and deleted. It starts and executes none. Call it on every node, as [Workflow.Join], with the
// Sharding that the workflow had.
func JoinRetired(n *troupe.Node, name string, sharding ...entity.Sharding) (*Manager, error) {
	unknown, retire := erased.TypeFor[entity.None](), func(s *settings) { s.retired = true }
	return define(name, unknown, unknown, nil, []Option{retire}).runs.join(n, sharding)
}

// In is [Workflow.Join] for a Sandbox. Another workflow of the same name replaces the function and
// the version for later executions, as a deployment would.
func (w *Workflow[I, R]) In(s *entity.Sandbox) (*Runs[I, R], error) {
	m, err := w.def.runs.in(s)
	if err != nil {
		return nil, err
	}
	return &Runs[I, R]{m, streamsOf(m), w.def}, nil
}

// On returns the runs on the node of a method, so that it can start or signal one with its commit.
func (w *Workflow[I, R]) On(c entity.Ctx) *Runs[I, R] {
	m := w.def.runs.on(c)
	return &Runs[I, R]{m, streamsOf(m), w.def}
}

// From returns the runs on the node of a task, a step or entity.Join, as entity.Type.From returns a client.
func (w *Workflow[I, R]) From(ctx context.Context) *Runs[I, R] {
	m := w.def.runs.from(ctx)
	return &Runs[I, R]{m, streamsOf(m), w.def}
}

// Declaration describes the stored input and result. It is for Troupe's own packages.
func (w *Workflow[I, R]) Declaration() (structure.Declaration, error) { return w.def.declaration() }
