package entity

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/operations/inventory"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// Erase deletes a durable entity as [Ctx.Delete] does, even if its stored data is unreadable. It also cancels the
// entity's tasks, and deletes its delayed messages and dead letters.
// It runs no method of the type, and a method cannot call it. A task that erases its own entity is not cancelled.
//
// After an error, repeat it. With [WithKey], a repeat only completes the erasure, and keeps what the entity has
// stored since. Without a key, or if messages were still pending, it erases what the entity has at that time.
//
// It first gives the entity 3 s to handle its pending durable messages. If some remain, the entity is erased all the
// same, and the error wraps deliver.ErrPending, because they may create it again or become dead letters.
// The error also wraps it if the entity was deleted before, and half of the timeout is too short to
// search all stored tasks for those that it has left.
func (c *Client[S]) Erase(ctx context.Context, id string) error { return erase(ctx, (*client)(c), id) }

// StateAt returns the state that an [EventSourced] entity had at a sequence number, without activating it. The error
// wraps persist.ErrGap if [KeepEvents] or a deletion has removed the events for that.
func StateAt[S any](ctx context.Context, of Target[S], id string, seq int64) (state S, err error) {
	err = stateAt(ctx, clientOf(ctx, of), id, seq, &state)
	return state, err
}

// KeepDeadLetters deletes each dead letter of a durable type after d, and logs that. By default they stay until they are
// retried or discarded, or until [Client.Erase], because one may be the only record of a payment.
func KeepDeadLetters(d time.Duration) Option { return func(o *settings) { o.keepDead = &d } }

func erase(ctx context.Context, c *client, id string) error {
	r, err := repairerOf(c)
	if err == nil && inMethod(ctx) {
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
	ring   driver.TypeID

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

func (r *repairer) Replace(ctx context.Context, id string, expect int64, with *driver.Record) error {
	return r.Repair(ctx, id, repairRequest{Expect: expect, With: with})
}

func (r *repairer) Repair(ctx context.Context, id string, request repairRequest) error {
	_, err := r.send(ctx, id, request)
	return err
}

func (r *repairer) send(ctx context.Context, id string, request repairRequest) (reply []byte, err error) {
	const tries = 10 // a repair that arrives just as a start fails gets that start's error
	defer r.client.invalidate(id, repairMethod)
	m, to := Message{Method: repairMethod, Arg: encode(repairRequests, request)}, r.client.ref(id)
	m.stamp(ctx)
	m.Key = cmp.Or(m.Key, rand.Text()) // the entity can then repeat a commit whose outcome is unknown
	for range tries {
		reply, err = actor.AskWithin(ctx, to, m, DefaultTimeout)
		if err == nil {
			return reply, nil
		}
		err = askFailed(err, to, repairMethod)
		startMayHaveFailed := engine.IsDamage(err) || OutcomeOf(err) == NotHandled && !timedOut(err)
		if !startMayHaveFailed {
			break
		}
	}
	return nil, err
}

// drainWithin is how long an erasure waits for the entity's pending messages.
const drainWithin = 3 * time.Second

// hasInbox reports whether a message can have the entity as its recipient.
func (r *repairer) hasInbox(id string) bool {
	return id != "" && len(id) <= driver.MaxKey
}

func (r *repairer) inventoryOf(id string) inventory.Entity {
	return inventory.Entity{DB: r.db, Ring: r.ring, ID: id, Orphans: r}
}

func (r *repairer) OrphanedTasks(ctx context.Context, id string, within time.Duration) (ids []string, more bool, _ error) {
	s := orphanSearch{of: r, id: id, deadline: time.Now().Add(within)}
	err := s.run(ctx)
	return s.found, s.incomplete, err
}

// An erasure with an idempotency key stores a result for each of these stages. The names are stored.
const (
	stageDeleted  = "troupe.deleted:"
	stageComplete = "troupe.erased:"
)

// atStage returns a context with the key of a stage, unless it has no key.
func atStage(ctx context.Context, stage string) context.Context {
	if key, _ := ctx.Value(idempotencyKey{}).(string); key != "" {
		return WithKey(ctx, stage+key)
	}
	return ctx
}

// hasReached reports whether an earlier erasure with the context's key has reached a stage.
func (r *repairer) hasReached(ctx context.Context, id, stage string) (bool, error) {
	var m Message
	m.stamp(atStage(ctx, stage))
	if m.Key == "" {
		return false, nil
	}
	found, err := r.db.Results(ctx, r.ring, []driver.ResultQuery{engine.ResultOf(id, m.Key)})
	return err == nil && found[0].Key != "", withOutcome(err, Unknown)
}

// hasReturnedSinceOldErasure reports whether release 0.6.0 has erased the entity with the context's key, and the entity
// exists again. That release stored an empty reply under the plain key, which a method's call may also have.
func (r *repairer) hasReturnedSinceOldErasure(ctx context.Context, id string) (bool, error) {
	var m Message
	m.stamp(ctx)
	if m.Key == "" {
		return false, nil
	}
	db := r.db
	found, err := db.Results(ctx, r.ring, []driver.ResultQuery{engine.ResultOf(id, m.Key)})
	if err != nil || !(engine.Command{Key: m.Key, Name: repairMethod}).SucceededWithoutReply(found[0]) {
		return false, withOutcome(err, Unknown)
	}
	h, err := db.Load(ctx, r.ring, []driver.Query{{Entity: store.EntityKey(id), Limit: 1, Snapshot: true}})
	return err == nil && h[0].Head > h[0].Snapshot.Origin, withOutcome(err, Unknown)
}

// MarkErased sends a request that no entity accepts, so its owner stores the key and changes nothing.
func (r *repairer) MarkErased(ctx context.Context, id string) error {
	if key, _ := ctx.Value(idempotencyKey{}).(string); key == "" {
		return nil
	}
	err := r.Replace(atStage(ctx, stageComplete), id, console.NoSeq, nil)
	if errors.Is(err, console.ErrMovedOn) {
		return nil
	}
	return withOutcome(err, Unknown)
}

func (r *repairer) Erase(ctx context.Context, id string, expect int64) (console.Erased, error) {
	complete, err := r.hasReached(ctx, id, stageComplete)
	if !complete && err == nil {
		complete, err = r.hasReturnedSinceOldErasure(ctx, id)
	}
	if complete && expect != console.AnySeq {
		err = r.checkGone(ctx, id)
	}
	if complete || err != nil {
		return console.Erased{Repeat: true}, err
	}
	e := erasure{inbox: r.inbox, entity: r.inventoryOf(id), task: work.AttemptOf(ctx).Key, sentBy: math.MaxInt64}
	e.Repeat, err = r.hasReached(ctx, id, stageDeleted)
	if err == nil {
		err = r.eraseAll(ctx, &e, expect)
	}
	if err == nil {
		err = r.MarkErased(ctx, id)
	}
	return e.Erased, err
}

func (r *repairer) eraseAll(ctx context.Context, e *erasure, expect int64) error {
	if !r.hasInbox(e.entity.ID) {
		return r.deleteState(ctx, e, expect)
	}
	draining, stop := context.WithTimeout(ctx, drainWithin)
	defer stop()
	drained := e.Repeat || r.inbox.AwaitEmpty(draining, r.client.of.name, e.entity.ID)
	if !drained {
		e.pendingUpTo = time.Now().UnixMicro()
	}
	deadline, _ := ctx.Deadline() // every erasure has one
	open, err := e.entity.AllTasks(ctx, maxErasedTasks, time.Until(deadline)/2)
	if e.Repeat { // a task with a stored reminder was started after the deletion
		open.Items = slices.DeleteFunc(open.Items, func(m driver.Message) bool { return m.Due != 0 })
	} else if err == nil && expect == console.AnySeq { // a message that is due soon would create the entity again
		err = e.withdrawDelayed(ctx)
	}
	if err != nil {
		return withOutcome(err, Unknown)
	}
	if err := r.deleteState(ctx, e, expect); err != nil {
		return err
	}
	stopping, stop := context.WithTimeout(ctx, drainWithin)
	defer stop()
	err = errors.Join(e.stopTasks(stopping, open), e.deleteLetters(ctx))
	if err == nil && !drained {
		err = e.pendingError(ctx)
	}
	return withOutcome(err, Unknown)
}

// deleteState has the owner delete the entity. In a repeat, it only learns the time of the first deletion.
func (r *repairer) deleteState(ctx context.Context, e *erasure, expect int64) error {
	conditional := expect != console.AnySeq
	switch {
	case conditional: // it always has its key, because its own deletion would fail the condition of a repeat
	case e.pendingUpTo != 0: // those messages may create the entity again, so a repeat must delete it again
		ctx = WithKey(ctx, "")
	default:
		ctx = atStage(ctx, stageDeleted)
	}
	reply, err := r.send(ctx, e.entity.ID, repairRequest{Expect: expect, Task: e.task})
	if err != nil {
		return err
	}
	deletedAt, unknown := strconv.ParseInt(string(reply), 10, 64) // a reply that release 0.7.0 has stored has no time
	if conditional || e.Repeat && unknown != nil {
		return r.checkGone(ctx, e.entity.ID)
	}
	if e.Repeat {
		e.sentBy = deletedAt
	}
	return nil
}

func (r *repairer) checkGone(ctx context.Context, id string) error {
	state, seq, err := r.Peek(ctx, id)
	if state != nil {
		return fmt.Errorf("%w: it was erased, and exists again at sequence number %d", console.ErrMovedOn, seq)
	}
	return err
}
