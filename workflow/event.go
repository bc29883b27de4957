package workflow

import (
	"bytes"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// An event is something that has happened to a run: a pointer to one of the types in this file. Times are Unix
// microseconds, and errors are in the form of wire.AppendError. codec.go has the stored form.
type event interface {
	head() *header
	// encode returns the stored form without the time.
	encode() storedEvent
}

// A header is what every event has.
type header struct {
	At int64

	// A history sets these.
	index int // in the log, which a compaction changes
	order int // among all events that this copy of the history has had
	size  int // at least the length of the stored form
}

func (h *header) head() *header { return h }

func (h *header) moment() moment { return moment{h.At, h.order} }

func byOrder[E event](a, b E) int { return a.head().order - b.head().order }

func now() int64 { return time.Now().UnixMicro() }

// The events of the run itself.
type (
	// started begins a log. Its time identifies the run's turn in the keys of steps.
	started struct {
		header
		payload    // the input
		Version    int
		Deadline   int64
		KeyScope   uint64 // of the idempotency keys of commands
		Generation int64  // of the log; it changes when that is rewritten
		HadParent  bool
		Caller     []byte // see entity.Caller
		Metadata   string // of the interceptors
		Repeats    bool   // a parent has had it begin again after it had continued

		// These are set once the run has continued.
		Turn        int
		FirstStart  int64
		Digest      []byte   // of the first input
		First       *payload // that input, under StartOnSignal
		TookSignals bool     // in an earlier turn
	}

	// continued begins the next turn, which keeps the run's signals and parents.
	continued struct{ started }

	signalled struct {
		header
		Name    string
		Value   []byte
		Codec   string // that has encrypted Value, or ""
		Receipt uint64 // not 0 if it has arrived while a timer was due
		// Inherited is how many of its kind the run has had at its start under StartOnSignal, if it is among them.
		Inherited int
	}

	cancelled struct {
		header
		Error    []byte // nil unless the deadline has passed
		ByParent bool   // its last parent has cancelled it before it failed
	}

	// failing means that the function has returned an error.
	failing struct {
		header
		Error      []byte
		Causes     []stepDigest
		Dependents []stepDigest // the steps that the function has reached after a cause
		Certainty  certainty
	}

	stalled struct {
		header
		Error    []byte
		Complete bool // the execution has stored every step that it began
	}

	// retried drops the failed steps of compensations. Only release 0.3.0 stores it.
	retried struct{ header }

	finished struct {
		header
		Status        Status
		Result, Error []byte
	}

	progressed struct {
		header
		Value []byte
	}

	// unknown is an event of a later release.
	unknown struct {
		header
		stored storedEvent
	}
)

// The events of a run's parents.
type (
	attached struct {
		header
		parent
	}

	// queued means that a parent waits until the run has finished, to have it started again.
	queued struct {
		header
		childStart
	}

	detached struct {
		header
		parent
	}

	// kept means that the run was also started by other means, so no parent may stop it.
	kept struct{ header }
)

// A payload is an encoded input.
type payload struct {
	Input, Empties []byte // see structure.Restore
}

// A parent waits for a run's result. It is a step of another run, or a request of an entity.
type parent struct {
	Type, ID string
	Step     string // the step's name, or the request's ID
	Started  int64  // identifies the turn of a run
	Repeats  int    // how often that step was dropped

	Caller []byte

	// These are set for an entity.
	Task   entity.TaskID
	Method string // that takes the result
}

func (p *parent) is(other *parent) bool {
	return p.Type == other.Type && p.ID == other.ID && p.Step == other.Step && p.Started == other.Started
}

// The events of a run's executions.
type (
	woken struct{ header }

	claimed struct {
		header
		Claim      work.Claim
		WriteAhead bool // as if that event followed; release 0.4.0 never sets it
	}

	// writeAhead means that each step which may have begun is stored, and that the execution keeps it so.
	writeAhead struct{ header }

	// released ends an execution that was interrupted.
	released struct {
		header
		Complete bool // it has stored every step that it began
	}

	// parked ends an execution that only waits for permits.
	parked struct {
		header
		Limit, Step string // the first that waits
		Since       int64
		Unsure      bool // an earlier execution may have begun a step that waits
	}

	suspended struct{ header }
)

// A stepInfo is what an execution's events say of their step.
type stepInfo struct {
	Step          string
	Kind          StepKind
	Compensating  bool // it is part of a compensation
	Interruptible bool
	ItemLength    int // of the prefix that Each has given to Step
}

// The events of a run's steps.
type (
	// began is stored for KindStep only after writeAhead, so that such a step normally costs one commit.
	began struct {
		header
		stepInfo
		Due    int64  // of a sleep, or of a wait's timeout
		Signal string // of a wait
		Call   call   // of a request
	}

	// retrying is a failed attempt that another follows.
	retrying struct {
		header
		stepInfo
		Began      int64 // of the first attempt
		Attempt    int
		Due        int64 // of the next
		Error      []byte
		Listed     bool // it makes the run Failing
		Unstorable bool // the attempt has succeeded, with a result that cannot be stored
	}

	// cancelling means that a child was told to stop.
	cancelling struct {
		header
		stepInfo
	}

	// ended has only the step's name in its stepInfo if the run's entity has stored it for a callee or a child.
	ended struct {
		header
		stepInfo
		Began         int64 // of KindStep and KindNow
		Result, Error []byte
		Permanent     bool  // the error is
		Decided       int64 // when a race was won, or the step's branch has lost one

		Reused      bool          // of KindChild and KindDetach: it has neither started nor awaited its run
		Attempt     int           // of KindStep
		Winner      int           // of KindRace and KindSelect
		Signal      string        // of KindSignal
		SignalIndex int           // of KindSignal, in the log
		Task        entity.TaskID // of KindCall, if an execution has assumed the answer
	}

	// returned means that a wait gives its signal back, because nothing has read it.
	returned struct {
		header
		Step string
	}

	registered struct {
		header
		Compensation string
		Always       bool // it also runs after a success
	}

	// reset means that a step was dropped, to be repeated.
	reset struct {
		header
		Step       string
		KeyChanges uint64
		Repeats    int  // how often a child or a Detach was
		Detached   bool // it is a Detach
		Whole      bool // it is a child that must do all its work again
		Strict     bool // and release 0.4.0 would not see to that, or not wait for its compensations
	}

	// swept changes the state of a sweep.
	swept struct {
		header
		Sweep  string
		Change []byte // a sweepChange
	}

	// streamed means that an attempt has begun to write to a stream.
	streamed struct {
		header
		Stream, Step  string
		Turn, Attempt int
		Claim         uint64 // the token of the execution
		Writer        int64  // the token of the stream's writer
	}
)

// A call is a step's request to another entity.
type call struct {
	Type, ID, Method string
	Arg              []byte        // only until it is sent
	Task             entity.TaskID // only once it is sent
	Repeats          int           // as in the parent that a child gets
}

func (e *ended) timedOut() bool { return bytes.Equal(e.Error, timedOut) }

// firstInput returns the input of the run's first turn, or nil if that was not kept.
func (e *started) firstInput() *payload {
	if e.Turn == 0 {
		return &e.payload
	}
	return e.First
}

// firstStart returns when the run's first turn has started.
func (e *started) firstStart() int64 {
	if e.FirstStart != 0 {
		return e.FirstStart
	}
	return e.At
}
