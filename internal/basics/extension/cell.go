package extension

import (
	"errors"
	"time"
)

// ErrUnwanted is what an actor's Start returns after [Cell.Withdraw]. It does not count as a failure.
var ErrUnwanted = errors.New("the entity was not loaded, because no caller waits for it any more")

// A Cell is an actor's mailbox, as admission control sees it. Only the actor may call its methods, apart from Mailbox, PassivateIf, Borrow and Evict.
type Cell interface {
	// Waited returns how long ago the current message has arrived. ok is false unless that message is an ask with a deadline.
	Waited() (_ time.Duration, ok bool)
	// WaitedForTurn is a cheaper Waited for a handler that has only just got the message.
	WaitedForTurn() (_ time.Duration, ok bool)
	// Current returns the message that the actor is handling.
	Current() Message
	// Queued yields the messages that the actor will handle, in order. The mailbox is locked meanwhile.
	Queued(yield func(Message) bool)
	// Mailbox is Queued without the batch of up to 64 messages that the actor has taken out of its mailbox.
	Mailbox(yield func(Message) bool)
	// Peek returns the Value and the Receipt of the first queued message that accepts allows, or of the very first if that
	// is nil. Unlike Queued, it includes abandoned asks.
	Peek(accepts func(message any) bool) (_ Message, found bool)
	// Withdraw passivates a starting actor, and drops the abandoned asks at the front of its mailbox.
	Withdraw()
	// PassivateIf passivates the actor if it is idle, has no timer, and allow returns true. The actor cannot run during allow.
	PassivateIf(allow func() bool) bool
	// Borrow gives a message to the behavior of a managed actor, on the caller's goroutine, if the actor is idle and
	// not paused. The behavior must not block. If it returns nil, the caller acts as the actor until it calls GiveBack.
	Borrow(probe any)
	// GiveBack ends that, from any goroutine. An error fails the actor.
	GiveBack(failure error)
	// Evict closes a managed actor that has been stopped, and takes the messages that it has not begun,
	// oldest first, without waiting for its handler. Only their Value and Receipt are set. isEnding
	// reports that the actor is about to return them itself.
	Evict() (left []Message, isEnding bool)
	// AwaitResume blocks while the actor is paused, and reports false if it has been stopped. Call it
	// between a wait and the application's code, because another node may have taken over meanwhile.
	AwaitResume() (running bool)
	// Region returns nil unless the actor is a sharded entity.
	Region() Region
}

// A Message is one in a [Cell].
type Message struct {
	Value, Receipt any
	// Ask is nil unless a caller expects a reply. The remaining fields are then zero too.
	Ask Ask
	// Deadline is the caller's, or zero. Limit is the time that was left of it when the ask arrived on this node.
	Deadline time.Time
	Limit    time.Duration
	// Begun means that a handler has had this ask before, and has stashed, forwarded or requeued it.
	Begun bool
	// Nested means that the caller is an entity or a singleton.
	Nested bool
}

// An Ask is the caller's end of a [Message]. It is safe for concurrent use.
type Ask interface {
	// Abandoned reports whether the caller has cancelled the ask, or its deadline has passed.
	Abandoned() bool
	// Cancelled is Abandoned for an ask that has been answered. A deadline that has passed since does not count.
	Cancelled() bool
	// Refuse fails the ask as not handled. A mailbox that still holds the ask skips it.
	Refuse(error)
}

// A Region has the entities of one sharded type on this node.
type Region interface {
	// AwaitActivation returns once the message that has started an entity is in its mailbox.
	AwaitActivation(id string)
	// IsRedelivery reports whether an earlier owner may have handled the message with this receipt.
	IsRedelivery(receipt any) bool
	// DeclareRequeues states that the type's entities can return a message that they have begun.
	DeclareRequeues()
	// MayPassivate reports whether the type's settings let an entity stop early, without a last message.
	MayPassivate(id string) bool
	// CallWasLate records a call that has waited for an entity for over half of its time, or has lost its caller after a
	// wait. ran is the time from its begin to its reply.
	CallWasLate(id string, ran time.Duration)
	// Active returns the number of entities in memory.
	Active() int64
	// LeastRecentlyUsed yields the entities that may be passivated, in that order.
	LeastRecentlyUsed(yield func(id string, cell Cell) bool)
}

// Overloaded is the text of the error with which admission control refuses an ask.
const Overloaded = "entity: overloaded"

// MoveMessage is the MessageName of what an entity tells itself, while it stops, for its next incarnation. Package shard
// delivers it before all of that entity's other messages, and at most once.
const MoveMessage = "troupe.move:"

// LockMessage is the MessageName of what has an entity serve the transactions that wait for it. Package shard also
// delivers it during a handoff that may depend on one of them.
const LockMessage = "troupe.lock:"
