package workflow

// A Status is the stage of a run. Its values are stored.
type Status string

// The statuses. The last four are final.
const (
	Running    Status = "running"    // it executes, or waits for a slot or a permit
	Waiting    Status = "waiting"    // it is suspended until a timer, a signal or a result
	Stalled    Status = "stalled"    // it cannot go on until it is retried
	Succeeded  Status = "succeeded"  // its function returned no error
	Failed     Status = "failed"     // its function returned an error, and its compensations have run
	Cancelled  Status = "cancelled"  // as Failed, with ErrCancelled after a cancellation
	Terminated Status = "terminated" // it was ended from outside, without compensations
)

// Failing selects the unfinished runs with a step that is being retried, in [Manager.List] and
// [Manager.Find]. The Status of such a [Run] is Running or Waiting.
const Failing Status = "failing"

// markers has the order of the markers' due times, which are stored.
var markers = []Status{Running, Waiting, Stalled, Succeeded, Failed, Cancelled, Terminated, Failing}

// Statuses returns all statuses that a [Run] can have, with the final ones last.
func Statuses() []Status {
	return []Status{Running, Waiting, Stalled, Succeeded, Failed, Cancelled, Terminated}
}

// Finished reports whether the status is final.
func (s Status) Finished() bool {
	return s == Succeeded || s == Failed || s == Cancelled || s == Terminated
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

// request reports whether such a step is a message to another entity.
func (k StepKind) request() bool { return k == KindCall || k == KindChild || k == KindDetach }

// effect reports whether such a step does something outside its run.
func (k StepKind) effect() bool { return k == KindStep || k.request() }
