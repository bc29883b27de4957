package workflow

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/internal/observe"
	"github.com/troupe-go/troupe/internal/work"
	"github.com/troupe-go/troupe/wire"
)

// The limits of one run.
const (
	maxSteps   = 10_000
	maxBytes   = 32 << 20
	maxSignals = 1000 // not yet taken
	maxParents = 100
)

// These names are stored.
const (
	statusReminder = "status" // a marker; see kind.marker
	timerReminder  = "timer"  // wakes a suspended run, or deletes a finished one
)

// A command is one call of a run's entity. The methods are short: an execution runs the function.
type command struct {
	h *history
	c entity.Ctx
	m *manager
}

type startRequest struct {
	Input  []byte `cbor:"1,keyasint"`
	Parent *event `cbor:"2,keyasint,omitempty"` // an attached event
}

// progress is what an execution reports.
type progress struct {
	Claim   work.Claim
	Known   int // the length of its copy of the log
	Events  []event
	Ahead   int  // so many of the last events are dropped if the log is longer than Known
	Suspend bool // unless the log is longer than Known
	Due     int64
}

// news is the answer to an execution.
type news struct {
	Held   bool // its claim is still the run's
	Seq    int64
	Total  int     // the length of the log
	Events []event // a page of those that it lacks
}

var none entity.None

func now() int64 { return time.Now().UnixMicro() }

func (c command) emit(e event) {
	e.At = now()
	c.c.Emit(e)
	c.m.count(c.c, &e)
}

func (c command) mark() {
	c.m.kind.timer.Remind(c.c, statusReminder, deliver.At(c.m.kind.marker(c.h.status)), none)
}

func (c command) start(r startRequest) (entity.None, error) {
	switch {
	case c.h.status == "":
		e := event{Kind: started, Data: r.Input, Number: c.m.declared.Load().version}
		execute := intercept.Message{Type: TypePrefix + c.m.kind.name, ID: c.c.ID(), Name: "execute", Durable: true}
		if err := c.m.chain.Send(c.c, execute, func(md observe.Metadata) error { e.Metadata = string(md); return nil }); err != nil {
			return none, err
		}
		c.emit(e)
		c.schedule()
	case !bytes.Equal(c.h.log[0].Data, r.Input):
		return none, ErrOtherInput
	}
	switch {
	case r.Parent == nil:
	case c.h.status.Finished():
		return none, c.tell(*r.Parent)
	case len(c.h.parents) >= maxParents:
		return none, fmt.Errorf("%w: %d parents wait for it", ErrFull, maxParents)
	default:
		c.emit(*r.Parent)
	}
	return none, nil
}

// schedule has a running run executed. If a slot is free, the same commit stores the claim.
func (c command) schedule() {
	c.mark()
	if claim := c.m.runner.Add(c.c.ID()); claim != (work.Claim{}) {
		c.emit(event{Kind: claimed, Token: claim.Token, Node: claim.Node})
	}
}

// wake resumes a suspended run. A running one learns of the change by itself.
func (c command) wake() {
	if c.h.status == Waiting {
		c.emit(event{Kind: woken})
		c.c.CancelReminder(timerReminder)
		c.schedule()
	}
}

func (c command) checkOpen() error {
	if c.h.status == "" {
		return ErrNotFound
	} else if c.h.status.Finished() {
		return ErrFinished
	}
	return nil
}

func (c command) signal(e event) (entity.None, error) {
	if err := c.checkOpen(); err != nil {
		return none, err
	}
	if len(c.h.signals) >= maxSignals || c.h.bytes >= maxBytes {
		return none, fmt.Errorf("%w: %d signals wait, and it has stored %d bytes", ErrFull, len(c.h.signals), c.h.bytes)
	}
	c.emit(event{Kind: signalled, Name: e.Name, Data: e.Data})
	c.wake()
	return none, nil
}

func (c command) cancel(entity.None) (entity.None, error) {
	if err := c.checkOpen(); err != nil || c.h.cancelled {
		return none, err
	}
	if c.emit(event{Kind: cancelled}); c.h.status == Stalled {
		return c.retry(none)
	}
	c.wake()
	return none, nil
}

func (c command) cancelQuietly(entity.None) (entity.None, error) {
	if c.checkOpen() != nil {
		return none, nil
	}
	return c.cancel(none)
}

func (c command) retry(entity.None) (entity.None, error) {
	if c.h.status == "" {
		return none, ErrNotFound
	} else if c.h.status != Stalled {
		return none, ErrNotStalled
	}
	c.emit(event{Kind: retried})
	c.schedule()
	return none, nil
}

func (c command) timer(entity.None) (entity.None, error) {
	if c.h.status.Finished() {
		c.c.Delete()
	}
	c.wake()
	return none, nil
}

// answered takes the result of a call, or the answer to the start of a child.
func (c command) answered(r entity.Result[entity.Raw]) (entity.None, error) {
	name, open := c.h.tasks[r.Task]
	switch {
	case !open:
	case r.Err != nil:
		c.end(name, nil, wire.AppendError(nil, r.Err))
	case c.h.steps[name].first.StepKind == KindCall:
		c.end(name, r.Value, nil)
	}
	return none, nil
}

func (c command) childEnded(e event) (entity.None, error) {
	if s := c.h.steps[e.Step]; s != nil && !s.done() && e.Began == c.h.log[0].At {
		c.end(e.Step, e.Data, e.Error)
	}
	return none, nil
}

func (c command) end(name string, data, failure []byte) {
	if !c.h.status.Finished() {
		c.emit(event{Kind: ended, Step: name, Data: data, Error: failure})
		c.wake()
	}
}

// tell sends the outcome to a parent.
func (c command) tell(parent event) error {
	call, _, err := c.m.kind.childEnded.Encode(event{Step: parent.Step, Began: parent.Began, Data: c.h.outcome.Data, Error: c.h.outcome.Error})
	if call.Type = parent.Type; err == nil {
		entity.SendEncoded[history](c.c, call, string(parent.Entity), nil)
	}
	return err
}

// claim begins an execution, unless another node has one. It can be repeated.
func (c command) claim(claim work.Claim) (news, error) {
	old := c.h.claim
	switch other := old != (work.Claim{}) && old != claim; {
	case c.h.status != Running, other && old.Node != claim.Node && c.m.runner.Alive(old):
		return news{}, nil
	case other && !c.m.runner.Alive(old) && c.m.runner.Left(c.c, old):
		c.emit(event{Kind: released})
	case other && c.h.lost+1 >= work.MaxLost:
		return news{}, c.apply(stall(fmt.Errorf("the process ended during each of the last %d executions", work.MaxLost)))
	}
	if c.h.claim != claim {
		c.emit(event{Kind: claimed, Token: claim.Token, Node: claim.Node})
	}
	return c.news(claim, 0), nil
}

func stall(problem error) event {
	return event{Kind: stalled, Status: Stalled, Error: wire.AppendError(nil, problem)}
}

func (c command) news(claim work.Claim, known int) news {
	if c.h.claim != claim || known > len(c.h.log) {
		return news{}
	}
	return news{true, c.c.Seq(), len(c.h.log), page(c.h.log[known:])}
}

// record stores an execution's progress. It can be repeated.
func (c command) record(p progress) (news, error) {
	if c.h.claim != p.Claim {
		return news{}, nil
	} else if p.Known > len(c.h.log) { // the database was restored
		return news{}, c.apply(event{Kind: released})
	}
	informed := p.Known == len(c.h.log) // the one check that prevents a lost wake-up
	if !informed {
		p.Events = p.Events[:len(p.Events)-p.Ahead]
	}
	for _, e := range p.Events {
		if !c.h.accepts(e) {
			continue
		}
		if err := c.apply(e); err != nil {
			return news{}, err
		}
	}
	if p.Suspend && informed {
		c.emit(event{Kind: suspended})
		if c.mark(); p.Due != 0 {
			c.m.kind.timer.Remind(c.c, timerReminder, deliver.At(time.UnixMicro(p.Due)), none)
		}
	}
	return c.news(p.Claim, p.Known), nil
}

// apply stores an execution's event together with the messages that it causes.
func (c command) apply(e event) (err error) {
	if e.Kind == began && e.Type != "" {
		e.Task = entity.SendEncoded(c.c, entity.Encoded{Type: e.Type, Method: e.Name, Arg: e.Data}, string(e.Entity), c.m.kind.answered)
		e.Data = nil
	}
	switch c.emit(e); e.Kind {
	case cancelling:
		child := c.h.steps[e.Step].first
		call, _, _ := c.m.kind.cancel.Encode(none) // None always encodes
		entity.SendEncoded[history](c.c, entity.Encoded{Type: child.Type, Method: cancelChild, Arg: call.Arg}, string(child.Entity), nil)
	case released:
		c.m.runner.Add(c.c.ID())
	case stalled:
		c.mark()
	case finished:
		c.mark()
		c.m.kind.timer.Remind(c.c, timerReminder, deliver.After(c.m.declared.Load().retention), none)
		for _, parent := range c.h.parents {
			err = errors.Join(err, c.tell(parent))
		}
	default:
	}
	return err
}

// restore appends a page of another run's events, and with an empty one executes the result.
func (c command) restore(events []event) (entity.None, error) {
	for _, e := range events {
		c.c.Emit(e)
	}
	if len(events) == 0 {
		c.emit(event{Kind: released})
		c.emit(event{Kind: woken})
		c.schedule()
	}
	return none, nil
}

// describe adds the steps that this node is running, which are not stored.
func (c command) describe(entity.None) (Run, error) {
	r, err := summarize(c.h)
	for _, a := range c.m.monitor.Running(c.m.caller(c.c.ID())) {
		if s := c.h.steps[a.Task]; s == nil {
			r.Pending = append(r.Pending, StepInfo{Name: a.Task, Kind: KindStep, Began: a.Since.UTC()})
		}
	}
	slices.SortFunc(r.Pending, StepInfo.compare)
	return r, err
}
