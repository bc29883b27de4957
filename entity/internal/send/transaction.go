package send

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/txn"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// refuseTransaction returns an error if a plain message would run a transaction. A transaction that
// loses a conflict gives way, and nobody would repeat the message. If it were stored instead, its
// sender's next call could overtake it.
func refuseTransaction(t *spec.Type, method string) error {
	if !t.IsTransaction(method) {
		return nil
	}
	const remedy = "use SendDurable, whose message later calls can overtake, or call the transaction"
	return callerr.WithOutcome(fmt.Errorf("%w: %s of %s is a transaction, and cannot be a plain message: %s", store.ErrBadArgument, method, t.Name, remedy), callerr.NotHandled)
}

// askUntilRun calls a method that is a transaction, and repeats the call while that gives way.
func (c *Client) askUntilRun(ctx context.Context, id string, m message.Message) ([]byte, error) {
	began := time.Now()
	ctx, cancel := c.Limit(ctx)
	defer cancel()
	for {
		data, err := actor.Ask(ctx, c.Ref(id), m)
		if !errors.Is(err, inbox.ErrGaveWay) {
			return data, withTimeout(ctx, err)
		}
		if elapsed := wake.Sleep(ctx, inbox.RetryAfter(time.Since(began))); !elapsed {
			return nil, &actor.AskError{To: c.Ref(id).String(), Request: m.Method, Err: ctx.Err(), Fate: actor.NotHandled, Waited: err.Error()}
		}
	}
}

// withTimeout makes the error of an execution that has ended at its caller's deadline a timeout.
// Its reply can arrive before the caller's own timer fires.
func withTimeout(ctx context.Context, err error) error {
	deadline, _ := ctx.Deadline()
	if !errors.Is(err, persist.ErrTemporary) || time.Now().Before(deadline) {
		return err
	}
	return fmt.Errorf("%w: %w", err, context.DeadlineExceeded)
}

// callInTransaction calls an entity from the method of a transaction, which makes that entity a
// participant.
func (c *Client) callInTransaction(ctx context.Context, from *running.Call, id string, m message.Message) ([]byte, error) {
	if err := from.RefuseIfDirect(); err != nil {
		return nil, err
	}
	if !c.Type.Durable {
		return nil, callerr.WithOutcome(fmt.Errorf("%w: a transaction cannot call %s", callerr.ErrNotDurable, c.Type.Name), callerr.NotHandled)
	}
	_, isMethodsOwn := ctx.(running.Ctx)
	if !isMethodsOwn {
		var stop func()
		ctx, stop = withoutGroupCancel(ctx)
		defer stop()
	}
	if c.timeout != 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.timeout)
		defer cancel()
	}
	nested := txn.Call{Method: m.Method, Key: m.Key, Arg: m.Arg, Empties: m.Empties, Caller: m.Caller, Callers: m.Callers, Sent: m.Sent, KeyTTL: m.KeyTTL}
	nested.Optimistic, nested.View = c.Type.IsOptimistic(m.Method), c.Type.IsView(m.Method)
	err := from.Site.Chain.Send(ctx, intercept.Message{Type: c.Type.Name, ID: id, Name: m.Method}, func(md observe.Metadata) error {
		nested.Metadata = md
		return nil
	})
	if err != nil {
		return nil, callerr.WithOutcome(err, callerr.NotHandled)
	}
	if isMethodsOwn && c.timeout == 0 {
		ctx = from.Parent // the execution enforces the method's deadline, so the Ctx need not start a timer
	}
	data, err := from.Scope.Call(ctx, txn.Key{Type: c.Type.Name, ID: id}, c.LocateLock, nested, progressOf(from))
	if err != nil {
		err = from.Observe(callerr.OfAsk(err, c.Ref(id), m.Method))
	}
	return data, err
}

// withoutGroupCancel ignores a cancellation that has a cause, as an errgroup's has after its first
// error. An interrupted call fails the execution temporarily, which would hide that error. The
// execution's own deadline still applies.
func withoutGroupCancel(parent context.Context) (_ context.Context, stop func()) {
	deadline, limited := parent.Deadline()
	if !limited {
		deadline = time.Now().Add(spec.DefaultTimeout)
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

// progressOf describes a method that is about to call a participant: the messages that it has sent
// so far, and its index entries, which the participant's queries must see.
func progressOf(from *running.Call) (caller txn.Caller) {
	_, _ = from.Post(func(tx *engine.Tx) error { // the scope refuses the call of a method that has returned
		caller.Sent = tx.Sent()
		return nil
	})
	if current := from.Site.CurrentEntries; current != nil {
		caller.Entries = func(index string) (map[string]driver.IndexEntries, error) {
			return current(index, from.Actor.Name(), StateSoFar(from))
		}
	}
	return caller
}

// StateSoFar returns the state that a running method would commit now, or nil if its entity would
// not exist.
func StateSoFar(method *running.Call) any {
	if method.Deleted {
		return nil
	}
	return method.Tx.Existing()
}

// CallDirectly makes a workflow's call inside the transaction of its run's entity; see
// running.Directness. If it is declined, the workflow makes a request instead. After an error, the
// method must fail.
func CallDirectly(from *running.Call, call work.EncodedCall, id string) (work.DirectResult, error) {
	declined := work.DirectResult{Outcome: work.Declined}
	to, scope := txn.Key{Type: call.Type, ID: id}, from.Scope
	if !scope.MayCallDirectly(to) {
		return declined, nil
	}
	nested := txn.Call{Method: call.Method, Arg: call.Arg, Caller: from.Message.Caller, Nonce: call.Nonce}
	refused := from.Site.Chain.Send(from.Parent, intercept.Message{Type: call.Type, ID: id, Name: call.Method, Durable: true}, func(md observe.Metadata) error {
		nested.Metadata = md
		return nil
	})
	if refused != nil {
		return declined, nil //nolint:nilerr // the request meets the same error
	}
	return scope.CallDirectly(from.Parent, to, nested, progressOf(from))
}

// Request is entity.Request. done is the method that takes the result, or nil.
func Request(c running.Ctx, b *spec.Bound, id string, done *spec.Bound) message.TaskID {
	call, err := b.Encoded()
	if err == nil && On(c.Call, b.Method.Type) == nil {
		err = fmt.Errorf("%w: %s", callerr.ErrNotJoined, call.Type)
	}
	if err != nil {
		c.Fail(err)
		return ""
	}
	m := message.Message{Method: call.Method, Arg: call.Arg}
	return c.Request(message.Request{ID: message.NewTaskID("")}, call.Type, id, m, c.ResultMethod(done, b.Method.Type.Settings.Codec))
}
