package runlog

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
)

// This file answers questions about one stored step. A step that is not stored is a nil *Step,
// which is neither done nor failed and has no timer.

// keptAttempts is how many of a step's failed attempts stay stored: the first and the latest.
const keptAttempts = 5

// A Step is what is stored under one name. It has at least one of begin, attempts and end.
type Step struct {
	StepInfo   // of its first event
	Begin      *Began
	Attempts   []*Retrying
	Cancelling *Cancelling
	End        *Ended
	Signal     *Signalled // that it has taken
	Returned   *Returned
	Moment     Moment      // of its result
	Sweep      *SweepState // of a page that has stored a checkpoint
	// Invented means that a trial replay passes a new step, as if it had succeeded with the zero value.
	Invented bool
	// IsFormer means that the result is a [Former]. It only leads a trial replay, so its fields need no check.
	IsFormer bool
}

// Done reports whether the step has its result or its final error.
func (s *Step) Done() bool { return s != nil && s.End != nil }

// Succeeded reports whether the step has ended without an error.
func (s *Step) Succeeded() bool { return s.Done() && s.End.Error == nil }

// Failed reports whether the step has ended with an error, which may be a cancellation.
func (s *Step) Failed() bool { return s.Done() && s.End.Error != nil }

// WasCancelled reports whether the step has ended with [ErrCancelled].
func (s *Step) WasCancelled() bool { return s.Failed() && errors.Is(s.Err(), ErrCancelled) }

// StoppedByRun reports whether the step was cancelled by its own run, and has not got that error from its function,
// its callee or its child.
func (s *Step) StoppedByRun() bool {
	switch {
	case !s.WasCancelled():
		return false
	case s.Kind == KindStep:
		return s.End.Attempt == 0 || errors.Is(s.Err(), ErrInterrupted)
	case s.Kind.IsRequest():
		return s.Begin == nil || s.Cancelling != nil
	}
	return true
}

// attempted reports whether an attempt of a KindStep has ended. From then on, a stored beginning makes no difference.
func (s *Step) attempted() bool { return s.Kind == KindStep && (s.End != nil || len(s.Attempts) > 0) }

// First returns the header of the event that gives the step its place among the others.
func (s *Step) First() *Header {
	switch {
	case s.Begin != nil && !s.attempted():
		return &s.Begin.Header
	case len(s.Attempts) > 0:
		return &s.Attempts[0].Header
	}
	return &s.End.Header
}

// Last returns the header of the step's end, or else of its latest attempt or its beginning.
func (s *Step) Last() *Header {
	switch {
	case s.End != nil:
		return &s.End.Header
	case len(s.Attempts) > 0:
		return &s.lastRetry().Header
	}
	return &s.Begin.Header
}

// lastRetry returns the latest failed attempt of a step that has not ended, or nil.
func (s *Step) lastRetry() *Retrying {
	if s == nil || s.End != nil || len(s.Attempts) == 0 {
		return nil
	}
	return s.Attempts[len(s.Attempts)-1]
}

// Failures returns the number of attempts that were retried.
func (s *Step) Failures() int {
	if s == nil || len(s.Attempts) == 0 {
		return 0
	}
	return s.Attempts[len(s.Attempts)-1].Attempt
}

// Began returns when the step has begun.
func (s *Step) Began() int64 {
	var attempted int64
	if len(s.Attempts) > 0 {
		attempted = s.Attempts[0].Began
	} else if s.Begin == nil || s.attempted() {
		attempted = s.End.Began
	}
	return cmp.Or(attempted, s.First().At)
}

// Due returns the time of the timer or the next attempt of a step that has not ended, or 0.
func (s *Step) Due() int64 {
	if r := s.lastRetry(); r != nil {
		return r.Due
	}
	return s.TimerDue()
}

// notBegun stands in for a beginning that is not stored. It is never changed.
var notBegun Began

func (s *Step) beginning() *Began {
	if s == nil || s.Begin == nil {
		return &notBegun
	}
	return s.Begin
}

// TimerDue returns when a sleep ends or a wait times out, or 0.
func (s *Step) TimerDue() int64 { return s.beginning().Due }

// Timer returns the moment at which a sleep ends, or a wait times out.
func (s *Step) Timer() Moment { return Moment{s.Begin.Due, timerOrder + s.Begin.Order} }

// Call returns the request that the step has sent, or the zero call.
func (s *Step) Call() Call { return s.beginning().Call }

// Awaited returns the kind of signal that a wait has stored, or "".
func (s *Step) Awaited() string { return s.beginning().Signal }

// Failure returns the step's encoded error or, until it ends, that of its last attempt.
func (s *Step) Failure() []byte {
	if s.End != nil {
		return s.End.Error
	} else if r := s.lastRetry(); r != nil {
		return r.Error
	}
	return nil
}

// Err decodes [Step.Failure].
func (s *Step) Err() error { return ErrorOf(s.Failure()) }

// Result returns the value of a step that has succeeded.
func (s *Step) Result() []byte {
	if s.Signal != nil {
		return s.Signal.Value
	}
	return s.End.Result
}

// Item returns the prefix that Each has given to the step's name, or "".
func (s *Step) Item() string { return s.Step[:min(max(s.ItemLength, 0), len(s.Step))] }

// listed reports whether the step makes its run workflow.Failing.
func (s *Step) listed() bool { return s.lastRetry() != nil && s.lastRetry().Listed }

// Unstorable reports whether the step's last attempt has succeeded with a result that cannot be stored.
func (s *Step) Unstorable() bool { return s.lastRetry() != nil && s.lastRetry().Unstorable }

// resultMoment returns when a step that has ended has got its result.
func (s *Step) resultMoment() Moment {
	e := s.End
	byTimer := s.TimerDue() != 0 && e.Decided == 0 && (e.Error == nil || e.timedOut())
	switch {
	case s.Signal != nil:
		return s.Signal.Moment()
	case byTimer:
		return s.Timer()
	case e.Decided != 0:
		return Moment{At: e.Decided}
	}
	return e.Moment()
}

// Events returns what is stored of the step, and the signal that it has taken.
func (s *Step) Events() []Event {
	all := make([]Event, 0, 2+len(s.Attempts))
	all = AppendSet(AppendSet(AppendSet(all, s.Begin), s.End), s.Cancelling)
	all = AppendSet(AppendSet(all, s.Signal), s.Returned)
	return AppendSet(all, s.Attempts...)
}

// AppendSet appends the events that are not nil.
func AppendSet[E interface {
	comparable
	Event
}](to []Event, events ...E) []Event {
	var unset E
	for _, e := range events {
		if e != unset {
			to = append(to, e)
		}
	}
	return to
}

// StepKey returns the idempotency key of a step. It is stored by outside services.
func StepKey(cluster, typ, id string, h *History, name string) string {
	text := make([]byte, 0, 256)
	for _, part := range [...]string{cluster, typ, id} {
		text = append(strconv.AppendQuote(text, part), ' ')
	}
	text = append(strconv.AppendInt(text, h.Start.At, 10), ' ')
	text = strconv.AppendQuote(text, name)
	if e := h.Resets[name]; e != nil && e.KeyChanges > 0 {
		text = strconv.AppendUint(append(text, ' '), e.KeyChanges, 10)
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:16])
}

// CallNonce identifies a call to its callee, which derives the keys of its nested calls from it. It stays the
// same if the callee gives the request up and the run sends it again, because those calls may have succeeded.
func CallNonce(cluster, typ, id string, h *History, name string) uint64 {
	// In virtual time, two runs with one ID can start in the same microsecond. Their scopes still differ.
	text := strconv.AppendUint([]byte(StepKey(cluster, typ, id, h, name)), h.Start.KeyScope, 10)
	sum := sha256.Sum256(text)
	return binary.BigEndian.Uint64(sum[:]) | 1 // 0 means that a message has none
}

// A CalleeState says whether a cancelled request can still be answered.
type CalleeState struct {
	CheckAt   int64 // when to ask again
	Missing   bool  // no member has its type
	Withdrawn bool  // and the request was taken back
}

// Unhosted returns the error of a cancelled request that no member could answer.
func Unhosted(s *Step) error {
	return fmt.Errorf("%w while no member had %s", ErrCancelled, s.Call().Type)
}
