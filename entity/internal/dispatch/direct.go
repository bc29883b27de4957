package dispatch

import (
	"bytes"
	"context"
	"time"

	"github.com/troupe-go/troupe/actor"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/txn"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/store/driver"
)

// This file has both entities' parts in a direct call; see running.Directness. The run's entity is
// the initiator, and the callee a participant.

// A directInitiator is the state of a run's entity.
type directInitiator interface {
	// CallsDirectly reports whether a method should first be tried in a transaction. It does not
	// use the state.
	CallsDirectly(all work.Components, typ, method string) bool
	// MayMeetDirectCalls reports whether a message for a method can arrive while the run makes
	// direct calls. It does not use the state.
	MayMeetDirectCalls(method string) bool
}

// minDirectTimeout is the time that the initiator's caller must have left, so that the method can
// run again after an abort.
const minDirectTimeout = time.Second

// initiatesDirectly reports whether a message to a run's entity begins a transaction for direct
// calls.
func (h *DurableHost) initiatesDirectly(m *message.Message) bool {
	if h.initiator == nil || message.IsOneWay(m) {
		return false
	}
	ask, open := actorhook.PromiseOf(message.ReplyOf(m))
	if !open {
		return false
	}
	deadline, limited := ask.Deadline()
	hasTime := !limited || time.Until(deadline) > minDirectTimeout
	return hasTime && h.transactions.CallsDirectly() && h.initiator.CallsDirectly(h.Components, h.Name, m.Method)
}

// beginDirect gives a command its transaction. A new run is loaded first, because the callees'
// methods must not run for a repeated start.
func (c *command) beginDirect(a *actor.Ctx[message.Message], m *message.Message) {
	h := c.host()
	c.of.entity.Load()
	c.of.entity.EndLinger()
	c.transaction = h.transactions.Begin(a, txn.Key{Type: h.Name, ID: a.Name()}, m.MessageName(), participant{c.of, c.live, a, nil, false})
	c.transaction.MakeDirect()
}

// runDirect is the part of participant.run for a direct call. The method gets the time limit of a
// request, and not the transaction's.
func (c *command) runDirect(ctx context.Context, branch *engine.Branch, n *txn.Call, scope *txn.Scope) (engine.Step, error) {
	e, call, run := c.of, c.call, n.LastCaller()
	call.Direct.ForRun, call.Direct.IsDirect = true, true
	call.EndsAt, call.Message.Nonce = time.Now().Add(spec.DefaultTimeout), n.Nonce
	overran := false
	c.invoke = func(state any, call *running.Call) ([]byte, error) {
		if scope.Skips || !e.host.allowsDirect(n.Method) {
			return nil, running.ErrNeedsRequest
		}
		defer func(stop func() bool) {
			if overran = stop(); overran {
				call.Tx.SetAside()
			}
		}(scope.WatchMethod())
		data, err := invokeAnswering(e.invokeAsParticipant, state, call)
		if call.NeedsRequest(run) {
			return nil, running.ErrNeedsRequest
		}
		return data, err
	}
	step, err := branch.Run(ctx, c.identify(nil), c)
	scope.Fitness = e.host.fitnessOf(call, run, step.Data, step.Err)
	isFinal := err == nil && (step.Err == nil || !engine.Temporary(step.Err))
	if overran && isFinal {
		scope.AnswerRequest(e.host.answererOf(n, step, scope.Fitness))
	}
	return step, err
}

// answererOf takes a direct call whose method has overrun, and which its run has therefore stored as a request.
func (h *DurableHost) answererOf(n *txn.Call, step engine.Step, fitness work.Fitness) txn.Answerer {
	return func(stored *driver.Message) (driver.Message, bool) {
		r, isOwn := requestFor(n, stored)
		if !isOwn {
			return driver.Message{}, false
		}
		answer := h.answerTo(r, step.Data, step.Err, fitness)
		answer.Metadata = stored.Metadata
		return answer, true
	}
}

// requestFor decodes a stored message, and reports whether it makes the same call as n. The nonce alone does not
// show that, because a step keeps it through a restart of its run.
func requestFor(n *txn.Call, stored *driver.Message) (_ message.Request, isSame bool) {
	m, err := message.Protocol.Decode(stored.Data, nil)
	if err != nil || m.Nonce != n.Nonce || m.Method != message.RequestPrefix+n.Method {
		return message.Request{}, false
	}
	r, _, err := message.Requests.Decode(m.Arg)
	return r, err == nil && bytes.Equal(r.Arg, n.Arg) && bytes.Equal(r.Caller, n.Caller)
}

// invokeAnswering runs the method of a request or a direct call. It times the method, and fails it
// if its result would not fit into an answer.
func invokeAnswering(invoke invoker, state any, c *running.Call) ([]byte, error) {
	if c.Direct.ForRun {
		defer c.LabelGoroutine()()
	}
	began := time.Now()
	data, err := invoke(state, c)
	c.Direct.IsSlow = time.Since(began) > work.MaxDirectTime
	if err == nil {
		err = message.CheckTaskData("result", data)
	}
	return data, err
}

// allowsDirect is false for a transaction, and for a type with a unique index, because the store
// would refuse a key that is taken by failing the whole commit. It is also false with Remember,
// because only a message has a deleted entity forgotten.
func (h *DurableHost) allowsDirect(method string) bool {
	return !h.Type.HasUniqueIndex() && !h.Remembers && !h.Type.IsTransaction(method)
}

// fitnessOf judges whether a method should be called directly in future. It takes the data and the
// error that answer its request or its direct call. The run's node learns from these judgements.
func (h *DurableHost) fitnessOf(c *running.Call, run txn.Key, data []byte, err error) work.Fitness {
	if c.Tx == nil || !c.Direct.ForRun {
		return work.Doubtful
	}
	stored := c.Stored
	switch {
	case !h.allowsDirect(c.Message.Method) || c.NeedsRequest(run) || c.Direct.HasSetLabels:
		return work.Unfit
	case c.Direct.IsSlow || c.Tx.Size()+len(data) > work.MaxDirectBytes:
		return work.Doubtful
	case err != nil && engine.Temporary(err), stored != nil && stored.Attempts > 0:
		return work.Doubtful
	}
	return work.Fit
}

// noteMessage follows the command of a stored message that was not delayed. It decides how direct
// calls check the inboxes of the type; see txn.InboxForecast.
func (c *command) noteMessage() {
	h := c.host()
	switch {
	case h.initiator != nil && !h.initiator.MayMeetDirectCalls(c.call.Message.Method):
	case c.isRunRequest:
		h.inboxes.NoteRequest()
	default:
		h.inboxes.NoteMessage()
	}
}
