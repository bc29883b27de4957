package entity

import (
	"context"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/internal/entities/txn"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// This file has both ends of a direct call: a workflow's call that is made in a transaction of the run's entity,
// in place of a stored request. The callee must see no difference, so a method that would see one is undone, and
// then runs as a request.

// A directInitiator is the state of a run's entity.
type directInitiator interface {
	// CallsDirectly reports whether a method should first be tried in a transaction. It does not use the state.
	CallsDirectly(all work.Components, typ, method string) bool
}

// minDirectTimeout is the time that the initiator's caller must have left, so that the method can run again after an abort.
const minDirectTimeout = time.Second

var errNeedsRequest = fmt.Errorf("%w: the method must run as a request", ErrTemporary)

// initiatesDirectly reports whether a message begins such a transaction.
func (h *host) initiatesDirectly(m *Message) bool {
	if h.initiator == nil || m.reply == (actor.Reply[[]byte]{}) {
		return false
	}
	ask, open := actorhook.PromiseOf(m.reply)
	if !open {
		return false
	}
	deadline, limited := ask.Deadline()
	hasTime := !limited || time.Until(deadline) > minDirectTimeout
	return hasTime && h.transactions.CallsDirectly() && h.initiator.CallsDirectly(h.component, h.name, m.Method)
}

// beginDirect gives a command its transaction. A new run is loaded first, because the callees' methods must not run for
// a repeated start.
func beginDirect(c *command, a *actor.Ctx[Message], m *Message) {
	h := c.of.host
	c.of.entity.Load()
	c.of.entity.EndLinger()
	c.transaction = h.transactions.Begin(a, txn.Key{Type: h.name, ID: a.Name()}, m.MessageName(), participant{c.of, c.live, a, nil, false})
	c.transaction.MakeDirect()
}

// InTransaction reports whether a run's method can make direct calls.
func (internals) InTransaction(c Ctx) bool { return c.call.scope != nil }

// TakesDirectCalls reports whether a direct call of a run to an entity is worth an attempt.
func (internals) TakesDirectCalls(n txn.Node, typ, id string) bool {
	transactions, err := txn.Of(n)
	return err == nil && transactions.TakesDirectCalls(txn.Key{Type: typ, ID: id})
}

// CallDirectly makes a direct call. After an error, the method must fail.
func (internals) CallDirectly(c Ctx, call work.EncodedCall, id string) (work.DirectResult, error) {
	from, declined := c.call, work.DirectResult{Outcome: work.Declined}
	to, scope := txn.Key{Type: call.Type, ID: id}, from.scope.(*txn.Scope)
	if !scope.MayCallDirectly(to) {
		return declined, nil
	}
	nested := txn.Call{Method: call.Method, Arg: call.Arg, Caller: from.message.Caller, Nonce: call.Nonce}
	refused := from.site.chain.Send(from.parent, intercept.Message{Type: call.Type, ID: id, Name: call.Method, Durable: true}, func(md observe.Metadata) error {
		nested.Metadata = md
		return nil
	})
	if refused != nil {
		return declined, nil //nolint:nilerr // the request meets the same error
	}
	return scope.CallDirectly(from.parent, to, nested, progressOf(from))
}

// runDirect is the part of participant.run for a direct call.
func runDirect(ctx context.Context, cmd *command, branch *engine.Branch, n *txn.Call, scope *txn.Scope) (engine.Step, error) {
	e, c := cmd.of, cmd.call
	var run txn.Key
	run.Type, run.ID, _ = strings.Cut(n.Callers[0], "/")
	c.forRun, c.direct, c.deadline, c.message.Nonce = true, true, time.Now().Add(DefaultTimeout), n.Nonce
	cmd.invoke = func(state any, c *call) ([]byte, error) {
		if !allowsDirect(e.host, n.Method) {
			return nil, errNeedsRequest
		}
		data, err := invokeAnswering(e.invokeAsParticipant, state, c)
		if c.needsRequest(run) {
			return nil, errNeedsRequest
		}
		return data, err
	}
	step, err := branch.Run(ctx, cmd.identify(nil), cmd)
	scope.Fitness = fitnessOf(c, e.host, run, step.Data, step.Err)
	return step, err
}

// invokeAnswering runs the method of a request or a direct call, and times it.
func invokeAnswering(invoke invoker, state any, c *call) ([]byte, error) {
	began := time.Now()
	data, err := invoke(state, c)
	c.slow = time.Since(began) > work.MaxDirectTime
	if err == nil {
		err = checkTaskData("result", data)
	}
	return data, err
}

// allowsDirect is false for a transaction, and for a type with a unique index. The store would refuse a key that
// is taken by failing the whole commit. It is also false with Remember, because only a message has a deleted entity forgotten.
func allowsDirect(h *host, method string) bool {
	hasUnique := slices.ContainsFunc(h.of.indexes, func(d *index.Definition) bool { return d.Unique })
	return !hasUnique && !h.remembers && !isTransaction(h.of, method)
}

// needsRequest reports whether a method that has returned would have had another effect in a direct call:
//
//   - A nested call would join the transaction, so a rejection would undo it.
//   - Sync promises that the earlier changes are durable.
//   - A message to the run must arrive before the answer, because it may cancel the run.
//   - An effect outside the commit must not depend on a start or a result that may still be undone.
func (c *call) needsRequest(run txn.Key) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.chain != nil || c.synced.Load() || c.reachedOutside.Load() || c.tx.(*engine.Tx).SendsTo(run.Type, run.ID)
}

// fitnessOf judges the method of a request or a direct call by the data and the error that answer it.
func fitnessOf(c *call, h *host, run txn.Key, data []byte, err error) work.Fitness {
	tx, hasRun := c.tx.(*engine.Tx)
	if !hasRun || !c.forRun {
		return work.Doubtful
	}
	stored := inboxDeliveryOf(c)
	switch {
	case !allowsDirect(h, c.message.Method) || c.needsRequest(run):
		return work.Unfit
	case c.slow || tx.Size()+len(data) > work.MaxDirectBytes:
		return work.Doubtful
	case err != nil && engine.Temporary(err), stored != nil && stored.Attempts > 0:
		return work.Doubtful
	}
	return work.Fit
}

// noteMessage follows a command. It passes over a request that could have been a direct call, or else an entity
// that has once declined those would go on declining them.
func noteMessage(c *command) {
	if c.stored != nil && c.stored.Due == 0 && c.fitness != work.Fit {
		c.of.lastMessage = time.Now().UnixMicro()
	}
}

// LastMessage implements txn.Entity.
func (p participant) LastMessage() time.Time { return time.UnixMicro(p.of.lastMessage) }

// reachOutside notes that a method may be about to have an effect outside its commit: it asks whether its Ctx has
// ended, makes a key, or uses a client with another context. In a direct call it ends the Ctx, so that such work does not begin.
func (c *call) reachOutside() {
	if !c.forRun {
		return
	}
	c.reachedOutside.Store(true)
	if c.direct {
		c.context()
		c.cancel()
	}
}

// abortIfDirect ends the method of a direct call, as [Get] does. On another goroutine a panic would end the
// process, so only the ended Ctx stops that one. Reading the stack is slow, but the method then stops qualifying.
func (c *call) abortIfDirect() {
	if c.direct && c.running() && strings.Contains(string(debug.Stack()), ".invokeAsParticipant(") {
		c.missing.Store(true)
		panic(work.Abort{Err: errNeedsRequest})
	}
}

// refuseIfDirect fails a method that is about to do what needs a request. It returns nil in any other call.
func (c *call) refuseIfDirect() error {
	if !c.direct {
		return nil
	}
	return c.refuse(errNeedsRequest)
}
