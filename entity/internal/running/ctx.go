package running

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity/internal/callers"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// A Ctx has the operations that a method asks of its call. entity.Ctx documents them for
// applications, and the built-in types use them directly. It is one pointer, so it becomes a
// context.Context without an allocation.
type Ctx struct{ *Call }

// ID returns the entity's ID.
func (c Ctx) ID() string { return c.Actor.Name() }

// Seq returns the entity's sequence number, which includes the events that the method has emitted.
func (c Ctx) Seq() int64 {
	if c.Tx == nil {
		return c.Sequence
	}
	return c.Tx.Seq()
}

// Emit applies an event to the state, and adds it to the commit.
func (c Ctx) Emit(event any) {
	if !c.Running() {
		c.warnOfLateUse("an event")
		return
	}
	if c.Tx == nil {
		c.Fail(fmt.Errorf("entity: %s is not event-sourced", c.Site.Name))
		return
	}
	c.Tx.Emit(event)
}

// Delete has the entity deleted if the method succeeds.
func (c Ctx) Delete() {
	if !c.Running() {
		c.warnOfLateUse("a deletion")
		return
	}
	c.Deleted = true
}

// Sync is [Call.AwaitCommits], but it gives up when the context ends. Its failure counts as an
// unanswered nested call.
func (c Ctx) Sync() error {
	if c.Tx == nil {
		return nil
	}
	c.Direct.synced.Store(true)
	if err := c.RefuseIfDirect(); err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { done <- c.AwaitCommits() }() // ends with the commit, or when the entity stops
	var err error
	select {
	case err = <-done:
	case <-c.Done():
		err = c.Err()
	}
	if err != nil {
		c.unanswered.Store(true)
		err = engine.Portable(fmt.Errorf("wait for the earlier commits of %s: %w", c.Describe(), err), true)
	}
	return err
}

// AfterCommit adds an application's effect. Its context carries the node and the caller. A
// simulation skips it after a simulated crash, as a real crash would.
func (c Ctx) AfterCommit(f func(context.Context)) {
	if !c.Running() {
		c.warnOfLateUse("an AfterCommit function")
		return
	}
	c.OnCommit(func(ctx context.Context) {
		s := c.Site
		crashed := s.Simulation != nil && !s.Type.BuiltIn && s.Simulation.Crashed()
		if crashed {
			return
		}
		ctx = context.WithValue(ctx, work.ComponentsKey{}, c.Site.Components)
		f(context.WithValue(ctx, extension.CallerKey{}, &c.Message.Caller))
	})
}

// CancelReminder deletes a reminder in the commit.
func (c Ctx) CancelReminder(name string) {
	c.AddToCommit(func(tx *engine.Tx) error {
		tx.CancelReminder(name)
		return nil
	})
}

// Remind sets a reminder in the commit. With ensure, one that has the same schedule keeps its due
// time.
func (c Ctx) Remind(b *spec.Bound, name string, when deliver.Schedule, ensure bool) {
	if b.Err != nil {
		c.Fail(b.Err)
		return
	}
	t := b.Method.Type
	b.Message.Caller = c.Message.Caller
	c.AddToCommit(func(tx *engine.Tx) error {
		if ensure {
			return t.Delivery().EnsureReminder(tx, name, when, t.Compact(b.Message))
		}
		return t.Delivery().Remind(tx, name, when, t.Compact(b.Message))
	})
}

// Send adds a stored message to the commit, on behalf of the method's caller.
func (c Ctx) Send(call work.EncodedCall, id string) {
	m := c.MessageOf(call)
	c.AddToCommit(func(tx *engine.Tx) error { return message.DeliveryTo(call.Type).Post(tx, id, m) })
}

// MessageOf returns the message of an encoded call, with the method's caller.
func (c Ctx) MessageOf(call work.EncodedCall) message.Message {
	return message.Message{Method: call.Method, Arg: call.Arg, Caller: c.Message.Caller, Nonce: call.Nonce}
}

// Deadline implements context.Context.
func (c Ctx) Deadline() (time.Time, bool) { return c.EndsAt, true }

// Done implements context.Context. A method that asks for it is probably about to do I/O.
func (c Ctx) Done() <-chan struct{} {
	c.ReachOutside()
	return c.lazyContext().Done()
}

// Err implements context.Context.
func (c Ctx) Err() error {
	c.ReachOutside()
	return c.lazyContext().Err()
}

// Value implements context.Context. It has the values of interceptors, but not those of the
// sender's context. It hides any idempotency key, because each nested call needs its own.
func (c Ctx) Value(key any) any {
	switch key.(type) {
	case callKey:
		return c.Call
	case work.ComponentsKey:
		return c.Site.Components
	case extension.CallerKey:
		return &c.Message.Caller
	case extension.BeganKey:
		if c.Running() {
			return c.Message.Sent
		}
	case engine.TxKey:
		if c.Tx == nil {
			return nil
		}
		return c.Tx
	case extension.IdempotencyKey, callers.KeyOwnerKey:
		return nil
	}
	return c.lazyContext().Value(key)
}
