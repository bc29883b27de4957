package erasure

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/troupe-go/troupe/entity/internal/callerr"
	"github.com/troupe-go/troupe/entity/internal/callers"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/query"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/send"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// Erase is entity.Client.Erase. A method must not call it, because the erasure may need that
// method's own entity. c may be nil.
func Erase(ctx context.Context, c *send.Client, id string) error {
	r, err := query.RepairerOf(c)
	if err == nil && running.InMethod(ctx) {
		err = errors.New("entity: a method cannot call Erase; use a task or a workflow's step")
	}
	if err != nil {
		return callerr.WithOutcome(err, callerr.NotHandled)
	}
	if _, hasDeadline := ctx.Deadline(); !hasDeadline || c.TimeoutOf(ctx) > 0 { // a negative timeout yields to a deadline
		var cancel context.CancelFunc
		ctx, cancel = c.Limit(ctx)
		defer cancel()
	}
	_, err = r.Erase(ctx, id, console.AnySeq)
	return err
}

// drainWithin is how long an erasure waits for the entity's pending messages, and then for its
// tasks.
const drainWithin = 3 * time.Second

// An erasure with an idempotency key stores a result for each of these stages. The names are
// stored.
const (
	stageDeleted  = "troupe.deleted:"
	stageComplete = "troupe.erased:"
)

// atStage returns a context with the key of a stage, unless it has no key.
func atStage(ctx context.Context, stage string) context.Context {
	if key := callers.KeyOf(ctx); key != "" {
		return callers.WithKey(ctx, stage+key)
	}
	return ctx
}

// hasReached reports whether an earlier erasure with the context's key has reached a stage.
func (r *Repairer) hasReached(ctx context.Context, id, stage string) (bool, error) {
	var m message.Message
	send.Stamp(atStage(ctx, stage), &m)
	if m.Key == "" {
		return false, nil
	}
	found, err := r.db.Results(ctx, r.ring, []driver.ResultQuery{engine.ResultOf(id, m.Key)})
	return err == nil && found[0].Key != "", callerr.WithOutcome(err, callerr.Unknown)
}

// hasReturnedSinceOldErasure reports whether release 0.6.0 has erased the entity with the context's
// key, and the entity exists again. That release stored an empty reply under the plain key, which a
// method's call may also have.
func (r *Repairer) hasReturnedSinceOldErasure(ctx context.Context, id string) (bool, error) {
	var m message.Message
	send.Stamp(ctx, &m)
	if m.Key == "" {
		return false, nil
	}
	db := r.db
	found, err := db.Results(ctx, r.ring, []driver.ResultQuery{engine.ResultOf(id, m.Key)})
	if err != nil || !(engine.Command{Key: m.Key, Name: message.RepairMethod}).SucceededWithoutReply(found[0]) {
		return false, callerr.WithOutcome(err, callerr.Unknown)
	}
	h, err := db.Load(ctx, r.ring, []driver.Query{{Entity: store.EntityKey(id), Limit: 1, Snapshot: true}})
	return err == nil && h[0].Head > h[0].Snapshot.Origin, callerr.WithOutcome(err, callerr.Unknown)
}

// MarkErased records that the erasure with the context's key is complete. It sends a request that
// no entity accepts, so the owner stores the key and changes nothing.
func (r *Repairer) MarkErased(ctx context.Context, id string) error {
	if key := callers.KeyOf(ctx); key == "" {
		return nil
	}
	err := r.Replace(atStage(ctx, stageComplete), id, console.NoSeq, nil)
	if errors.Is(err, console.ErrMovedOn) {
		return nil
	}
	return callerr.WithOutcome(err, callerr.Unknown)
}

// Erase erases an entity that has the expected sequence number, which may be console.AnySeq. ctx
// must have a deadline.
func (r *Repairer) Erase(ctx context.Context, id string, expect int64) (console.Erased, error) {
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

// eraseAll takes the steps that the package's comment lists.
func (r *Repairer) eraseAll(ctx context.Context, e *erasure, expect int64) error {
	if !hasInbox(e.entity.ID) {
		return r.deleteState(ctx, e, expect)
	}
	draining, stop := context.WithTimeout(ctx, drainWithin)
	defer stop()
	drained := e.Repeat || r.inbox.AwaitEmpty(draining, r.client.Type.Name, e.entity.ID)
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
		return callerr.WithOutcome(err, callerr.Unknown)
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
	return callerr.WithOutcome(err, callerr.Unknown)
}

// deleteState has the owner delete the entity. In a repeat, it only learns the time of the first
// deletion.
func (r *Repairer) deleteState(ctx context.Context, e *erasure, expect int64) error {
	conditional := expect != console.AnySeq
	switch {
	case conditional: // it always has its key, because its own deletion would fail the condition of a repeat
	case e.pendingUpTo != 0: // those messages may create the entity again, so a repeat must delete it again
		ctx = callers.WithKey(ctx, "")
	default:
		ctx = atStage(ctx, stageDeleted)
	}
	reply, err := r.send(ctx, e.entity.ID, console.Repair{Expect: expect, Task: e.task})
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

// checkGone fails if the entity has a stored state.
func (r *Repairer) checkGone(ctx context.Context, id string) error {
	state, seq, err := r.Peek(ctx, id)
	if state != nil {
		return fmt.Errorf("%w: it was erased, and exists again at sequence number %d", console.ErrMovedOn, seq)
	}
	return err
}
