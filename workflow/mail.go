package workflow

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/store"
)

// mail looks at the durable messages to and from the runs of one workflow. They may be committed long
// before they are delivered.
type mail struct {
	node work.Node
	typ  string
}

func (m mail) service() *inbox.Service { return inbox.Of(m.node) }

// deliveredUpTo returns a time by which no message to a run was sent that is still in its inbox, or 0.
func (m mail) deliveredUpTo(ctx context.Context, id string) int64 {
	upTo := now()
	waiting, _, err := m.service().Immediate(ctx, m.typ, id)
	if err != nil {
		return 0
	}
	for _, message := range waiting {
		upTo = min(upTo, message.Sent-1)
	}
	return upTo
}

// awaitDelivery waits until a run has handled the messages that were committed before the call.
func (m mail) awaitDelivery(ctx context.Context, id string) error {
	if id == "" || len(id) > store.MaxKey {
		return nil // no message can have that recipient
	}
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, entity.DefaultTimeout)
		defer cancel()
	}
	stopped, err := m.service().AwaitDelivery(ctx, m.typ, id)
	if stopped {
		err = fmt.Errorf("%w: %w", entity.ErrTemporary, work.ErrStopping)
	}
	if err != nil {
		return fmt.Errorf("wait for the run's earlier messages: %w", err)
	}
	return nil
}

// hosted reports whether a member can answer a step's request. A node that has only retired a workflow
// cannot.
func (m mail) hosted(ctx context.Context, s *step) bool {
	method := s.call().Method
	if s.Kind != KindCall {
		method = claimMethod
	}
	return m.service().Declared(ctx, s.call().Type, method)
}

// withdraw takes back those requests of the steps that no member can answer, and returns the state of
// each step's callee. A request that it has withdrawn is answered with an error.
func (m mail) withdraw(ctx context.Context, steps []*step) (states map[*step]calleeState, err error) {
	type recipient struct{ typ, id string }
	states = map[*step]calleeState{}
	unanswered := map[recipient][]*step{}
	for _, s := range steps {
		if !m.hosted(ctx, s) {
			to := recipient{s.call().Type, s.call().ID}
			states[s], unanswered[to] = calleeState{missing: true}, append(unanswered[to], s)
		}
	}
	for to, theirs := range unanswered {
		err = errors.Join(err, m.service().Withdraw(ctx, to.typ, to.id, func(message *store.Message) bool {
			task := entity.TaskID(inbox.RequestID(message.Data))
			i := slices.IndexFunc(theirs, func(s *step) bool { return s.call().Task == task })
			if i >= 0 {
				states[theirs[i]] = calleeState{missing: true, withdrawn: true}
			}
			return i >= 0
		}))
	}
	return states, err
}

// checkCallees finds out whether the cancelled requests of ops can be answered.
func (m mail) checkCallees(ctx context.Context, h *history, ops []*op) {
	const soonest, latest = 10 * linger, 600 * linger
	steps := make([]*step, len(ops))
	for i, o := range ops {
		steps[i] = h.steps[o.name]
	}
	states, err := m.withdraw(ctx, steps)
	for i, o := range ops {
		o.callee = states[steps[i]]
		o.callee.checkAt = now() + min(max((now()-steps[i].begin.At)/4, soonest), latest)
		if err != nil { // logged; a request that may be in the inbox must not end without an answer
			o.callee = calleeState{checkAt: now() + linger, withdrawn: o.callee.missing}
		}
	}
}
