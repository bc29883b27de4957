package actor

import (
	"context"

	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/cell"
	"github.com/troupe-go/troupe/internal/basics/extension"
)

// internals has the operations for Troupe's other packages, which reach it through the bridge in [System].
// Package actorhook documents most of them.
type internals struct{}

type bridge = extension.Bridge[internals]

// View takes a *Cell of any message type.
func (internals) View(c any) extension.Cell { return c.(anyCell).inspector() }

// Core returns the core of the actor that is a Home.
func (internals) Core(actor Home) *cell.Core { return actor.parent }

func (internals) Track(m any) askstate.Tracker { return track(m) }

// ReceiptOf returns the receipt with which a plain actor records the stage of an ask.
func (internals) ReceiptOf(t askstate.Tracker) extension.Receipt { return askReceipt{t} }

func (internals) Fated(err error, f Fate) error { return withFate(err, f) }

// Lost counts a reply that has not reached its asker, in the system of the actor that owns c.
func (internals) Lost(c context.Context, v any, reason Reason) { lost(c, nil, v, reason) }

// Unsent wraps the reason why a reply could not be sent. A handler may return the result without failing.
func (internals) Unsent(err error) error { return &unsent{err} }

func (internals) PauseGate(shut, gate func() bool) Option {
	g := cell.NewGate(shut, gate)
	return optionFunc(func(o *options) { o.Gate = g })
}

// Defer takes the receipt from an actor's current message, and returns a pointer to that message.
func (internals) Defer(actor Home) (message any, _ extension.Receipt, _ error) {
	return actor.parent.Handle.(plainControls).deferCurrent()
}

// DropFailed makes a deferred message a dead letter, and fails its ask.
func (internals) DropFailed(actor Home, m any, err error) {
	drop(actor.parent, m, ReasonFailed, err)
}

// Requeue gives a deferred message to the actor's next incarnation.
func (internals) Requeue(actor Home, m any, r extension.Receipt) {
	actor.System().requeued.add(actor.parent, m, r)
}

// NewCall returns an idle promise for the reply to a call.
func (internals) NewCall(s *System) askstate.Call {
	return (*callPromise)(promisesOf[[]byte](s).get())
}

// Interrupt ends the work of a paused system's managed cells. Call again at intervals while the pause lasts.
func (internals) Interrupt(s *System) (again func()) {
	return s.runtime.Interrupt().LookAgain
}

// Finally is [Ctx.Cleanup] for a function that ends no work, and so is no reason for an interruption.
func (internals) Finally(actor Home, f func()) { actor.parent.Handle.(plainControls).addCleanup(f) }

// MarkOpen makes an interruption end an actor's current incarnation.
func (internals) MarkOpen(actor Home) { cell.Pause{Core: actor.parent}.MarkOpen() }
