package entity

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/txn"
)

// A participant is an entity that runs the calls of other entities' transactions, before its actor's current message.
type participant struct {
	of    *incarnation
	live  *liveEntity // may be nil
	actor *actor.Ctx[Message]
	timer *sourceTimer // of that message; may be nil
	woken bool         // that message is only a wake-up
}

// Idle implements txn.Entity.
func (p participant) Idle() bool {
	return p.woken && p.actor.Err() == nil && !p.actor.Draining() && !hasQueued(p.actor, nil)
}

// Sync implements txn.Entity. The entity's next command or branch meets the same errors.
func (p participant) Sync() {
	_ = p.live.prepare()
	_ = p.of.entity.Sync()
}

// Open implements txn.Entity. If the entity has failed, it then restarts without handling a message.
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
func (p participant) Ended(before int64) { announce(p.of, p.actor, before) }

// Run implements txn.Entity.
func (p participant) Run(branch *engine.Branch, nested *txn.Call, scope *txn.Scope) (engine.Step, error) {
	defer p.actor.Label(observe.LockLabel)
	h := p.of.host
	if len(h.chain) == 0 {
		return p.run(context.Background(), branch, nested, scope)
	}
	values, handled := h.chain.Handle(intercept.Message{Type: h.name, ID: p.actor.Name(), Name: nested.Method}, *nested)
	step, err := p.run(values, branch, nested, scope)
	if !step.Write.Empty() {
		branch.Observe(observe.Commit(values))
	}
	handled(cmp.Or(err, step.Err))
	return step, err
}

func (p participant) run(values context.Context, branch *engine.Branch, n *txn.Call, scope *txn.Scope) (engine.Step, error) {
	e := p.of
	method := e.host.of.method(n.Method)
	if method == nil { // the caller's node declares it, so a deployment is under way and the transaction gives way
		return engine.Step{}, inbox.ErrUndeclared
	}
	m := Message{Method: n.Method, Key: n.Key, Arg: n.Arg, Empties: n.Empties, Caller: n.Caller, Callers: n.Callers, Sent: n.Sent, KeyTTL: n.KeyTTL}
	all := new(struct { // one allocation
		call    call
		command command
		parent  callContext
	})
	c, cmd := &all.call, &all.command
	all.parent = callContext{p.actor, values}
	*c = call{site: e.host.site, actor: p.actor, message: m, parent: &all.parent, deadline: scope.Deadline, scope: scope, waiting: p.timer}
	*cmd = command{of: e, call: c, invoke: e.invokeAsParticipant, bare: method.view}
	var step engine.Step
	var err error
	if n.Direct {
		step, err = runDirect(c.parent, cmd, branch, n, scope)
	} else {
		step, err = branch.Run(c.parent, cmd.identify(nil), cmd)
	}
	if err == nil && !unresolved(step.Err) { // the transaction is repeated after a refused lock, and otherwise counts the failure
		endMeasuring(c, step.Err)
	}
	if method.optimistic && err == nil && step.Err == nil {
		step.Reading = readingOf(method, c, step.Data)
	}
	return step, err
}

// invokeAsParticipant turns a panic into an error, which undoes the method. A restart would blame the actor's current message.
func (e *incarnation) invokeAsParticipant(state any, c *call) (data []byte, err error) {
	defer recoverAsError(e.host, c, "method panicked in a transaction", &err)
	if e.host.of.isView(c.message.Method) {
		c.tx.(*engine.Tx).ReadOnly()
	}
	return e.invoke(state, c)
}

// recoverAsError must be deferred. It counts and logs a panic of c, and makes it a temporary error.
func recoverAsError(h *host, c *call, warning string, err *error) {
	v := recover()
	if v == nil {
		return
	}
	*err = fmt.Errorf("%w: %s of %s panicked: %v%.0w", ErrTemporary, c.message.Method, c.describe(), v, engine.ErrAborted)
	h.waiters.meter.Failures.Add(1)
	c.site.warnings.WarnContext(c.parent, warning, c.message.Method, slog.Any("error", *err), slog.String("stack", string(debug.Stack())))
}

// A callContext has the interceptors' values for a participant's call, in place of those for the actor's current message.
type callContext struct {
	context.Context
	values context.Context
}

func (c callContext) Value(key any) any { return c.values.Value(key) }
