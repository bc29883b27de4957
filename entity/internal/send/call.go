package send

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	"github.com/troupe-go/troupe/entity/internal/callers"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/entities/admission"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/persist"
)

// Call is the whole of an operation between the encoding of its argument and the decoding of its
// result. empties is Message.Empties. c may be nil.
func (c *Client) Call(ctx context.Context, m *spec.Method, id string, d Draft, empties []byte) (result []byte, err error) {
	if err := c.checkNestedWrite(ctx, m); err != nil {
		return nil, err
	}
	used, err := c.useKey(ctx, m, id)
	if err != nil {
		return nil, err
	}
	c.OpenGate(ctx)
	if m.View && ctx.Value(extension.IdempotencyKey{}) != nil { // a view has no effect, so a stored result would only be outdated
		ctx = callers.WithKey(ctx, "")
	}
	call := message.Message{Method: m.Name, Arg: d.Argument(m), Empties: empties}
	if c != nil && c.Intercepted {
		result, err = c.callTraced(ctx, m.Type, id, &call)
	} else {
		result, err = c.callMessage(ctx, m.Type, id, &call, d)
	}
	return result, used.end(err)
}

// callTraced is CallMessage with a span that lasts until the reply. A rejection is an answer, and
// does not fail the span.
func (c *Client) callTraced(ctx context.Context, t *spec.Type, id string, m *message.Message) ([]byte, error) {
	waiting := &observe.Call{Context: ctx}
	result, err := c.CallMessage(waiting, t, id, m)
	if callerr.OutcomeOf(err) == callerr.Rejected && !callerr.IsFault(err) && !engine.IsDefect(err) {
		waiting.End(nil)
	} else {
		waiting.End(err)
	}
	return result, err
}

// CallMessage chooses the route of a call to an entity of the type t, and returns the encoded
// result. It changes m. c may be nil.
func (c *Client) CallMessage(ctx context.Context, t *spec.Type, id string, m *message.Message) ([]byte, error) {
	return c.callMessage(ctx, t, id, m, Draft{})
}

func (c *Client) callMessage(ctx context.Context, t *spec.Type, id string, m *message.Message, d Draft) ([]byte, error) {
	if c != nil && c.stores {
		return c.callDurable(ctx, t, id, *m)
	}
	from, err := c.prepare(ctx, t, id, m)
	if err != nil {
		return nil, err
	}
	m.Sent = extension.BeganOf(ctx)
	if from == nil {
		m.Refusable = isRefusableStart(ctx, t)
	} else if from.Running() {
		m.Callers, m.Sent = from.Chain(), from.Message.Sent
		if slices.Contains(m.Callers, t.Name+"/"+id) {
			return nil, callerr.WithOutcome(fmt.Errorf("%w: %.100q", callerr.ErrCycle, append(m.Callers, t.Name+"/"+id)), callerr.NotHandled)
		}
		if from.Scope != nil {
			return c.callInTransaction(ctx, from, id, *m)
		}
		if from.Tx != nil {
			defer from.Site.Calling(from.Actor.Name())()
		}
	}
	if c.maxAge > 0 && t.IsView(m.Method) {
		return c.cache.read(ctx, c, from, id, *m)
	}
	return c.ask(ctx, from, id, m, d)
}

// isRefusableStart reports whether a call from outside any method starts a run, and may be refused.
func isRefusableStart(ctx context.Context, t *spec.Type) bool {
	return strings.HasPrefix(t.Name, admission.RunPrefix) && ctx.Value(admission.StartKey{}) != nil
}

// messageOverhead is a generous bound on the bytes around a call's argument, ID and key.
const messageOverhead = 1024

// prepare is the first step of every route. It checks that the client is one of the type t, and
// adds what the context carries to m. It returns the calling method, or nil.
func (c *Client) prepare(ctx context.Context, t *spec.Type, id string, m *message.Message) (from *running.Call, err error) {
	if c == nil || c.Type != t {
		return nil, callerr.NotJoined(ctx, t.Name)
	}
	Stamp(ctx, m)
	mayBeTooLarge := len(m.Arg) > spec.CompactAbove && c.CheckSize != nil && !c.stores // a stored call has its own limit
	if mayBeTooLarge && c.CheckSize(len(m.Arg)+len(m.Empties)+len(id)+len(m.Key)+len(m.Caller)+messageOverhead) != nil {
		*m = t.Compact(*m)
	}
	from = c.CallingMethod(ctx)
	return from, running.NoticeUnlinkedCall(from)
}

// CheckWatch returns an error unless ctx may wait for changes of an entity of the type t. c may be
// nil.
func (c *Client) CheckWatch(ctx context.Context, t *spec.Type) error {
	switch from, err := c.prepare(ctx, t, "", new(message.Message)); {
	case err != nil:
		return err
	case from != nil && from.Running():
		return fmt.Errorf("entity: a method cannot watch %s, because it would block its own entity; use a task", t.Name)
	}
	return nil
}

// ask sends a prepared call to its entity's actor. from is nil outside a method.
func (c *Client) ask(ctx context.Context, from *running.Call, id string, m *message.Message, d Draft) (data []byte, err error) {
	if err := from.BeforeNestedCall(); err != nil {
		return nil, err
	}
	switch {
	case c.Type.IsTransaction(m.Method):
		data, err = c.askUntilRun(ctx, id, *m)
	case d.Record != nil && from == nil:
		data, err = d.ask(ctx, c, id, m)
	default:
		data, err = c.askOnce(ctx, id, m)
	}
	c.Invalidate(id, m.Method)
	if err != nil {
		countUnanswered(ctx, c.Series.Of(c.Type.Method(message.WithoutAdmission(m.Method))), id, err)
		err = from.Observe(callerr.OfAsk(err, c.Ref(id), m.Method))
	}
	return data, err
}

func (c *Client) askOnce(ctx context.Context, id string, m *message.Message) ([]byte, error) {
	if timeout := c.askTimeout(ctx); timeout != 0 {
		return actor.AskWithin(ctx, c.Ref(id), *m, timeout)
	}
	return actor.Ask(ctx, c.Ref(id), *m)
}

// askTimeout gives an ask the same time limit as [Client.Limit], without the cost of a context. It is zero if ctx has that limit.
func (c *Client) askTimeout(ctx context.Context) time.Duration {
	if _, hasDeadline := ctx.Deadline(); hasDeadline && c.timeout == 0 {
		return 0
	}
	return cmp.Or(c.timeout, spec.DefaultTimeout)
}

// countUnanswered records the error of an ask, unless the entity's node has recorded it. series may
// be nil.
func countUnanswered(ctx context.Context, series *outcomes.Series, id string, err error) {
	ask, unanswered := err.(*actor.AskError) //nolint:errorlint // a method may have wrapped one
	deadline, hasDeadline := ctx.Deadline()
	isOverdue := hasDeadline && !time.Now().Before(deadline)
	switch {
	case series == nil || errors.Is(err, context.Canceled):
	case isOverdue, unanswered && callerr.TimedOut(err), errors.Is(err, persist.ErrOverloaded):
		series.Count(outcomes.TimedOut, id, err)
	case unanswered && ask.Fate != actor.Handled: // the entity's node has counted a panic
		series.Count(outcomes.Failed, id, err)
	}
}
