package actorhook

import (
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/extension"
)

// A Deferred is a message whose acknowledgement was postponed by [Defer]. Call exactly one of
// its methods, from the actor or one of its Background functions.
type Deferred[M any] struct {
	actor   actor.Home
	m       M
	receipt extension.Receipt
}

// Defer keeps the current message unacknowledged after its handler returns, for packages that
// finish a message asynchronously. Call it once, and do not stash the message.
func Defer[M any](c *actor.Ctx[M]) (Deferred[M], error) {
	m, receipt, err := actors.Defer(c.Home())
	if err != nil {
		return Deferred[M]{}, err
	}
	return Deferred[M]{c.Home(), *m.(*M), receipt}, nil
}

// Handled acknowledges the message.
func (d Deferred[M]) Handled() {
	if d.receipt != nil {
		d.receipt.Handled()
	}
}

// Fail makes the message a dead letter, fails its ask with err, and acknowledges it.
func (d Deferred[M]) Fail(err error) {
	actors.DropFailed(d.actor, d.m, err)
	d.Handled()
}

// IsAsk reports whether the message has a Reply.
func (d Deferred[M]) IsAsk() bool { return !Track(d.m).IsZero() }

// Requeue gives the message to the next incarnation, ahead of the stash and the mailbox. The caller
// must end this one. A receipt that has a method Requeued() is notified.
func (d Deferred[M]) Requeue() { actors.Requeue(d.actor, d.m, d.receipt) }
