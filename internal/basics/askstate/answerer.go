package askstate

import (
	"context"
	"time"
)

// An Answerer is the asker's end of an actor.Reply. It may serve several asks in turn, so its methods take the ask's number.
type Answerer[R any] interface {
	Tracked
	Answer(c context.Context, ask uint64, v R) error
	Fail(c context.Context, ask uint64, err error) error
	// End ends the ask with v or err if it is still open; false if it is not. answered tells that the recipient has said so.
	End(ask uint64, v R, err error, answered bool) bool
	Open(ask uint64) bool
	DeadlineOf(ask uint64) (time.Time, bool)
	// Responder is who answers elsewhere; nil for an ask of this process.
	Responder() Responder[R]
}

// Responder sends the reply to one remote request. At most one of its methods
// is called, once. An error means that the reply could not be sent. An optional Deadline method,
// like a context's, returns the caller's deadline.
type Responder[R any] interface {
	// Respond sends the recipient's result.
	Respond(v R) error
	// Fail sends the error that the recipient has answered.
	Fail(err error) error
	// Reject reports that the recipient will not answer. The actor.Fate of err is the request's.
	Reject(err error)
}
