// Package runlog is the stored log of a workflow's run, and the state that follows from it.
//
// A run is a sequence of events. Each [Event] has a type of its own in memory, and all share one
// [StoredEvent] in the store and in messages. A [History] folds the events into the run's status,
// steps, signals, parents and sweeps. Start with event.go and history.go.
//
// The package does no I/O and takes no locks. The run's entity owns one History, and each execution
// owns a copy that is a prefix of it. The two agree because both apply the same events in the same
// order. Other packages therefore only read a History's fields, and change it through
// [History.Apply], [History.Assume] and [History.Compact].
//
// Times are Unix microseconds. Names, numbers and field tags that are marked as stored must never
// change, because the runs of every release have to keep opening.
package runlog

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/errtree"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/wire"
)

// A Status is the stage of a run. Its values are stored.
type Status string

// The statuses. The last four are final.
const (
	StatusRunning    Status = "running"    // it executes, or waits for a slot or a permit
	StatusWaiting    Status = "waiting"    // it is suspended until a timer, a signal or a result
	StatusStalled    Status = "stalled"    // it cannot go on until it is retried
	StatusSucceeded  Status = "succeeded"  // its function returned no error
	StatusFailed     Status = "failed"     // its function returned an error, and its compensations have run
	StatusCancelled  Status = "cancelled"  // as Failed, with ErrCancelled after a cancellation
	StatusTerminated Status = "terminated" // it was ended from outside, without compensations
)

// StatusFailing is no run's status. It lists the running and waiting runs with a step that is being
// retried.
const StatusFailing Status = "failing"

// Markers has the statuses in the order of their markers' due times, which are stored.
var Markers = []Status{StatusRunning, StatusWaiting, StatusStalled, StatusSucceeded, StatusFailed, StatusCancelled, StatusTerminated, StatusFailing}

// Finished reports whether the status is final.
func (s Status) Finished() bool {
	return s == StatusSucceeded || s == StatusFailed || s == StatusCancelled || s == StatusTerminated
}

// A StepKind names the function that made a step. Its values are stored.
type StepKind string

// The kinds of step.
const (
	KindStep         StepKind = "step"
	KindCall         StepKind = "call"
	KindSleep        StepKind = "sleep"
	KindSignal       StepKind = "signal"
	KindChild        StepKind = "child"
	KindRace         StepKind = "race"
	KindCompensation StepKind = "compensation"
	KindSelect       StepKind = "select"
	KindDetach       StepKind = "detach"
	KindNow          StepKind = "now"
)

// IsRequest reports whether such a step is a message to another entity.
func (k StepKind) IsRequest() bool { return k == KindCall || k == KindChild || k == KindDetach }

// HasEffect reports whether such a step does something outside its run.
func (k StepKind) HasEffect() bool { return k == KindStep || k.IsRequest() }

// The errors of runs. Package workflow documents them, and their texts are stored.
const (
	ErrCancelled     = entity.Error("workflow: cancelled")
	ErrInterrupted   = entity.Error("workflow: the step was interrupted, and may have had its effect")
	ErrDeadline      = entity.Error("workflow: the run's deadline has passed")
	ErrTerminated    = entity.Error("workflow: terminated")
	ErrTimeout       = entity.Error("workflow: timed out waiting for a signal")
	ErrNotFound      = entity.Error("workflow: no such run")
	ErrOtherInput    = entity.Error("workflow: the run was started with another input")
	ErrFinished      = entity.Error("workflow: the run has finished")
	ErrNotStalled    = entity.Error("workflow: the run is not stalled")
	ErrNotDiverged   = entity.Error("workflow: the run has not stalled because of a divergence")
	ErrCannotRestart = entity.Error("workflow: the run cannot be restarted there")
	ErrFull          = entity.Error("workflow: the run is full")
)

// SignalFieldAdvice is the remedy for a signal that has data in a field that the code lacks.
const SignalFieldAdvice = "deploy a build that declares the field, or name it in workflow.Removed"

// ErrIgnoresField means that a replay would go on without some of the run's stored data.
var ErrIgnoresField = errors.New("the replay would ignore stored data")

// ErrCancelledByDeadline is the error of the steps of a run whose deadline has passed.
var ErrCancelledByDeadline = fmt.Errorf("%w; %w", ErrCancelled, ErrDeadline)

// ErrNotJoined means that this node has not joined the workflow.
var ErrNotJoined = fmt.Errorf("%w: join the workflow on every node that uses it", entity.ErrNotJoined)

// TimedOut is the stored form of ErrTimeout.
var TimedOut = wire.AppendError(nil, ErrTimeout)

// TypePrefix and a workflow's name are the name of the entity type of its runs.
const TypePrefix = "workflow."

// ClaimMethod is declared by the nodes that can execute a workflow's runs.
const ClaimMethod = "claim"

// A Moment is when something has happened: the commit of a signal or a result, or the due time of a
// timer. order separates equal times.
type Moment struct {
	At    int64
	order int
}

// Compare orders two moments by their times, and then by their orders.
func (m *Moment) Compare(o *Moment) int {
	return cmp.Or(cmp.Compare(m.At, o.At), cmp.Compare(m.order, o.order))
}

// The orders of stored events count from 1. Those of timers, and then of events that are not stored
// yet, follow them.
const (
	timerOrder   = math.MaxInt / 4
	assumedOrder = math.MaxInt / 2
)

// Later returns the later of two moments, of which one may be nil.
func Later(a, b *Moment) *Moment {
	if a == nil || b != nil && b.Compare(a) > 0 {
		return b
	}
	return a
}

// Now returns the current time in the unit of the log. Nothing else in this package reads the
// clock.
func Now() int64 { return time.Now().UnixMicro() }

// TimeOf converts a time of the log to UTC. It returns the zero time for 0.
func TimeOf(micros int64) time.Time {
	if micros == 0 {
		return time.Time{}
	}
	return time.UnixMicro(micros).UTC()
}

// ErrorOf decodes a stored error. It returns nil for nil.
func ErrorOf(data []byte) error {
	if data == nil {
		return nil
	}
	return wire.DecodeError(data)
}

// Final makes entity.OutcomeOf report the error of a run that has ended as rejected. If it already does, the
// error is not wrapped, so that a constant keeps its identity.
func Final(err error) error {
	if entity.OutcomeOf(err) >= entity.Rejected {
		return err
	}
	return work.FinalError{Err: err}
}

// IsRejection reports whether a stored error has an entity.Error that ends a step at once, such as a declined card.
// That is an ordinary outcome, unlike a missed deadline or a mistake in the code. The mark of entity.Permanent is not stored,
// and so does not count.
func IsRejection(data []byte) bool {
	err := ErrorOf(data)
	outcome := extension.Open((*entity.Sandbox)(nil)).AttemptOutcome(err)
	return outcome == outcomes.Rejected && !errtree.IsAny(err, ErrDeadline, ErrInterrupted, ErrFull)
}

// RootOf returns the text of the first error in err's tree that wraps no other. That identifies a failure, whatever
// context was added to it. It passes over the marks of outcomes, and returns "" if nothing was added.
func RootOf(err error) (root string) {
	text := fmt.Sprint(err)
	errtree.Walk(err, func(e error) bool {
		leaf := fmt.Sprint(errtree.FirstLeaf(e)) // unlike Error, this survives a nil pointer
		if root == "" && leaf != text && leaf != entity.ErrTemporary.Error() && strings.Contains(text, leaf) {
			root = strings.ToValidUTF8(fmt.Sprintf("%.500s", leaf), "\uFFFD")
		}
		return root == ""
	})
	return root
}

// ErrorText returns the text of a stored error as valid UTF-8, or "" for nil.
func ErrorText(data []byte) string {
	if data == nil {
		return ""
	}
	return strings.ToValidUTF8(ErrorOf(data).Error(), "\uFFFD")
}

// Digest returns the SHA-256 hash of data.
func Digest(data []byte) []byte {
	sum := sha256.Sum256(data)
	return sum[:]
}

// OwnCodec returns the codec of one of this package's types, which the workflow's codec may not support.
func OwnCodec[T any]() *erased.Codec {
	c, err := erased.TypeFor[T]().NewCodec("workflow", nil)
	if err != nil {
		panic(err)
	}
	return c
}
