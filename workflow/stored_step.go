package workflow

import "errors"

// keptAttempts is how many of a step's failed attempts stay stored: the first and the latest.
const keptAttempts = 5

// A step is what is stored under one name. It has at least one of begin, attempts and end.
type step struct {
	stepInfo   // of its first event
	begin      *began
	attempts   []*retrying
	cancelling *cancelling
	end        *ended
	signal     *signalled // that it has taken
	returned   *returned
	moment     moment      // of its result
	sweep      *sweepState // of a page that has stored a checkpoint
}

func (s *step) done() bool { return s != nil && s.end != nil }

func (s *step) succeeded() bool { return s.done() && s.end.Error == nil }

func (s *step) failed() bool { return s.done() && s.end.Error != nil }

// wasCancelled reports whether the step has ended with [ErrCancelled].
func (s *step) wasCancelled() bool { return s.failed() && errors.Is(s.err(), ErrCancelled) }

// stoppedByRun reports whether the step was cancelled by its own run, and has not got that error from its function,
// its callee or its child.
func (s *step) stoppedByRun() bool {
	switch {
	case !s.wasCancelled():
		return false
	case s.Kind == KindStep:
		return s.end.Attempt == 0 || errors.Is(s.err(), ErrInterrupted)
	case s.Kind.request():
		return s.begin == nil || s.cancelling != nil
	}
	return true
}

// attempted reports whether an attempt of a KindStep has ended. From then on, a stored beginning makes no difference.
func (s *step) attempted() bool { return s.Kind == KindStep && (s.end != nil || len(s.attempts) > 0) }

func (s *step) first() *header {
	switch {
	case s.begin != nil && !s.attempted():
		return &s.begin.header
	case len(s.attempts) > 0:
		return &s.attempts[0].header
	}
	return &s.end.header
}

func (s *step) last() *header {
	switch {
	case s.end != nil:
		return &s.end.header
	case len(s.attempts) > 0:
		return &s.retry().header
	}
	return &s.begin.header
}

// retry returns the latest failed attempt of a step that has not ended, or nil.
func (s *step) retry() *retrying {
	if s == nil || s.end != nil || len(s.attempts) == 0 {
		return nil
	}
	return s.attempts[len(s.attempts)-1]
}

// failures returns the number of attempts that were retried.
func (s *step) failures() int {
	if s == nil || len(s.attempts) == 0 {
		return 0
	}
	return s.attempts[len(s.attempts)-1].Attempt
}

// began returns when the step has begun.
func (s *step) began() int64 {
	var attempted int64
	if len(s.attempts) > 0 {
		attempted = s.attempts[0].Began
	} else if s.begin == nil || s.attempted() {
		attempted = s.end.Began
	}
	if attempted != 0 {
		return attempted
	}
	return s.first().At
}

// due returns the time of the timer or the next attempt of a step that has not ended, or 0.
func (s *step) due() int64 {
	if r := s.retry(); r != nil {
		return r.Due
	}
	return s.timerDue()
}

// timerDue returns when a sleep ends or a wait times out, or 0.
func (s *step) timerDue() int64 {
	if s == nil || s.begin == nil {
		return 0
	}
	return s.begin.Due
}

// timer returns the moment at which a sleep ends, or a wait times out.
func (s *step) timer() moment { return moment{s.begin.Due, timerOrder + s.begin.order} }

// call returns the request that the step has sent, or the zero call.
func (s *step) call() call {
	if s.begin == nil {
		return call{}
	}
	return s.begin.Call
}

// awaited returns the kind of signal that a wait has stored, or "".
func (s *step) awaited() string {
	if s.begin == nil {
		return ""
	}
	return s.begin.Signal
}

// failure returns the step's encoded error or, until it ends, that of its last attempt.
func (s *step) failure() []byte {
	if s.end != nil {
		return s.end.Error
	} else if r := s.retry(); r != nil {
		return r.Error
	}
	return nil
}

func (s *step) err() error { return errorOf(s.failure()) }

// result returns the value of a step that has succeeded.
func (s *step) result() []byte {
	if s.signal != nil {
		return s.signal.Value
	}
	return s.end.Result
}

// item returns the prefix that Each has given to the step's name, or "".
func (s *step) item() string { return s.Step[:min(max(s.ItemLength, 0), len(s.Step))] }

// listed reports whether the step makes its run [Failing].
func (s *step) listed() bool { return s.retry() != nil && s.retry().Listed }

// unstorable reports whether the step's last attempt has succeeded with a result that cannot be stored.
func (s *step) unstorable() bool { return s.retry() != nil && s.retry().Unstorable }

// resultMoment returns when a step that has ended has got its result.
func (s *step) resultMoment() moment {
	e := s.end
	byTimer := s.timerDue() != 0 && (e.Error == nil || e.timedOut())
	switch {
	case s.signal != nil:
		return s.signal.moment()
	case byTimer:
		return s.timer()
	case e.Decided != 0:
		return moment{at: e.Decided}
	}
	return e.moment()
}

// events returns what is stored of the step, and the signal that it has taken.
func (s *step) events() []event {
	all := make([]event, 0, 2+len(s.attempts))
	all = appendSet(appendSet(appendSet(all, s.begin), s.end), s.cancelling)
	all = appendSet(appendSet(all, s.signal), s.returned)
	return appendSet(all, s.attempts...)
}

// appendSet appends the events that are not nil.
func appendSet[E interface {
	comparable
	event
}](to []event, events ...E) []event {
	var unset E
	for _, e := range events {
		if e != unset {
			to = append(to, e)
		}
	}
	return to
}
