package dispatch

import (
	"cmp"
	"context"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/txn"
)

// A participant is an entity that runs the calls of other entities' transactions, before its
// actor's current message. It implements txn.Entity. The calls of one transaction form a session,
// and their changes a branch, which the transaction's outcome applies or undoes.
type participant struct {
	of    *incarnation
	live  *liveEntity // may be nil
	actor *actor.Ctx[message.Message]
	timer *message.Timer // of that message; may be nil
	woken bool           // that message is only a wake-up
}

// Idle implements txn.Entity. It reports whether the entity has nothing to do but wait for the next
// transaction.
func (p participant) Idle() bool {
	return p.woken && p.actor.Err() == nil && !p.actor.Draining() && !hasQueued(p.actor, nil)
}

// Sync implements txn.Entity. The entity's next command or branch meets the same errors.
func (p participant) Sync() {
	_ = p.live.prepare()
	_ = p.of.entity.Sync()
}

// Open implements txn.Entity. If the entity has failed, it then restarts without handling a
// message.
func (p participant) Open(session *txn.Session) {
	var branch *engine.Branch
	err := p.live.prepare()
	if err == nil {
		branch, err = p.of.entity.Branch()
	}
	if err != nil {
		session.Decline(err)
		return
	}
	before, _ := p.of.entity.Seq()
	p.actor.Label(observe.LockLabel)
	session.Accept(p.actor, branch, before)
}

// Ended implements txn.Entity.
func (p participant) Ended(before int64) { p.of.announce(p.actor, before) }

// Run implements txn.Entity. The call has not passed through the actor's mailbox, so the
// interceptors are called here. They see a direct call that skips its method only as the request
// that follows.
func (p participant) Run(branch *engine.Branch, nested *txn.Call, scope *txn.Scope) (engine.Step, error) {
	defer p.actor.Label(observe.LockLabel)
	h := p.of.host
	if len(h.Chain) == 0 || scope.Skips {
		return p.run(context.Background(), branch, nested, scope)
	}
	values, handled := h.Chain.Handle(intercept.Message{Type: h.Name, ID: p.actor.Name(), Name: nested.Method}, *nested)
	step, err := p.run(values, branch, nested, scope)
	if !step.Write.Empty() {
		branch.Observe(observe.Commit(values))
	}
	handled(cmp.Or(err, step.Err))
	return step, err
}

// run runs one call as a command on a branch.
func (p participant) run(values context.Context, branch *engine.Branch, n *txn.Call, scope *txn.Scope) (engine.Step, error) {
	e := p.of
	method := e.host.Type.Method(n.Method)
	if method == nil { // the caller's node declares it, so a deployment is under way and the transaction gives way
		return engine.Step{}, inbox.ErrUndeclared
	}
	m := message.Message{Method: n.Method, Key: n.Key, Arg: n.Arg, Empties: n.Empties, Caller: n.Caller, Callers: n.Callers, Sent: n.Sent, KeyTTL: n.KeyTTL}
	all := new(struct { // one allocation
		call    running.Call
		command command
		parent  callContext
	})
	c, cmd := &all.call, &all.command
	all.parent = callContext{p.actor, values}
	c.Init(&all.parent, e.host.Site, p.actor, scope.Deadline)
	c.Message, c.Scope, c.Waiting = m, scope, p.timer
	*cmd = command{of: e, call: c, invoke: e.invokeAsParticipant, bare: method.View}
	var step engine.Step
	var err error
	if n.Direct {
		step, err = cmd.runDirect(c.Parent, branch, n, scope)
	} else {
		step, err = branch.Run(c.Parent, cmd.identify(nil), cmd)
	}
	if err == nil && !callerr.Unresolved(step.Err) { // the transaction is repeated after a refused lock, and otherwise counts the failure
		c.EndMeasuring(step.Err)
	}
	if method.Optimistic && err == nil && step.Err == nil {
		step.Reading = readingOf(method, c, step.Data)
	}
	return step, err
}

// invokeAsParticipant turns a panic into an error, which undoes the method. A restart would blame
// the actor's current message, which has nothing to do with the call. Package running looks for
// this function's name in the stack.
func (e *incarnation) invokeAsParticipant(state any, c *running.Call) (data []byte, err error) {
	defer recoverAsError(c, "method panicked in a transaction", &err)
	if e.host.Type.IsView(c.Message.Method) {
		c.Tx.ReadOnly()
	}
	return e.invoke(state, c)
}

// A callContext has the interceptors' values for a participant's call, in place of those for the
// actor's current message.
type callContext struct {
	context.Context
	values context.Context
}

func (c callContext) Value(key any) any { return c.values.Value(key) }
