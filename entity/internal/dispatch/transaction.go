package dispatch

import (
	"context"
	"errors"
	"time"

	"github.com/troupe-go/troupe/actor"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/txn"
	"github.com/troupe-go/troupe/persist"
)

// admitTransactions precedes each message. If that runs a transaction, it begins it. Before any
// other message, it serves the transactions of other entities that wait for this one.
func (c *command) admitTransactions(a *actor.Ctx[message.Message], m *message.Message) {
	h := c.host()
	own := txn.Key{Type: h.Name, ID: a.Name()}
	if h.Type.IsTransaction(m.Method) {
		var life context.Context = a
		if m.Timer { // it has no sender that would repeat it at the next owner, so it keeps its chance to commit here
			life = context.Background()
		}
		c.transaction = h.transactions.Begin(life, own, m.MessageName(), participant{c.of, c.live, a, message.TimerOf(m), false})
		c.of.entity.ExpectUndo()
	} else if h.initiatesDirectly(m) {
		c.beginDirect(a, m)
	} else if woken := m.Method == message.LockMethod; woken || h.lockRequests.Load() > 0 && !m.Timer { // they could no longer cancel that timer
		h.transactions.Locks.Serve(own, participant{c.of, c.live, a, nil, woken}, woken)
	}
}

// errTimerEnded drops the message of a timer that another transaction has cancelled while this one
// waited for its locks.
var errTimerEnded = errors.New("the timer has ended")

// beginExecution is the hook before each attempt, which a transaction calls an execution. It takes
// the initiator's own lock, and those that earlier executions have needed. Other transactions may
// run on the entity meanwhile, and may cancel its timer or delete it.
func (c *command) beginExecution() error {
	if c.transaction == nil {
		return nil
	}
	if err := c.live.prepare(); err != nil { // before any lock, because OnActivate may call a participant
		return requeue(c.call.Actor, err)
	}
	x := c.transaction.Execute(c.call.EndsAt)
	c.execution, c.call.Scope, c.call.EndsAt = x, x.Scope, x.Scope.Deadline
	if timer := message.TimerOf(&c.call.Message); timer != nil && timer.Ended {
		return errTimerEnded
	}
	if err := c.live.prepare(); err != nil {
		return requeue(c.call.Actor, err)
	}
	return nil
}

// invokeInitiator runs a transaction's method if it has its locks. After a refused lock, the method
// may have worked with missing results, so its panic counts as little as its result would. After an
// optimistic view, a panic may come from an outdated result, so the method runs again with locks.
// In both cases concludeExecution has the cause.
func (c *command) invokeInitiator() (data []byte, err error) {
	defer func() {
		if !c.execution.Locked() {
			_, err = recover(), persist.ErrTemporary
		} else if c.execution.Promised() {
			if p := recover(); p != nil {
				err = persist.ErrTemporary
			}
		}
	}()
	if !c.execution.Locked() {
		return nil, persist.ErrTemporary
	}
	return c.invoke(c.of.entity.State(), c.call)
}

// concludeExecution is the hook after the method. It adds the participants' writes, and returns the
// transaction's error. A timer whose transaction has given way is set again, because no sender
// would repeat it.
func (c *command) concludeExecution(tx *engine.Tx, err error) error {
	if c.execution == nil {
		return err
	}
	call := c.call
	err = c.execution.Conclude(tx, err)
	if timer := message.TimerOf(&call.Message); timer != nil && !timer.Repeats && errors.Is(err, inbox.ErrGaveWay) {
		_ = call.Actor.Schedule(timer.Name, inbox.RetryAfter(time.Since(timer.Due)), call.Message) // fails only if the entity is stopping
	}
	return err
}

// endExecution is the hook after each attempt. It releases the locks.
func (c *command) endExecution() {
	if c.execution != nil {
		c.execution.Release()
		c.execution = nil
		if c.transaction.IsDirect() { // any further attempt makes requests
			c.transaction = nil
		}
	}
}
