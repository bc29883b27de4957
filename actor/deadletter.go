package actor

import (
	"maps"
	"sync"
)

// Reason says why a message became a dead letter. Packages that route messages add their own.
type Reason string

// The reasons of this package.
const (
	// ReasonStopped means that the message was still in the mailbox or the stash when its actor ended.
	ReasonStopped = Reason("stopped")
	// ReasonUnhandled means that the behavior returned ErrUnhandled.
	ReasonUnhandled = Reason("unhandled")
	// ReasonFailed means that the actor failed while it handled the message.
	ReasonFailed = Reason("failed")
	// ReasonRestarted means that a Go function returned its result after its actor had restarted.
	ReasonRestarted = Reason("restarted")
	// ReasonExpired means that an ask expired or was cancelled before its turn, and was skipped.
	ReasonExpired = Reason("ask expired while it waited")
	// ReasonLateReply means that a reply's caller had stopped waiting, or already had a reply.
	ReasonLateReply = Reason("late reply")
	// ReasonUnsentReply means that a reply could not be sent to another node.
	ReasonUnsentReply = Reason("unsent reply")
)

// DeadLetter is an accepted message that was not handled, or a reply that had no waiting caller. A
// message that Tell refuses is not a dead letter.
type DeadLetter struct {
	To      string // as its Ref is written: the path of a local actor, type and id of an entity
	Message any
	Reason  Reason
}

// deadLetters counts by reason and tells the system's owner.
type deadLetters struct {
	mu     sync.Mutex
	counts map[Reason]uint64
	notify func(DeadLetter)
}

func (d *deadLetters) add(l DeadLetter) {
	d.mu.Lock()
	if d.counts == nil {
		d.counts = make(map[Reason]uint64)
	}
	d.counts[l.Reason]++
	d.mu.Unlock()
	if d.notify != nil {
		d.notify(l)
	}
}

func (d *deadLetters) snapshot() map[Reason]uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.counts)
}
