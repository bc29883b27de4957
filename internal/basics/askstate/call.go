package askstate

import (
	"context"
	"time"
)

// A Call is actor.AskWithin in two steps, between which its user sends the request by itself. It serves
// one ask, whose context has not ended and does not belong to an actor.
type Call interface {
	// Begin returns the two fields of the ask's actor.Reply. A zero timeout is none.
	Begin(ctx context.Context, timeout time.Duration) (to Answerer[[]byte], ask uint64)
	// OwnLimit is [Tracker.TimeLimit] for the goroutine that has called Begin, which needs no lock.
	OwnLimit() (deadline time.Time, limit time.Duration)
	// Memo has what the user of an earlier ask has left there, or nil. Only an ask with a result leaves anything.
	Memo() *any
	// Wait returns what actor.AskWithin would, and ends the use of the Call.
	Wait(ctx context.Context, ask uint64, to Recipient) ([]byte, error)
}

// A Recipient has what the error of an ask names.
type Recipient struct {
	Door    interface{ Describe(key string) string } // may have the optional methods of an actor.Door
	Key     string
	Request string
}

// String names the recipient. Its door may be nil.
func (r Recipient) String() string {
	if r.Door == nil {
		return "nobody"
	}
	return r.Door.Describe(r.Key)
}
