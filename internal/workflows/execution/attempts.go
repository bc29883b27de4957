package execution

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/workflows/definition"
	"github.com/troupe-go/troupe/internal/workflows/function"
	"github.com/troupe-go/troupe/internal/workflows/planner"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/internal/workflows/scheduler"
	"github.com/troupe-go/troupe/wire"
)

// This file runs the attempts of steps, and gets the permits that limited steps need. An attempt's
// goroutine never touches the history. It turns its outcome into an event, which the execution's
// goroutine receives and stores.

// attempts runs the functions of an execution's steps.
type attempts struct {
	host      *runentity.Host
	run       work.Run
	ctx       context.Context
	admission *admission
	over      chan struct{} // closed once it takes no more results

	running  int // those whose result has not arrived
	results  chan attemptResult
	unstored []attemptResult
	pages    []*scheduler.Op // of sweeps, among the running
	unclean  bool            // an attempt has ended with nothing to store
}

type attemptResult struct {
	op      *scheduler.Op
	event   runlog.Event // *runlog.Ended or *runlog.Retrying; nil if there is nothing to store
	problem error
}

// start begins an attempt of a branch's step, unless that has just lost its permit.
func (a *attempts) start(f *function.Function, b *scheduler.Branch) {
	h, o, host := f.History, b.Waiting, a.host
	var release func()
	if o.Policy.Need.Limit != "" && !o.Settling.Requested() {
		release = a.admission.take(o)
		if release == nil {
			return
		}
	}
	if release != nil && o.Prepare != nil { // the items of a page take their own permits
		release()
		release = nil
	}
	e := &runlog.Ended{StepInfo: b.Info(), Began: runlog.Now(), Attempt: 1}
	if s := h.Steps[o.Name]; s.Failures() > 0 {
		e.Began, e.Attempt = s.Began(), s.Failures()+1
	}
	typ := host.Type.TypeName
	attempt := &work.Attempt{
		Key: runlog.StepKey(host.Node.Name(), typ, a.run.ID, h, o.Name), Number: e.Attempt, Timeout: o.Policy.Timeout, Components: host.Node.Component,
		Chain: host.Chain, Message: intercept.Message{Type: typ, ID: a.run.ID, Name: o.Name}, Metadata: h.Start.Metadata, Need: o.Policy.Need,
		Caller: h.Start.Caller, Stuck: func(err error) { host.Monitor.Stuck(a.run.ID, err) }, Release: release, Stopping: o.Settling.BeginAttempt(),
		Began: max(h.Start.At, b.Rank.Clock.At), // a step's start is not stored, but it follows all that its branch has waited for
	}
	ctx, interrupt := context.WithCancelCause(a.ctx)
	o.Interrupt = interrupt
	isPage := o.Prepare != nil
	if isPage {
		var wanted context.Context
		wanted, o.WindDown = context.WithCancel(ctx)
		o.Do, attempt.Grace = o.Prepare(a.run, b.Info(), wanted), work.Century // it abandons its own items, and then stores the rest
		a.pages = append(a.pages, o)
	}
	do := runentity.NewStepOutput(host, a.run, h, o.Name, e.Attempt).Around(o.Do)
	fresh := o.HasUndo && !f.MayHaveAttempted(o.Name)
	a.running++
	go func() {
		defer interrupt(nil)
		subject := work.Subject{Name: o.Name, Caller: host.Caller(a.run.ID)}
		defer host.Monitor.Begin(subject, attempt)()
		began := time.Now()
		attempt.Run(ctx, do, func(value []byte, err error) {
			if misuse := f.Misuse.Load(); misuse != nil { // the step may have lost one of its goroutines
				value, err = nil, misuse
			}
			e.Result, e.Fresh = value, fresh && err != nil
			if !isPage { // a sweep records its items
				host.MeasureStep(ctx, a.run.ID, o.Name, began, attempt, err)
			}
			result := a.judge(attempt.In(ctx), o, subject, e, err, context.Cause(ctx))
			select {
			case a.results <- result:
			case <-a.over:
			}
		})
	}()
}

// judge turns the end of an attempt into the event to store. It runs beside the execution. cause is
// that of the attempt's context.
func (a *attempts) judge(ctx context.Context, o *scheduler.Op, subject work.Subject, e *runlog.Ended, err, cause error) attemptResult {
	monitor := a.host.Monitor
	_, panicked := errors.AsType[*work.Panic](err)
	_, tooLarge := errors.AsType[definition.Unstorable](err)
	permanent := entity.IsPermanent(err)
	e.At = runlog.Now()
	switch {
	case err == nil:
		monitor.Count(subject, work.Succeeded)
		e.Keys = o.Keys
		return attemptResult{o, e, nil}
	case a.ctx.Err() != nil:
		monitor.Count(subject, work.Interrupted)
		return attemptResult{op: o}
	case tooLarge:
		monitor.Count(subject, work.Failed)
		failed := failedAttempt(e, err)
		failed.Unstorable = true
		return attemptResult{o, failed, nil}
	case o.Settling.ConfirmedBy(err):
		monitor.Count(subject, work.Cancelled)
		e.Error = wire.AppendError(nil, err)
		return attemptResult{o, e, nil}
	case cause != nil && (!permanent || errors.Is(err, runlog.ErrInterrupted)):
		monitor.Count(subject, work.Cancelled)
		e.Error = wire.AppendError(nil, cause)
		return attemptResult{o, e, nil}
	case panicked:
		monitor.Count(subject, work.Failed)
		return attemptResult{op: o, problem: fmt.Errorf("step %q: %w", o.Name, err)}
	}
	delay, retry := planner.RetryDelay(o.Policy, e.Attempt, time.Since(time.UnixMicro(e.Began)), rand.Float64(), err)
	var result runlog.Event = e
	polls := retry && runentity.IsPoll(err)
	if retry {
		monitor.Retry(subject, e.Attempt, delay, err, polls)
		err = fmt.Errorf("%.300v", err.Error())
		failed := failedAttempt(e, err)
		failed.Due, result = e.At+delay.Microseconds(), failed
	} else {
		e.Error, e.Root, e.Permanent = wire.AppendError(nil, err), runlog.RootOf(err), permanent
		monitor.Count(subject, work.Failed)
		monitor.GaveUp()
	}
	if !polls && !runlog.IsRejection(e.Error) {
		a.host.Warnings.WarnContext(ctx, "step failed", "failed", slog.String("run", subject.Caller), slog.String("step", o.Name),
			slog.Int("attempt", e.Attempt), slog.Bool("retry", retry), slog.Any("error", err))
	}
	return attemptResult{o, result, nil}
}

// failedAttempt returns the event for an attempt that does not end its step.
func failedAttempt(e *runlog.Ended, err error) *runlog.Retrying {
	return &runlog.Retrying{Header: e.Header, StepInfo: e.StepInfo, Began: e.Began, Attempt: e.Attempt, Error: wire.AppendError(nil, err)}
}

// collect takes the results that have arrived, and reports whether there were any.
func (a *attempts) collect(f *function.Function) (some bool) {
	for a.running > 0 {
		select {
		case r := <-a.results:
			a.take(f, r)
			some = true
		default:
			return some
		}
	}
	return some
}

// take gives a result to the function. The branch of a step that has ended can go on at once.
func (a *attempts) take(f *function.Function, r attemptResult) {
	a.note(r)
	switch e := r.event.(type) {
	case *runlog.Ended:
		r.op.Interrupt = nil
		f.Assume(e)
	case *runlog.Retrying:
		f.Store(e)
	default:
		f.Fail(r.problem)
	}
}

// takeAnswer is take for the end of a call.
func (a *attempts) takeAnswer(f *function.Function, e *runlog.Ended) {
	e.Kind = runlog.KindCall
	a.unstored = append(a.unstored, attemptResult{op: new(scheduler.Op), event: e})
	f.Assume(e)
}

func (a *attempts) note(r attemptResult) {
	a.running--
	a.pages = slices.DeleteFunc(a.pages, func(o *scheduler.Op) bool { return o == r.op })
	if r.event == nil {
		a.unclean = true
	} else {
		a.unstored = append(a.unstored, r)
	}
}

// ahead reports whether the function has results that are not stored.
func (a *attempts) ahead() bool { return len(a.unstored) > 0 }

// stored records that all results are.
func (a *attempts) stored() {
	for _, r := range a.unstored {
		r.op.Interrupt = nil
	}
	a.unstored = nil
}

// windDown asks the pages of sweeps to end.
func (a *attempts) windDown() {
	for _, o := range a.pages {
		o.WindDown()
	}
}

// drain waits for the attempts that run, and returns the results that are not stored. It asks every
// second whether they are still wanted.
func (a *attempts) drain(wanted func() bool) (events []runlog.Event) {
	a.windDown()
	for waiting := true; waiting && a.running > 0; {
		select {
		case r := <-a.results:
			a.note(r)
		case <-time.After(time.Second):
			waiting = wanted()
		case <-a.run.Reporting.Done():
			waiting = false
		}
	}
	a.unclean = a.unclean || a.running > 0
	for _, r := range a.unstored {
		events = append(events, r.event)
	}
	return events
}

const (
	// permitLinger is how long an execution keeps its slot for a permit, unless other runs wait for that slot. A
	// free permit arrives sooner.
	permitLinger = int64(50 * time.Millisecond / time.Microsecond)
	// keepPermit is how long a permit outlasts its attempt, at most, until the run has asked for the next one.
	keepPermit = 50 * time.Millisecond
)

// An admission gets the permits for the limited steps of an execution.
//
// A run that has nothing to do but to wait for them is parked. It has no execution, and keeps the status and
// the marker of a running one, so any node and any release resumes it after a crash.
type admission struct {
	host    *runentity.Host
	run     work.Run
	changed <-chan struct{} // nil until the run has a ticket
	taken   []*permit
	askedAt int64 // when it has last asked for a permit or released one, or 0
	parked  bool
}

// A permit belongs to one attempt.
type permit struct {
	op       *scheduler.Op
	release  func()
	deadline atomic.Pointer[time.Timer] // set once the attempt's function has returned
}

func newAdmission(host *runentity.Host, run work.Run) *admission {
	a := &admission{host: host, run: run}
	if host.Runner.Permits.Has(run.ID) {
		a.open()
	}
	return a
}

func (a *admission) open() {
	if a.changed == nil {
		a.changed = a.host.Runner.Permits.Open(a.run)
	}
}

func (a *admission) close() {
	if a.changed == nil {
		return
	}
	if !a.parked {
		a.host.Runner.Permits.Drop(a.run.ID)
	}
	a.host.Runner.Permits.Close(a.run.ID)
}

// wake has the function look at the queued branches that have got a permit, or at all if they have lost their tickets.
func (a *admission) wake(f *function.Function) {
	if f.Queued() == 0 {
		return
	}
	granted, tickets := a.host.Runner.Permits.Granted(a.run.ID)
	if tickets < f.Queued() {
		f.DequeueAll()
	}
	for _, name := range granted {
		f.Dequeue(name)
	}
}

// admit starts the plan's limited steps that have a permit, if mayStart is set, and queues the others. While
// a decision is pending, that may cancel them, and the plan may lack some.
func (a *admission) admit(f *function.Function, p *planner.Plan, pending, mayStart bool) {
	permits := a.host.Runner.Permits
	if a.changed != nil && !pending && f.Queued() == 0 {
		names := map[string]bool{}
		for _, b := range p.Limited {
			names[b.Waiting.Name] = true
		}
		permits.Keep(a.run.ID, names)
	}
	var waiting []*scheduler.Branch
	for _, b := range p.Limited {
		switch standing := a.ask(f.History, b); {
		case pending:
			waiting = append(waiting, b)
		case standing == work.Granted && mayStart:
			p.Start(b)
		case standing == work.Queued:
			f.Enqueue(b)
		default:
			waiting = append(waiting, b)
		}
	}
	p.Limited = waiting
	if !pending {
		f.SetIdleAside()
	}
	a.releaseEnded()
	if !f.WaitsForPermit(p) {
		return
	}
	p.Busy = p.Busy || pending
	if mayStart && a.host.Runner.Queued() == 0 {
		p.LingerTo = max(p.LingerTo, a.askedAt+permitLinger)
	}
}

func (a *admission) ask(h *runlog.History, b *scheduler.Branch) work.Standing {
	a.open()
	o := b.Waiting
	if !o.Asked {
		o.Asked, a.askedAt = true, runlog.Now()
	}
	return a.host.Runner.Permits.Ask(a.run.ID, work.Want{
		Subject: work.Subject{Name: o.Name, Caller: a.host.Caller(a.run.ID)}, Need: o.Policy.Need,
		Since: function.Reached(h, b), Age: h.Age(), Retry: h.Steps[o.Name].Failures() > 0,
	})
}

// take returns nil unless a step has a permit. Call returned once its function has returned.
//
// The permit is released only after the step that follows has asked for one. Otherwise a younger run, or a key
// that holds more, would get it each time.
func (a *admission) take(o *scheduler.Op) (returned func()) {
	o.Asked = false
	p := &permit{op: o, release: a.host.Runner.Permits.Take(a.run.ID, o.Name)}
	if p.release == nil {
		return nil
	}
	a.taken = append(a.taken, p)
	return func() { p.deadline.Store(time.AfterFunc(keepPermit, p.release)) }
}

// releaseEnded releases the permits of the attempts whose results the function has had.
func (a *admission) releaseEnded() {
	running := a.taken[:0]
	for _, p := range a.taken {
		deadline := p.deadline.Load()
		if deadline == nil || p.op.Interrupt != nil {
			running = append(running, p)
			continue
		}
		deadline.Stop()
		p.release()
		a.askedAt = runlog.Now()
	}
	a.taken = running
}
