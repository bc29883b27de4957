package workflow

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/entity"
)

// An eventKind is stored. Release 0.3.0 ignores the kinds that it does not know.
type eventKind string

const (
	// Of the run.
	started    eventKind = "started"
	continued  eventKind = "continued" // it starts again, and keeps its signals and parents
	signalled  eventKind = "signalled"
	cancelled  eventKind = "cancelled" // Error is set if that was by its deadline
	failing    eventKind = "failing"   // the function has returned an error
	stalled    eventKind = "stalled"
	retried    eventKind = "retried" // only stored by 0.3.0; it drops the failed steps of compensations
	finished   eventKind = "finished"
	progressed eventKind = "progressed"

	// Of its parents.
	attached eventKind = "attached" // a parent waits for it
	detached eventKind = "detached" // and no longer does
	kept     eventKind = "kept"     // it was also started by other means, so no parent may stop it

	// Of its executions.
	woken     eventKind = "woken"
	claimed   eventKind = "claimed"
	released  eventKind = "released" // the execution was interrupted
	suspended eventKind = "suspended"

	// Of its steps.
	began      eventKind = "began" // not stored for KindStep, so that it costs one commit
	retrying   eventKind = "retrying"
	cancelling eventKind = "cancelling" // a child
	ended      eventKind = "ended"
	returned   eventKind = "returned"   // a wait gives its signal back, because nothing has read it
	registered eventKind = "registered" // a compensation; with Undo, it also runs after a success
	reset      eventKind = "reset"      // the step was dropped, to be repeated
	streamed   eventKind = "streamed"   // an attempt has begun to write to the stream with that Name
)

// An event is stored. Times are Unix microseconds.
//
// Release 0.3.0 warns of fields that it does not know, so some have a meaning for each kind:
//
//	started, continued  Began is the first start, Due the deadline, Token the scope of idempotency keys,
//	                    and Node the log's generation. Undo means that it has had a parent.
//	signalled           Token identifies one that arrived while a timer was due. Type names the codec
//	                    that has encrypted its Data, if any.
//	retrying            Clean means that the run is listed as Failing for it. Status is Stalled if the
//	                    attempt succeeded with a result that cannot be stored.
//	ended               Clean means that the error is permanent. Due is when a race was won, or lost.
//	stalled, released   Clean means that the execution has stored every step that it began.
//	released            With a Name, the run is parked: its Step waits for that limit since Began. Undo
//	                    means that an earlier execution may have begun a step that waits.
//	reset               Token counts the changes of the step's idempotency key. Clean means that it had
//	                    succeeded.
//	streamed            Token is that of the execution's claim, and Node that of the stream's writer.
//	attached            With a Task, the parent is an entity, and Name is its method for the result.
//	a step's first      Node is the length of the name's prefix from Each. Token is 1 if it is interruptible.
type event struct {
	Kind     eventKind     `cbor:"1,keyasint" json:"kind"`
	At       int64         `cbor:"2,keyasint" json:"at"`
	Step     string        `cbor:"3,keyasint,omitempty" json:"step,omitempty"`
	StepKind StepKind      `cbor:"4,keyasint,omitempty" json:"stepKind,omitempty"`
	Data     []byte        `cbor:"5,keyasint,omitempty" json:"data,omitempty"`
	Error    []byte        `cbor:"6,keyasint,omitempty" json:"error,omitempty"`
	Began    int64         `cbor:"7,keyasint,omitempty" json:"began,omitempty"` // of the step, or of a parent's run
	Due      int64         `cbor:"8,keyasint,omitempty" json:"due,omitempty"`
	Number   int           `cbor:"9,keyasint,omitempty" json:"number,omitempty"` // a version, an attempt, a winner, or a signal's index in the log
	Name     string        `cbor:"10,keyasint,omitempty" json:"name,omitempty"`  // of a signal or a method
	Type     string        `cbor:"11,keyasint,omitempty" json:"type,omitempty"`  // of a callee, a child or a parent
	Entity   []byte        `cbor:"12,keyasint,omitempty" json:"entity,omitempty"`
	Task     entity.TaskID `cbor:"13,keyasint,omitempty" json:"task,omitempty"`
	Undo     bool          `cbor:"14,keyasint,omitempty" json:"undo,omitempty"` // the step is part of a compensation
	Status   Status        `cbor:"15,keyasint,omitempty" json:"status,omitempty"`
	Metadata string        `cbor:"16,keyasint,omitempty" json:"-"` // of the interceptors
	Token    uint64        `cbor:"17,keyasint,omitempty" json:"-"` // of a claim
	Node     int64         `cbor:"18,keyasint,omitempty" json:"-"`
	Clean    bool          `cbor:"19,keyasint,omitempty" json:"-"`
	Turn     int           `cbor:"20,keyasint,omitempty" json:"turn,omitempty"`   // how often the run has continued
	Digest   []byte        `cbor:"21,keyasint,omitempty" json:"digest,omitempty"` // of the first input, once it has
	Caller   []byte        `cbor:"22,keyasint,omitempty" json:"caller,omitempty"` // of the start; see entity.Caller
	Empties  []byte        `cbor:"23,keyasint,omitempty" json:"-"`                // of the start's Data; see structure.Restore

	// Beside has the empties of a signal on its way. They are not encoded, so that a retry matches on every release.
	Beside []byte `cbor:"-" json:"-" empties:"Data"`
}

// An extendedEvent is stored under a name that release 0.3.0 lacks, so that it refuses to load the run.
type extendedEvent event

// extended reports whether release 0.3.0 would execute a run with this event wrongly.
func (e *event) extended() bool {
	switch e.Kind {
	case started:
		return e.Turn > 0 || e.Due != 0
	case continued, returned, streamed:
		return true
	case attached:
		return e.Task != ""
	case signalled:
		return e.Type != ""
	case registered:
		return e.Undo
	case reset:
		return e.Token != 0 || e.Clean
	default:
		return e.Status == Terminated || e.StepKind == KindSelect || e.StepKind == KindDetach
	}
}

func anyExtended(events []event) bool {
	return slices.ContainsFunc(events, func(e event) bool { return e.extended() })
}

// size is at least the length of the encoded event.
func (e *event) size() int {
	return 200 + len(e.Step) + len(e.Data) + len(e.Error) + len(e.Name) + len(e.Type) + len(e.Entity) + len(e.Metadata) + len(e.Caller) + len(e.Empties)
}

// pageBytes keeps a page of events within the limit of a reply. A page has at least one.
const pageBytes = entity.MaxTaskData

func page(events []event) []event {
	bytes := 0
	for i := range events {
		bytes += events[i].size()
		if i > 0 && bytes > pageBytes {
			return events[:i]
		}
	}
	return events
}

func now() int64 { return time.Now().UnixMicro() }
