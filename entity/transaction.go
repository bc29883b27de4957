package entity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/txn"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// Transaction is [Method] for an operation that changes several entities atomically. The methods and views that f
// calls with its Ctx, on entities of any durable type and at any depth, take effect together with f or not at all.
// No other call sees a part of it.
//
// Each entity is locked from its first call until the commit, so keep f short; see also [ViewOp.Optimistic]. f may run several times, and one
// execution counts: do other work in [Ctx.AfterCommit], a message or a task. An execution has at most 100 entities,
// 4 MiB of writes and 5 s.
//
// Calls from several goroutines of f run at once, with the same result as if they had run in the order in which they were made.
//
// Give a transaction a name that no method has had, because older code would run that method without atomicity.
func Transaction[S, A, R any](t *Type[S], name string, f func(*S, Ctx, A) (R, error)) Op[S, A, R] {
	op := declare(t, name, false, f)
	markTransaction((*definition)(t), name)
	return op
}

func markTransaction(t *definition, name string) {
	if m := t.methods[name]; m != nil {
		m.transaction, t.hasTransactions = true, true
	}
}

func checkTransactions(t *definition) error {
	if t.hasTransactions && !t.durable {
		return fmt.Errorf("it has a transaction: %w", ErrNotDurable)
	}
	return nil
}

// isTransaction reports whether a message runs a transaction, also as a request or with a task's result.
func isTransaction(t *definition, name string) bool {
	if !t.hasTransactions {
		return false
	}
	_, bare := splitMethod(name)
	m := cmp.Or(t.method(name), t.method(bare))
	return m != nil && m.transaction
}

// refuseTransaction returns an error if a plain message would run a transaction. Nobody would repeat it when it gives way.
// If it were stored instead, its sender's next call could overtake it.
func refuseTransaction(t *definition, method string) error {
	if !isTransaction(t, method) {
		return nil
	}
	const remedy = "use SendDurable, whose message later calls can overtake, or call the transaction"
	return withOutcome(fmt.Errorf("%w: %s of %s is a transaction, and cannot be a plain message: %s", store.ErrBadArgument, method, t.name, remedy), NotHandled)
}

// IsFenced keeps a paused node from interrupting a transaction, whose only effects are writes to the store.
func (m *method) IsFenced() bool { return m.transaction }

// admitTransactions begins the transaction of such a message. Before any other, it serves those that wait for the entity.
func admitTransactions(c *command, a *actor.Ctx[Message], m *Message) {
	h := c.of.host
	own := txn.Key{Type: h.name, ID: a.Name()}
	if isTransaction(h.of, m.Method) {
		var life context.Context = a
		if m.Timer { // it has no sender that would repeat it at the next owner, so it keeps its chance to commit here
			life = context.Background()
		}
		c.transaction = h.transactions.Begin(life, own, m.MessageName(), participant{c.of, c.live, a, m.timer, false})
		c.of.entity.ExpectUndo()
	} else if h.initiatesDirectly(m) {
		beginDirect(c, a, m)
	} else if woken := m.Method == lockMethod; woken || h.lockRequests.Load() > 0 && !m.Timer { // they could no longer cancel that timer
		h.transactions.Locks.Serve(own, participant{c.of, c.live, a, nil, woken}, woken)
	}
}

// errTimerEnded drops the message of a [sourceTimer].
var errTimerEnded = errors.New("the timer has ended")

func beginExecution(c *command) error {
	if c.transaction == nil {
		return nil
	}
	if err := c.live.prepare(); err != nil { // before any lock, because OnActivate may call a participant
		return requeue(c.call.actor, err)
	}
	x := c.transaction.Execute(c.call.deadline)
	c.execution, c.call.scope, c.call.deadline = x, x.Scope, x.Scope.Deadline
	if timer := c.call.message.timer; timer != nil && timer.ended {
		return errTimerEnded
	}
	if err := c.live.prepare(); err != nil {
		return requeue(c.call.actor, err)
	}
	return nil
}

// invokeInitiator runs a transaction's method if it has its locks. A panic that follows a refused lock counts as little as
// the method's result would. In both cases concludeExecution has the cause. After a panic that follows an optimistic
// view, it has the method run again with locks.
func invokeInitiator(c *command) (data []byte, err error) {
	defer func() {
		if !c.execution.Locked() {
			_, err = recover(), ErrTemporary
		} else if c.execution.Promised() {
			if p := recover(); p != nil {
				err = ErrTemporary
			}
		}
	}()
	if !c.execution.Locked() {
		return nil, ErrTemporary
	}
	return c.invoke(c.of.entity.State(), c.call)
}

func endExecution(c *command) {
	if c.execution != nil {
		c.execution.Release()
		c.execution = nil
		if c.transaction.IsDirect() { // any further attempt makes requests
			c.transaction = nil
		}
	}
}

// A scope is a *txn.Scope, hidden from the compiler of an application's packages.
type scope interface {
	Call(ctx context.Context, k txn.Key, find txn.Locator, c txn.Call, from txn.Caller) ([]byte, error)
}

// concludeExecution returns the error of a transaction's method. A timer that has given way is set again.
func concludeExecution(cmd *command, tx *engine.Tx, err error) error {
	if cmd.execution == nil {
		return err
	}
	c := cmd.call
	err = cmd.execution.Conclude(tx, err)
	if timer := c.message.timer; timer != nil && !timer.repeats && errors.Is(err, inbox.ErrGaveWay) {
		_ = c.actor.Schedule(timer.name, inbox.RetryAfter(time.Since(timer.due)), c.message) // fails only if the entity is stopping
	}
	return err
}

// A sourceTimer is the timer that has sent the message of a transaction. Other transactions may run on the entity
// after that message has left the mailbox.
type sourceTimer struct {
	name    string
	due     time.Time
	repeats bool
	ended   bool // one of them has cancelled or replaced it
}

// end takes the name of a cancelled or replaced timer. t may be nil.
func (t *sourceTimer) end(name string) {
	if t != nil && t.name == name {
		t.ended = true
	}
}

// within returns a client whose calls join the transaction of a method, whatever their context. In a run's request they
// are only noted, so that the method does not qualify for direct calls. Both arguments may be nil.
func within(c *client, method *call) *client {
	if c == nil || method == nil || method.scope == nil && !method.forRun {
		return c
	}
	bound := *c
	bound.within = method
	return &bound
}

// methodOf returns the method that uses a client, or nil.
func methodOf(ctx context.Context, c *client) *call {
	from, _ := ctx.Value(callKey{}).(*call)
	if from != nil || c.within == nil || !c.within.running() {
		return from
	}
	c.within.reachOutside()
	if c.within.scope == nil {
		return nil
	}
	return c.within
}

// callInTransaction makes an entity a participant.
func callInTransaction(ctx context.Context, from *call, to *client, id string, m Message) ([]byte, error) {
	if err := from.refuseIfDirect(); err != nil {
		return nil, err
	}
	if !to.of.durable {
		return nil, withOutcome(fmt.Errorf("%w: a transaction cannot call %s", ErrNotDurable, to.of.name), NotHandled)
	}
	if _, direct := ctx.(Ctx); !direct {
		var stop func()
		ctx, stop = withoutGroupCancel(ctx)
		defer stop()
	}
	if to.timeout != 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, to.timeout)
		defer cancel()
	}
	nested := txn.Call{Method: m.Method, Key: m.Key, Arg: m.Arg, Empties: m.Empties, Caller: m.Caller, Callers: m.Callers, Sent: m.Sent, KeyTTL: m.KeyTTL}
	nested.Optimistic, nested.View = isOptimistic(to.of, m.Method), to.of.isView(m.Method)
	err := from.site.chain.Send(ctx, intercept.Message{Type: to.of.name, ID: id, Name: m.Method}, func(md observe.Metadata) error {
		nested.Metadata = md
		return nil
	})
	if err != nil {
		return nil, withOutcome(err, NotHandled)
	}
	if _, direct := ctx.(Ctx); direct {
		ctx = from.parent // the execution enforces the method's deadline, so the Ctx need not start a timer
	}
	data, err := from.scope.Call(ctx, txn.Key{Type: to.of.name, ID: id}, to.locateLock, nested, progressOf(from))
	if err != nil {
		err = from.observe(askFailed(err, to.ref(id), m.Method))
	}
	return data, err
}

// withoutGroupCancel ignores a cancellation that has a cause, as an errgroup's has after its first error. An interrupted
// call fails the execution temporarily, which would hide that error. The execution's own deadline still applies.
func withoutGroupCancel(parent context.Context) (_ context.Context, stop func()) {
	deadline, limited := parent.Deadline()
	if !limited {
		deadline = time.Now().Add(DefaultTimeout)
	}
	ctx, cancel := context.WithDeadline(context.WithoutCancel(parent), deadline)
	propagate := func() {
		if errors.Is(context.Cause(parent), context.Canceled) {
			cancel()
		}
	}
	propagate()
	unregister := context.AfterFunc(parent, propagate)
	return ctx, func() {
		unregister()
		cancel()
	}
}

// progressOf describes a method that is about to call a participant.
func progressOf(from *call) (caller txn.Caller) {
	_, _ = from.post(func(tx transaction) error { // the scope refuses the call of a method that has returned
		caller.Sent = tx.(*engine.Tx).Sent()
		return nil
	})
	if current := from.site.currentEntries; current != nil {
		caller.Entries = func(index string) (map[string]driver.IndexEntries, error) {
			return current(index, from.actor.Name(), stateSoFar(from))
		}
	}
	return caller
}

// askUntilRun repeats a call while its transaction gives way.
func askUntilRun(ctx context.Context, to *client, id string, m Message) ([]byte, error) {
	began := time.Now()
	ctx, cancel := to.limit(ctx)
	defer cancel()
	for {
		data, err := actor.Ask(ctx, to.ref(id), m)
		if !errors.Is(err, inbox.ErrGaveWay) {
			return data, withTimeout(ctx, err)
		}
		if elapsed := wake.Sleep(ctx, inbox.RetryAfter(time.Since(began))); !elapsed {
			return nil, &actor.AskError{To: to.ref(id).String(), Request: m.Method, Err: ctx.Err(), Fate: actor.NotHandled, Waited: err.Error()}
		}
	}
}

// withTimeout makes the error of an execution that has ended at its caller's deadline a timeout. Its reply can
// arrive before the caller's own timer fires.
func withTimeout(ctx context.Context, err error) error {
	deadline, _ := ctx.Deadline()
	if !errors.Is(err, ErrTemporary) || time.Now().Before(deadline) {
		return err
	}
	return fmt.Errorf("%w: %w", err, context.DeadlineExceeded)
}
