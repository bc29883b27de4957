package entity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/entities/admission"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// This file records the outcomes of methods. The entity's node records what it runs, so that one faulty node stands
// out. The caller's node records only the calls that get no answer.

// methodSeries has the series of a type's methods on one node, by method.number. Troupe's own types have none.
type methodSeries []*outcomes.Series

func newMethodSeries(all components, t *definition) methodSeries {
	if ownType.MatchString(t.name) {
		return nil
	}
	series := make(methodSeries, len(t.methods))
	for name, m := range t.methods {
		series[m.number] = outcomes.Of(all).Series(outcomes.Method, t.name, name)
	}
	return series
}

// of returns nil unless the method, which may be nil, is recorded.
func (all methodSeries) of(m *method) *outcomes.Series {
	if m == nil || m.number >= len(all) || !all[m.number].Active() {
		return nil
	}
	return all[m.number]
}

// A measurement follows one call from its arrival on the node to its reply.
type measurement struct {
	series  *outcomes.Series // nil if nothing is left to record
	limit   time.Duration    // from its arrival to its deadline
	weight  uint32           // 0 unless it is timed
	attempt int32            // of a stored message, from 1; 0 for any other call
}

func beginMeasuring(c *call, series *outcomes.Series) {
	if series == nil {
		return
	}
	c.measured = measurement{series: series, weight: series.Sample()}
	if stored := storedMessageOf(c); stored != nil {
		c.measured.attempt = int32(stored.Attempts) + 1
	}
	if c.measured.weight == 0 {
		return
	}
	c.measured.limit = time.Until(c.deadline)
	if c.message.reply != (actor.Reply[[]byte]{}) {
		waited, _ := admission.CellOf(c.actor).Waited()
		c.measured.limit += waited
	}
}

// storedMessageOf returns nil unless the call has come from the inbox. Use it before the engine has deferred the message.
func storedMessageOf(c *call) *inbox.Delivery {
	if c.message.reply != (actor.Reply[[]byte]{}) {
		return nil
	}
	return inbox.Current(c.actor)
}

// endMeasuring records the call, unless it is recorded already or will be repeated.
func endMeasuring(c *call, err error) {
	m := c.measured
	if m.series == nil || err != nil && errors.Is(err, inbox.ErrGaveWay) {
		return
	}
	c.measured.series = nil
	if m.weight > 0 {
		left := time.Until(c.deadline)
		m.series.Time(m.weight, c.actor.Name(), m.limit-left, m.limit)
		if left <= 0 && c.message.reply != (actor.Reply[[]byte]{}) { // the caller counts a timeout
			return
		}
	}
	outcome := methodOutcome(err)
	if m.attempt > 0 {
		outcome = outcome.OfAttempt(int(m.attempt))
	}
	m.series.Count(outcome, c.actor.Name(), err)
}

// A measuredMessage is the [engine.Message] of a command without a caller. It records the outcomes that reach no Reply:
// that of a stored message, and a commit that the store has refused.
type measuredMessage struct{ of *command }

func (m measuredMessage) IsAsk() bool { return m.of.deferred.IsAsk() }
func (m measuredMessage) Requeue()    { m.of.deferred.Requeue() }

func (m measuredMessage) Fail(err error) {
	endMeasuring(m.of.call, fmt.Errorf("commit: %w%.0w", err, ErrTemporary))
	m.of.deferred.Fail(err)
}

func (m measuredMessage) Handled() {
	if settled, err := m.of.stored.Result(); settled {
		endMeasuring(m.of.call, cmp.Or(err, m.of.answered))
	}
	m.of.deferred.Handled()
}

// measurePanic, when deferred, records a panic and lets it continue.
func measurePanic(c *call) {
	if c.measured.series == nil {
		return
	}
	if p := recover(); p != nil {
		endMeasuring(c, fmt.Errorf("panic: %v%.0w", p, ErrTemporary))
		panic(p)
	}
}

func methodOutcome(err error) outcomes.Outcome {
	switch {
	case err == nil:
		return outcomes.Succeeded
	case unresolved(err) || isFault(err):
		return outcomes.Failed
	case hasSentinel(err) && !engine.IsDefect(err):
		return outcomes.Rejected
	}
	return outcomes.Refused
}

// AttemptOutcome classifies the result of a task's or a step's function. Only a declared error is an ordinary outcome,
// also if RetryAfter asks for another attempt.
func (internals) AttemptOutcome(err error) outcomes.Outcome {
	if delayed, ok := errors.AsType[work.Delayed](err); ok {
		return internals{}.AttemptOutcome(delayed.Err)
	}
	if o := methodOutcome(err); o == outcomes.Succeeded || o == outcomes.Rejected && IsPermanent(err) {
		return o
	}
	return outcomes.Failed
}

// countUnanswered takes the error of an ask. series may be nil.
func countUnanswered(ctx context.Context, series *outcomes.Series, id string, err error) {
	ask, unanswered := err.(*actor.AskError) //nolint:errorlint // a method may have wrapped one
	deadline, hasDeadline := ctx.Deadline()
	isOverdue := hasDeadline && !time.Now().Before(deadline)
	switch {
	case series == nil || errors.Is(err, context.Canceled):
	case isOverdue, unanswered && timedOut(err), errors.Is(err, ErrOverloaded):
		series.Count(outcomes.TimedOut, id, err)
	case unanswered && ask.Fate != actor.Handled: // the entity's node has counted a panic
		series.Count(outcomes.Failed, id, err)
	}
}

// callTraced is client.call with a span that lasts until the reply. A rejection is an answer, and does not fail the span.
func callTraced(ctx context.Context, to *client, t *definition, id string, m *Message) ([]byte, error) {
	waiting := &observe.Call{Context: ctx}
	result, err := to.call(waiting, t, id, m)
	if OutcomeOf(err) == Rejected && !isFault(err) && !engine.IsDefect(err) {
		waiting.End(nil)
	} else {
		waiting.End(err)
	}
	return result, err
}
