package workflow

import (
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/wire"
)

// A recorder is a command from an execution.
type recorder command

// progress is what an execution reports.
type progress struct {
	Claim   work.Claim
	Known   int // the length of its copy of the log
	Events  []storedEvent
	Ahead   int  // so many of the last events are dropped if the log is longer than Known
	Suspend bool // unless the log is longer than Known
	Due     int64

	Generation int64        `cbor:",omitempty"` // of its copy
	Turn       int          `cbor:",omitempty"` // to which the events belong
	Compact    bool         `cbor:",omitempty"` // afterwards
	Repeat     []string     `cbor:",omitempty"` // steps to drop; that ends the execution
	Park       *storedEvent `cbor:",omitempty"` // takes the place of the suspension; see admission
	Local      uint64       `cbor:",omitempty"` // the number of a localReport, which has all but the claim
}

// knows reports whether the execution has assumed all the events that its copy lacks; see [answer].
func (p *progress) knows(lacking []event) bool {
	for _, e := range lacking {
		answer, ends := e.(*ended)
		assumed := func(stored storedEvent) bool {
			own, ends := decodeEvent(stored).(*ended)
			return ends && own.Task != "" && own.Step == answer.Step
		}
		if !ends || !slices.ContainsFunc(p.Events, assumed) {
			return false
		}
	}
	return true
}

// news is the answer to an execution.
type news struct {
	Held   bool // its claim is still the run's
	Seq    int64
	Total  int           // the length of the log
	Events []storedEvent // a page of those that it lacks

	Suspended bool `cbor:",omitempty"` // by this call
	Compacted int  `cbor:",omitempty"` // the length of the log after its compaction, which follows Events
	Local     bool `cbor:",omitempty"` // the rest is in the localReport
}

// whole reports whether the events begin the log.
func (n *news) whole() bool {
	if len(n.Events) == 0 {
		return false
	}
	_, first := decodeEvent(n.Events[0]).(*started)
	return first
}

// A resumption is a claim by an execution that has kept the function since a suspension.
type resumption struct {
	Claim      work.Claim
	Suspension suspension
}

// claim begins an execution, unless another node has one. It can be repeated.
func (r recorder) claim(claim work.Claim) (news, error) {
	err := r.acquire(claim)
	return r.news(claim, 0), err
}

// resume is claim with only the events since the suspension, if nothing has executed the run since.
func (r recorder) resume(request resumption) (news, error) {
	err := r.acquire(request.Claim)
	if r.h.executions.suspended != request.Suspension {
		return r.news(request.Claim, 0), err
	}
	return r.news(request.Claim, request.Suspension.Length), err
}

func (r recorder) acquire(claim work.Claim) error {
	c, runner, x := command(r), r.m.runner, &r.h.executions
	old := x.holder()
	other := old != (work.Claim{}) && old != claim
	switch {
	case r.h.status != Running, other && old.Node != claim.Node && runner.Alive(old):
		return nil
	case old == claim:
		c.expire()
		return nil
	case claim.Node != r.m.node.ID().UID: // the shard has moved, and only this node's version is known
		runner.Add(r.c.ID())
		return nil
	case other && runner.AwaitsPosted(r.c, r.c.ID(), old):
		return nil
	case r.m.refuses(r.c.ID(), r.h):
		if other { // so that its status says why it waits
			c.emit(new(released))
		}
		return nil
	case other && !runner.Alive(old) && runner.Left(r.c, old):
		c.emit(new(released))
	case other && x.lost+1 >= work.MaxLost:
		return r.apply(stall(fmt.Errorf("the process ended during each of the last %d executions", work.MaxLost), false))
	case other && !runner.Admit(r.c.ID(), x.lost+1):
		r.m.suspects.note(r.c.ID(), fmt.Sprintf("its process has ended during each of its last %d executions", x.lost+1))
		return nil
	}
	r.m.suspects.forget(r.c.ID())
	r.m.outdated.forget(r.c.ID())
	c.expire()
	c.grant(claim)
	return nil
}

func stall(problem error, complete bool) *stalled {
	return &stalled{Error: wire.AppendError(nil, problem), Complete: complete}
}

func (r recorder) news(claim work.Claim, known int) news {
	engine.TxOf(r.c).Repeatable() // a stored reply would keep the events for an hour after a deletion
	if r.h.executions.holder() != claim || known > len(r.h.log) {
		return news{}
	}
	return news{Held: true, Seq: r.c.Seq(), Total: len(r.h.log), Events: r.h.events(known)}
}

// recordLocal is record for a localReport. It does nothing if the shard has moved away from the execution.
func (r recorder) recordLocal(claim work.Claim, number uint64) (news, error) {
	engine.TxOf(r.c).Repeatable()
	l := r.m.listeners.of(claim)
	if l == nil {
		return news{}, nil
	}
	report := l.reports.take(number)
	if report == nil {
		return news{}, nil
	}
	n, err := r.record(report.progress)
	for i := range n.Events {
		n.Events[i].detach()
	}
	report.news = n
	return news{Local: true}, err
}

// record stores an execution's progress. It can be repeated.
func (r recorder) record(p progress) (news, error) {
	c, h := command(r), r.h
	switch {
	case p.Local != 0:
		return r.recordLocal(p.Claim, p.Local)
	case h.status == "" || h.executions.holder() != p.Claim:
		return news{}, nil
	case p.Known > len(h.log) || p.Generation != h.generation || len(p.Events) > 0 && p.Turn != h.start.Turn:
		// The database was restored, or this repeats a call that has compacted the log or ended the turn.
		return news{}, r.apply(new(released))
	case p.Repeat != nil:
		r.repeat(p.Repeat)
		return news{}, nil
	}
	c.expire()
	informed := p.knows(h.log[p.Known:]) // the one check that prevents a lost wake-up
	if !informed {
		p.Events = p.Events[:len(p.Events)-p.Ahead]
	}
	for _, stored := range p.Events {
		e := decodeEvent(stored)
		if h.overtaken(e) { // the function has gone on without the signal
			return news{}, r.apply(new(released))
		}
		if !h.accepts(e) {
			continue
		}
		if err := r.apply(e); err != nil {
			return news{}, err
		}
	}
	n := r.news(p.Claim, p.Known)
	if n.Held && p.Suspend && informed {
		r.suspend(p)
		n = news{Suspended: true, Total: len(h.log), Events: h.events(p.Known)}
	}
	if p.Compact && (n.Held || n.Suspended) && p.Known+len(n.Events) == len(h.log) {
		c.rewrite(compacted(h))
		n.Seq, n.Compacted = r.c.Seq(), len(h.log)
	}
	return n, nil
}

func (r recorder) suspend(p progress) {
	c := command(r)
	if p.Park == nil {
		c.emit(new(suspended))
		c.mark()
	} else {
		c.emit(decodeEvent(*p.Park))
	}
	if p.Park != nil && p.Claim.Node != r.m.node.ID().UID { // the shard has moved, so this node must ask for the permits
		r.m.runner.Add(r.c.ID())
	}
	if p.Due != 0 {
		r.m.kind.timer.Remind(r.c, timerReminder, deliver.At(time.UnixMicro(p.Due)), none)
	}
}

// repeat drops the steps that have failed a compensation, and has the run executed again.
func (r recorder) repeat(names []string) {
	command(r).rewrite(append(retryLog(r.h, names), r.h.sweeps.events()...))
	r.m.runner.Add(r.c.ID())
}

// apply stores an execution's event together with the messages that it causes.
func (r recorder) apply(e event) error {
	c := command(r)
	e.head().At = r.at
	switch e := e.(type) {
	case *began:
		r.begin(e)
	case *retrying:
		e.Listed = !e.Unstorable
		c.emit(e)
	case *cancelling:
		c.emit(e)
		return relatives(r).stopChild(r.h.steps[e.Step], stopRequest{})
	case *continued:
		next, err := nextTurn(r.h, e, c.payloads())
		if err != nil {
			return err
		}
		c.emit(next)
	case *released:
		c.emit(e)
		r.m.runner.Add(r.c.ID())
	case *stalled:
		c.emit(e)
		c.mark()
	case *finished:
		return r.finish(e)
	default:
		c.emit(e)
	}
	return nil
}

// finish stores the end of the run, and starts the next one if parents or signals wait for that.
func (r recorder) finish(e *finished) error {
	if err := relatives(r).endAndReceive(func() error { return command(r).finish(e) }); err != nil {
		return err
	}
	if r.m.declared.Load().startOnSignal && leavesWork(r.h) {
		return renewal(r).nextAsBefore()
	}
	return nil
}

func (r recorder) begin(e *began) {
	if e.Kind == KindSignal && e.Due != 0 {
		e.Due = max(e.Due, r.at) // so that even a wait of no length takes what has arrived
	}
	if call := &e.Call; call.Type != "" {
		engine.TxOf(r.c).AllowLarge() // each request has the run's ID several times
		extension.ActAs(r.c, r.h.start.Caller)
		call.Task = entity.SendEncoded(r.c, entity.Encoded{Type: call.Type, Method: call.Method, Arg: call.Arg}, call.ID, r.m.kind.answered)
		call.Arg = nil
	}
	command(r).emit(e)
}

// fitsBeside reports whether one event has room for a run's first input and that of its next turn.
func fitsBeside(start *started, input []byte) bool {
	first := start.firstInput()
	return first == nil || len(first.Input)+len(first.Empties)+len(input) <= entity.MaxTaskData
}

// nextTurn completes an execution's event, which has the input and the version.
func nextTurn(h *history, e *continued, p payloads) (_ *continued, err error) {
	next := *h.start
	if next.Digest == nil {
		next.Digest, err = p.fingerprint(next.Input)
	}
	if p.startOnSignal && fitsBeside(h.start, e.Input) {
		next.First = h.start.firstInput()
	} else {
		next.First = nil
	}
	for _, s := range h.steps {
		next.TookSignals = next.TookSignals || s.signal != nil && s.returned == nil
	}
	next.FirstStart = next.firstStart()
	next.At = max(e.At, next.At+1) // it is part of the steps' keys
	next.Input, next.Version = e.Input, e.Version
	next.Empties = nil // the new input has them
	next.Turn++
	if err == nil && h.start.Turn > 0 {
		err = p.renewKeys(&next)
	}
	return &continued{next}, err
}
