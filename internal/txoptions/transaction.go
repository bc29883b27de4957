package txoptions

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/store"
)

const (
	// ErrAgain is returned by persist.Entity.Handle, which has left the message as it was. Call it again.
	ErrAgain = actor.Error("the transaction runs again")
	// ErrGaveWay ends a transaction without effect, so that its entity's mailbox moves on. Its sender repeats it.
	ErrGaveWay = actor.Error("entity: the transaction gave way")
	// ErrUndeclared accompanies ErrGaveWay if a participant's node lacks the method. A stored message then waits
	// only as long as a deployment may take.
	ErrUndeclared = actor.Error("its node has other code")
	// ErrAborted accompanies the ErrTemporary of a timeout or a panic, so that a stored message does not take it for an outage.
	ErrAborted = actor.Error("entity: the method was aborted")
)

// RetryAfter returns a random pause for a transaction of this age that has given way.
func RetryAfter(age time.Duration) time.Duration {
	return time.Millisecond + rand.N(min(max(age/8, 10*time.Millisecond), 500*time.Millisecond))
}

// A Transaction is one execution, as its initiator sees it.
type Transaction interface {
	// Commit stores the initiator's write with those of the participants, and releases them. Without keep, theirs
	// change nothing and only confirm what was read. After a rejection nothing is stored, and they stay locked.
	Commit(own store.Write, keep bool) (_ Outcome, rejection error)
}

// An Outcome tells an entity what has become of its write.
type Outcome struct {
	Execution string
	Verdict   Verdict
	Writer    string // of the batch, if it was committed
	Batch     int64
}

// A Verdict is the main part of an [Outcome]. Its values are sent between nodes.
type Verdict uint8

// The verdicts.
const (
	InDoubt Verdict = iota
	Committed
	Aborted
	Refused // aborted because of this entity's write, so its state in memory may be wrong
)

// Marker returns the result that says whether an execution has applied an entity's changes.
func Marker(execution string, applied bool, ttl time.Duration) store.Result {
	r := store.Result{Key: store.CommitKey(execution), Data: []byte{0}, TTL: ttl}
	if applied {
		r.Data[0] = 1
	}
	return r
}

// A Branch runs the calls of a transaction on a participant. The entity handles no message until it has ended.
type Branch interface {
	// Run takes a persist.Command and a handler for persist.Entity.Handle. Its error means that the entity has failed.
	Run(ctx context.Context, command, handler any) (Step, error)
	// End keeps or undoes all changes. If it is in doubt, it first rules out a late commit.
	End(Outcome)
}

// A Step is the result of one call in a [Branch].
type Step struct {
	Write   store.Write // of this call alone
	Changed bool        // it has had an effect, which may be outside Write
	Data    []byte
	Err     error
}

// Package persist sets these when it is initialized.
var (
	// Open starts a branch of a *persist.Entity, once its earlier commands are durable.
	Open func(entity any) (Branch, error)
	// Merge adds a later write of an entity to an earlier one.
	Merge func(earlier *store.Write, later store.Write)
	// Size returns the bytes that a write counts for.
	Size func(*store.Write) int
)
