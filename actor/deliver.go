package actor

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/internal/basics/cell"
	"github.com/troupe-go/troupe/internal/basics/extension"
)

// This file has the ways into a mailbox. Each adds the message and claims the role of the runner under
// one lock, so a message cannot arrive unnoticed while the previous runner is leaving.

// Deliver puts m into the mailbox. If it returns nil, m will be handled, be passed to CellConfig.Ended,
// or become a dead letter. An error means that m was not accepted: ErrStopped once the actor is stopping,
// draining or passivating, and ErrFull at the mailbox's limit. Deliver neither blocks nor allocates, and
// ignores the context.
func (c *Cell[M]) Deliver(_ context.Context, _ string, m M) error { return c.DeliverWith(m, nil) }

// DeliverWith is [Cell.Deliver] with a receipt, which may be nil. After an error, the receipt is never called.
func (c *Cell[M]) DeliverWith(m M, r extension.Receipt) error {
	core, t := &c.core, c.messageType()
	if t.roundtrip != nil {
		var err error
		if m, err = c.roundtrip(m); err != nil {
			return err
		}
	}
	core.Mu.Lock()
	if !(cell.Intake{Core: core}).AcceptsLocked() {
		err := refuseLocked(core)
		core.Mu.Unlock()
		return err
	}
	core.Waiting++
	c.mailbox.push(&t.chunks, m, r)
	ready := core.ArrivedLocked()
	core.Mu.Unlock()
	core.Enqueue(ready)
	return nil
}

// refuseLocked returns the error for a message that the mailbox does not accept.
func refuseLocked(c *cell.Core) error {
	if (cell.Intake{Core: c}).IsClosedLocked() {
		return &refusal{to: c, err: ErrStopped}
	}
	return &refusal{to: c, limit: c.Kind.Mailbox, err: ErrFull}
}

// roundtrip returns the copy of m that Config.Roundtrip makes.
func (c *Cell[M]) roundtrip(m M) (M, error) {
	v, err := c.messageType().roundtrip(m)
	if err != nil {
		return m, fmt.Errorf("tell %s: %w", pathOf(&c.core), err)
	}
	back, ok := v.(M)
	if !ok {
		return m, fmt.Errorf("tell %s: a roundtrip made %T of %T", pathOf(&c.core), v, m)
	}
	return back, nil
}

// DeliverWait is Deliver with backpressure; see [Ref.TellWait].
func (c *Cell[M]) DeliverWait(ctx context.Context, _ string, m M) error {
	core, t := &c.core, c.messageType()
	if t.roundtrip != nil {
		var err error
		if m, err = c.roundtrip(m); err != nil {
			return err
		}
	}
	core.Mu.Lock()
	intake := cell.Intake{Core: core}
	if !intake.AcceptsLocked() {
		w := &waiter[M]{m, make(chan error, 1)}
		return awaitRoom(ctx, intake, w, w.outcome)
	}
	core.Waiting++
	c.mailbox.push(&t.chunks, m, nil)
	ready := core.ArrivedLocked()
	core.Mu.Unlock()
	core.Enqueue(ready)
	return nil
}

// awaitRoom keeps a sender in the line until it has an outcome or ctx ends. The caller holds the
// core's mutex, which awaitRoom releases.
func awaitRoom(ctx context.Context, intake cell.Intake, w cell.Waiter, outcome <-chan error) error {
	c := intake.Core
	if intake.IsClosedLocked() {
		defer c.Mu.Unlock()
		return refuseLocked(c)
	}
	place := intake.WaitLocked(w)
	c.Mu.Unlock()
	select {
	case err := <-outcome:
		return err
	case <-ctx.Done():
	}
	c.Mu.Lock()
	defer c.Mu.Unlock()
	select {
	case err := <-outcome: // Its message may be in the mailbox already, so the end of ctx no longer counts.
		return err
	default:
		intake.WithdrawLocked(place)
		return &refusal{to: c, limit: c.Kind.Mailbox, err: ErrFull, cause: ctx.Err()}
	}
}

// A waiter is a sender that waits for room, with its message. It implements cell.Waiter.
type waiter[M any] struct {
	m       M
	outcome chan error // of capacity 1; it gets its value under the core's mutex, when the waiter leaves the line
}

// AdmitLocked is called by the runner, so the cell needs no wake-up.
func (w *waiter[M]) AdmitLocked(c *cell.Core) {
	typed := c.Handle.(*Cell[M])
	typed.mailbox.push(&typed.messageType().chunks, w.m, nil)
	w.outcome <- nil
}

func (w *waiter[M]) RefuseLocked(c *cell.Core) { w.outcome <- refuseLocked(c) }

// Inject adds m to the mailbox even if it is full or draining; r may be nil. It reports false if
// the cell has ended. It is extension API, for messages that a drain depends on.
func (c *Cell[M]) Inject(m M, r extension.Receipt) bool {
	core := &c.core
	core.Mu.Lock()
	if core.Phase() >= cell.Ended {
		core.Mu.Unlock()
		return false
	}
	core.Waiting++
	c.mailbox.push(&c.messageType().chunks, m, r)
	ready := core.ArrivedLocked()
	core.Mu.Unlock()
	core.Enqueue(ready)
	return true
}

// post adds a selfMessage, even to a full or closed mailbox, because the actor could not learn of a
// refusal. endedTasks is 1 if it is the result of a task. Ending the task under the same lock keeps a
// drain from finishing before the result is handled.
func (c *Cell[M]) post(own *selfMessage[M], endedTasks int32) {
	core := &c.core
	core.Mu.Lock()
	if core.Phase() < cell.Ended {
		var none M
		c.mailbox.push(&c.messageType().chunks, none, own)
	}
	ready := core.PostedLocked(endedTasks)
	core.Mu.Unlock()
	core.Enqueue(ready)
}
