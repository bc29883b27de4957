package running

import (
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/entity/internal/callerr"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/entities/admission"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/persist"
)

// The entity's node records the outcomes of the methods that it runs, so that one faulty node
// stands out. The caller's node records only the calls that get no answer. Each call is so counted
// once.

// Series has the recorded outcomes of a type's methods on one node, by spec.Method.Number. Built-in
// types have none.
type Series []*outcomes.Series

// NewSeries finds or creates the series of each method.
func NewSeries(all work.Components, t *spec.Type) Series {
	if t.BuiltIn {
		return nil
	}
	series := make(Series, len(t.Methods))
	for name, m := range t.Methods {
		series[m.Number] = outcomes.Of(all).Series(outcomes.Method, t.Name, name)
	}
	return series
}

// Of returns nil unless the method, which may be nil, is recorded.
func (all Series) Of(m *spec.Method) *outcomes.Series {
	if m == nil || m.Number >= len(all) || !all[m.Number].Active() {
		return nil
	}
	return all[m.Number]
}

// A measurement follows one call from its arrival on the node to its reply.
type measurement struct {
	series  *outcomes.Series // nil if nothing is left to record
	limit   time.Duration    // from its arrival to its deadline
	weight  uint32           // 0 unless it is timed
	attempt int32            // of a stored message, from 1; 0 for any other call
}

// BeginMeasuring precedes the method. series may be nil. Only a sample of the calls is timed,
// because reading the clock is costly.
func (c *Call) BeginMeasuring(series *outcomes.Series) {
	if series == nil {
		return
	}
	c.measured = measurement{series: series, weight: series.Sample()}
	if stored := c.CurrentDelivery(); stored != nil {
		c.measured.attempt = int32(stored.Attempts) + 1
	}
	if c.measured.weight == 0 {
		return
	}
	c.measured.limit = time.Until(c.EndsAt)
	if !c.IsOneWay() {
		waited, _ := admission.CellOf(c.Actor).Waited()
		c.measured.limit += waited
	}
}

// IsMeasured reports whether the call's outcome is still to be recorded.
func (c *Call) IsMeasured() bool { return c.measured.series != nil }

// CurrentDelivery returns the actor's current message if that has come from the inbox, and
// otherwise nil. Use it before the engine has deferred the message.
func (c *Call) CurrentDelivery() *inbox.Delivery {
	if !c.IsOneWay() {
		return nil
	}
	return inbox.Current(c.Actor)
}

// EndMeasuring records the call, unless it is recorded already, or is a transaction that will be
// repeated.
func (c *Call) EndMeasuring(err error) {
	m := c.measured
	if m.series == nil || err != nil && errors.Is(err, inbox.ErrGaveWay) {
		return
	}
	c.measured.series = nil
	if m.weight > 0 {
		left := time.Until(c.EndsAt)
		m.series.Time(m.weight, c.Actor.Name(), m.limit-left, m.limit)
		if left <= 0 && !c.IsOneWay() { // the caller counts a timeout
			return
		}
	}
	outcome := callerr.MethodOutcome(err)
	if m.attempt > 0 {
		outcome = outcome.OfAttempt(int(m.attempt))
	}
	m.series.Count(outcome, c.Actor.Name(), err)
}

// MeasurePanic, when deferred, records a panic and lets it continue.
func (c *Call) MeasurePanic() {
	if c.measured.series == nil {
		return
	}
	if p := recover(); p != nil {
		c.EndMeasuring(fmt.Errorf("panic: %v%.0w", p, persist.ErrTemporary))
		panic(p)
	}
}
