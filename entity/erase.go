package entity

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/operations/inventory"
	"github.com/troupe-go/troupe/store"
)

// Erase deletes a durable entity as [Ctx.Delete] does, even if its stored data is unreadable. It also cancels the
// entity's tasks, and deletes its delayed messages and dead letters.
// It runs no method of the type, and a method cannot call it. After an error, repeat it. It ignores the context's
// idempotency key, so each call erases what the entity has at that time.
//
// It first gives the entity 3 s to handle its pending durable messages. If some remain, the entity is erased all the
// same, and the error wraps deliver.ErrPending, because they may create it again or become dead letters.
// The error also wraps it if the entity was deleted before, and half of the timeout is too short to
// search all stored tasks for those that it has left.
func (c *Client[S]) Erase(ctx context.Context, id string) error { return erase(ctx, (*client)(c), id) }

// StateAt returns the state that an [EventSourced] entity had at a sequence number, without activating it. The error
// wraps persist.ErrGap if [KeepEvents] or a deletion has removed the events for that.
func StateAt[S any](ctx context.Context, c *Client[S], id string, seq int64) (state S, err error) {
	err = stateAt(ctx, (*client)(c), id, seq, &state)
	return state, err
}

// KeepDeadLetters deletes each dead letter of a durable type after d, and logs that. By default they stay until they are
// retried or discarded, or until [Client.Erase], because one may be the only record of a payment.
func KeepDeadLetters(d time.Duration) Option { return func(o *settings) { o.keepDead = &d } }

func erase(ctx context.Context, c *client, id string) error {
	r, err := repairerOf(c)
	if err == nil && InMethod(ctx) {
		err = errors.New("entity: a method cannot call Erase; use a task or a workflow's step")
	}
	if err != nil {
		return withOutcome(err, NotHandled)
	}
	if _, has := ctx.Deadline(); !has || c.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, cmp.Or(c.timeout, DefaultTimeout))
		defer cancel()
	}
	_, err = r.Erase(ctx, id, console.AnySeq)
	return err
}

func stateAt(ctx context.Context, c *client, id string, seq int64, into any) error {
	r, err := repairerOf(c)
	if err != nil {
		return err
	}
	if seq < 1 {
		return fmt.Errorf("%w: sequence numbers begin at 1", store.ErrBadArgument)
	}
	state, _, err := r.PeekAt(ctx, id, seq)
	if err == nil {
		reflect.ValueOf(into).Elem().Set(reflect.ValueOf(state).Elem())
	}
	return err
}

// A repairer sends the repairs of one type. It implements [console.Repairer].
type repairer struct {
	*engine.Journal
	client *client
	inbox  *inbox.Service // nil if the store has none
	db     store.Store
	ring   store.Ring

	component components
	purges    bool
}

func repairerOf(c *client) (*repairer, error) {
	switch {
	case c == nil:
		return nil, ErrNotJoined
	case c.repairs == nil:
		return nil, fmt.Errorf("%w: %s", ErrNotDurable, c.of.name)
	}
	return c.repairs.(*repairer), nil
}

func (r *repairer) NewState() any {
	if r.client.of.apply != nil {
		return nil
	}
	return r.client.of.state.New()
}

func (r *repairer) Replace(ctx context.Context, id string, expect int64, with *store.Record) error {
	return r.Repair(ctx, id, repairRequest{Expect: expect, With: with})
}

func (r *repairer) Repair(ctx context.Context, id string, request repairRequest) (err error) {
	const tries = 10 // a repair that arrives just as a start fails gets that start's error
	defer r.client.invalidate(id, repairMethod)
	m, to := Message{Method: repairMethod, Arg: encode(repairRequests, request)}, r.client.ref(id)
	m.stamp(ctx)
	m.Key = cmp.Or(m.Key, rand.Text()) // the entity can then repeat a commit whose outcome is unknown
	for range tries {
		_, err = actor.AskWithin(ctx, to, m, DefaultTimeout)
		if err == nil {
			return nil
		}
		err = askFailed(err, to, repairMethod)
		startMayHaveFailed := engine.IsDamage(err) || OutcomeOf(err) == NotHandled && !timedOut(err)
		if !startMayHaveFailed {
			break
		}
	}
	return err
}

// drainWithin is how long an erasure waits for the entity's pending messages.
const drainWithin = 3 * time.Second

// hasInbox reports whether a message can have the entity as its recipient.
func (r *repairer) hasInbox(id string) bool {
	return r.inbox != nil && id != "" && len(id) <= store.MaxKey
}

func (r *repairer) inventoryOf(id string) inventory.Entity {
	return inventory.Entity{DB: r.db, Ring: r.ring, ID: id, Orphans: r}
}

func (r *repairer) OrphanedTasks(ctx context.Context, id string, within time.Duration) (ids []string, more bool, _ error) {
	s := orphanSearch{of: r, id: id, deadline: time.Now().Add(within)}
	err := s.run(ctx)
	return s.found, s.incomplete, err
}

func (r *repairer) Erase(ctx context.Context, id string, expect int64) (console.Erased, error) {
	e := erasure{inbox: r.inbox, entity: r.inventoryOf(id)}
	if !r.hasInbox(id) {
		return e.Erased, r.deleteState(ctx, id, expect)
	}
	draining, stop := context.WithTimeout(ctx, drainWithin)
	defer stop()
	drained := r.inbox.AwaitEmpty(draining, r.client.of.name, id)
	if !drained {
		e.pendingUpTo = time.Now().UnixMicro()
	}
	deadline, _ := ctx.Deadline() // every erasure has one
	open, err := e.entity.AllTasks(ctx, maxErasedTasks, time.Until(deadline)/2)
	if err == nil && expect == console.AnySeq { // one that is due soon would create the entity again
		err = e.withdrawDelayed(ctx)
	}
	if err != nil {
		return e.Erased, withOutcome(err, Unknown)
	}
	if err := r.deleteState(ctx, id, expect); err != nil {
		return e.Erased, err
	}
	stopping, stop := context.WithTimeout(ctx, drainWithin)
	defer stop()
	err = errors.Join(e.stopTasks(stopping, open), e.deleteLetters(ctx))
	if err == nil && !drained {
		err = e.pendingError(ctx)
	}
	return e.Erased, withOutcome(err, Unknown)
}

// deleteState never succeeds merely because an earlier call with the same key has, since a message may have
// created the entity again.
func (r *repairer) deleteState(ctx context.Context, id string, expect int64) error {
	if expect == console.AnySeq {
		return r.Replace(WithKey(ctx, ""), id, expect, nil)
	}
	// A conditional erasure keeps its key, because its own deletion would fail the condition of a repeat.
	if err := r.Replace(ctx, id, expect, nil); err != nil {
		return err
	}
	state, seq, err := r.Peek(ctx, id)
	if state != nil {
		return fmt.Errorf("%w: it was erased, and exists again at sequence number %d", console.ErrMovedOn, seq)
	}
	return err
}
