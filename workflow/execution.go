package workflow

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/internal/work"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/wire"
)

// An execution runs a run's function from its start until it finishes, stalls or is suspended.
type execution struct {
	m    *manager
	run  work.Run
	ctx  context.Context // of its steps; ends with it
	over chan struct{}   // closed once it takes no more results
	h    history
	f    *function
	seq  int64

	running  int // steps whose result has not arrived
	results  chan attemptResult
	finished []attemptResult // not yet stored
	unclean  bool            // an attempt has ended with nothing to store
	heads    chan int64      // nil until it watches the entity
}

type attemptResult struct {
	op      *op
	event   event // zero if there is nothing to store
	problem error
}

func (m *manager) execute(run work.Run) {
	ctx, cancel := context.WithCancel(run.Working)
	defer cancel()
	defer m.monitor.Stuck(run.ID, nil)
	x := &execution{m: m, run: run, ctx: ctx, over: make(chan struct{}), results: make(chan attemptResult)}
	defer close(x.over)
	held, err := x.call(run.Working, func() (news, error) { return m.kind.claim(run.Working, m.client, run.ID, run.Claim) })
	if held {
		x.f = &function{def: m.declared.Load(), node: m.node, id: run.ID, h: &x.h, initial: len(x.h.log), names: map[string]bool{}}
		x.f.yielded = make(chan struct{}, 1)
		x.f.spawn(nil, x.f.main).unsure = x.h.unclean
		err = x.loop()
		go x.f.end()
	}
	if err != nil {
		x.giveUp(err)
	}
}

// call makes a call of the entity, and updates the copy of its history. held is false once the
// execution is over.
func (x *execution) call(ctx context.Context, first func() (news, error)) (held bool, err error) {
	for next := first; ; {
		n, err := work.Insist(ctx, next, x.retry)
		if x.m.monitor.Stuck(x.run.ID, nil); err != nil || !n.Held {
			return false, err
		}
		for _, e := range n.Events {
			x.h.apply(e)
		}
		if x.seq = n.Seq; len(x.h.log) == n.Total {
			return true, nil
		}
		next = x.recorder(ctx, progress{})
	}
}

func (x *execution) recorder(ctx context.Context, p progress) func() (news, error) {
	p.Claim, p.Known = x.run.Claim, len(x.h.log)
	return func() (news, error) { return x.m.kind.record(ctx, x.m.client, x.run.ID, p) }
}

func (x *execution) retry(err error) bool {
	x.m.monitor.Stuck(x.run.ID, err)
	return entity.OutcomeOf(err) != entity.Rejected && !errors.Is(err, transport.ErrTooLarge) && !errors.Is(err, persist.ErrUnreadable)
}

// loop returns an error if it could not end the execution in the entity.
func (x *execution) loop() error {
	for f := x.f; x.ctx.Err() == nil && f.run(x.ctx); {
		if f.problem == nil && f.unblock() {
			continue
		}
		var p plan
		if f.problem == nil && f.outcome == nil {
			p = decide(&x.h, f.branches, now(), f.catchingUp())
			f.fail(p.problem)
		}
		if f.problem != nil {
			p = plan{}
		}
		report := x.progress(&p)
		if len(report.Events) > 0 || report.Suspend {
			if held, err := x.call(x.ctx, x.recorder(x.ctx, report)); !held {
				return err
			}
			if x.stored(len(report.Events)) {
				continue // the run may have been cancelled while the steps ran
			}
		}
		for _, b := range p.starts {
			x.start(b)
		}
		if len(report.Events) == 0 && !report.Suspend && x.wait(&p) {
			if held, err := x.call(x.ctx, x.recorder(x.ctx, progress{})); !held {
				return err
			}
		}
	}
	return work.ErrStopping
}

// progress returns the next commit. Compensations wait for one that is needed anyway.
func (x *execution) progress(p *plan) (r progress) {
	f := x.f
	for _, result := range x.finished {
		r.Events = append(r.Events, result.event)
	}
	rest := p.events
	switch {
	case x.running > 0:
	case f.problem != nil:
		rest = []event{stall(f.problem)}
		rest[0].Clean = !x.unclean
		x.m.logStall(x.run.ID, f.problem)
	case f.outcome != nil:
		rest = []event{*f.outcome}
	default:
		r.Suspend, r.Due = p.suspends(), p.due
	}
	if len(r.Events)+len(rest) > 0 || r.Suspend || slices.ContainsFunc(f.unstored, func(e event) bool { return e.Kind == failing }) {
		all := slices.Concat(r.Events, f.unstored, rest)
		r.Events = page(all)
		r.Suspend = r.Suspend && len(r.Events) == len(all)
		if len(x.finished) > 0 { // the plan was made without the events that arrived during the steps
			r.Ahead = max(0, len(r.Events)-(len(all)-len(p.events)))
		}
	}
	return r
}

// stored forgets the first n events of progress, and reports whether any was the result of an
// attempt. The plan's are decided again if they were left out.
func (x *execution) stored(n int) bool {
	results := min(n, len(x.finished))
	for _, r := range x.finished[:results] {
		r.op.running = false
	}
	x.finished, x.f.unstored = x.finished[results:], x.f.unstored[min(n-results, len(x.f.unstored)):]
	return results > 0
}

// wait blocks until there may be something to do, and reports whether the entity has news.
func (x *execution) wait(p *plan) (changed bool) {
	var due <-chan time.Time
	if next := p.next(); next != 0 {
		due = time.After(time.Until(time.UnixMicro(next)))
	}
	if p.external && x.heads == nil {
		x.heads = make(chan int64, 1)
		go x.watch(x.seq)
	}
	select {
	case r := <-x.results:
		for more := true; more; {
			if x.take(r); x.running == 0 {
				break
			}
			select {
			case r = <-x.results:
			default:
				more = false
			}
		}
	case seq := <-x.heads:
		return seq > x.seq
	case <-due:
	case <-x.ctx.Done():
	}
	return false
}

// take lets the branch of a step that has ended go on, so that one commit stores the result together
// with what follows it. Nothing takes effect before that commit.
func (x *execution) take(r attemptResult) {
	if x.running--; r.event.Kind != "" {
		x.finished = append(x.finished, r)
	} else {
		x.unclean = true
		x.f.fail(r.problem)
	}
	if r.event.Kind == ended {
		x.h.assume(r.event)
		r.op.running = false
	}
}

func (x *execution) watch(after int64) {
	for head, err := range x.m.client.Heads(x.ctx, x.run.ID, after) {
		if err != nil {
			head.Seq = math.MaxInt64 // the entity's answer ends the execution if the run is gone
		}
		select {
		case x.heads <- head.Seq:
		case <-x.ctx.Done():
			return
		}
	}
}

// start begins an attempt of a branch's step.
func (x *execution) start(b *branch) {
	o := b.waiting
	e := event{Kind: ended, Step: o.name, StepKind: KindStep, Undo: b.undo, Began: now(), Number: 1}
	if s := x.h.steps[o.name]; s != nil {
		e.Began, e.Number = s.first.Began, s.failures+1
	}
	typ, first := TypePrefix+x.m.kind.name, &x.h.log[0]
	key := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %d %q", x.m.node.Name(), typ, x.run.ID, first.At, o.name))
	a := &work.Attempt{
		Key: fmt.Sprintf("%x", key[:16]), Number: e.Number, Timeout: o.policy.Timeout, Components: x.m.node.Component,
		Chain: x.m.chain, Message: intercept.Message{Type: typ, ID: x.run.ID, Name: o.name}, Metadata: first.Metadata,
	}
	o.running = true
	x.running++
	go func() {
		subject := work.Subject{Name: o.name, Caller: x.m.caller(x.run.ID)}
		defer x.m.monitor.Begin(subject, a.Number, a.Timeout)()
		value, returned, err := a.Do(x.ctx, o.do)
		e.Data = value
		select {
		case x.results <- x.judge(o, subject, e, err):
		case <-x.over:
		}
		select {
		case <-returned:
		case <-x.run.Reporting.Done():
		}
	}()
}

// judge turns the end of an attempt into the event to store. It runs on the attempt's goroutine.
func (x *execution) judge(o *op, subject work.Subject, e event, err error) attemptResult {
	monitor := x.m.monitor
	_, panicked := errors.AsType[*work.Panic](err)
	switch _, tooLarge := errors.AsType[unstorable](err); {
	case err == nil:
		monitor.Count(subject, work.Succeeded)
		return attemptResult{o, e, nil}
	case x.ctx.Err() != nil:
		monitor.Count(subject, work.Interrupted)
		return attemptResult{op: o}
	case panicked || tooLarge:
		monitor.Count(subject, work.Failed)
		return attemptResult{op: o, problem: fmt.Errorf("step %q: %w", o.name, err)}
	}
	delay, retry := o.policy.Retry(e.Number, time.Since(time.UnixMicro(e.Began)), rand.Float64())
	if retry = retry && !entity.IsPermanent(err); retry {
		monitor.Retry(subject, e.Number, delay, err)
		e.Kind, e.Due, err = retrying, now()+delay.Microseconds(), fmt.Errorf("%.300v", err.Error())
	} else {
		monitor.Count(subject, work.Failed)
		monitor.GaveUp()
	}
	x.m.warnings.Warn("step failed", "failed", slog.String("run", subject.Caller), slog.String("step", o.name),
		slog.Int("attempt", e.Number), slog.Bool("retry", retry), slog.Any("error", err))
	e.Error = wire.AppendError(nil, err)
	return attemptResult{o, e, nil}
}

// giveUp stores the results that it can, and then releases the run or, unless its node is stopping,
// stalls it. A branch may still be running, so it changes none of the function's data.
func (x *execution) giveUp(cause error) {
	last, ctx := event{Kind: released}, x.run.Reporting
	if x.run.Working.Err() == nil {
		last = stall(fmt.Errorf("store the run's progress: %w", cause))
	}
	for ; x.running > 0 && ctx.Err() == nil; x.running-- {
		select {
		case r := <-x.results:
			x.finished = append(x.finished, r)
		case <-ctx.Done():
		}
	}
	var events []event
	for _, r := range x.finished {
		if r.event.Kind != "" {
			events = append(events, r.event)
		}
	}
	for events = append(events, last); len(events) > 0; events = events[len(page(events)):] {
		_, _ = work.Insist(ctx, x.recorder(ctx, progress{Events: page(events)}), x.retry) // the marker has it resumed
	}
}
