package task

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/send"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/stream"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/wire"
)

// WaitKind is the kind of the entries in troupe.Node.Why for failing or stuck tasks.
const WaitKind troupe.WaitKind = "task"

// An executor makes the attempts of one kind of task on one node.
type executor struct {
	kind *Kind
	site *running.Site
	self int64        // the UID of its node
	gate *builds.Gate // nil unless the declaration has changed

	work    atomic.Pointer[encodedFunc] // nil on a node without the function; a Sandbox can replace it
	runner  *work.Runner                // has the slots, and calls do for each task that is ready
	cancels cancellations
	locals  localAttempts
	streams *stream.Owner
	started atomic.Int64 // the last result of nextStart

	monitor *work.Monitor // tells operators of the attempts
	series  *outcomes.Series

	tasks *send.Client  // of the tasks' entities; nil if their Join has failed
	ready chan struct{} // closed once tasks is set
}

func newExecutor(k *Kind, n inbox.Node, f Func) *executor {
	e := &executor{kind: k, self: n.ID().UID, site: running.NewSite(k.typ, n, n.ID()), ready: make(chan struct{})}
	e.work.Store(k.encoded(f))
	e.runner = work.New(work.Config{
		Node: n, Type: k.typ.Name, Parallel: k.parallel, Do: e.do,
		Locate: func(id string) (troupe.ID, error) { return e.tasks.Locate(id) },
	})
	e.cancels = cancellations{local: e.local, gone: e.claimEnds, runs: map[string]*cancellable{}}
	e.locals = localAttempts{e: e, inbox: inbox.Of(n), running: map[string]*localAttempt{}}
	e.monitor = work.NewMonitor(e.runner, k.name, fmt.Sprintf("tasks %q", k.name), WaitKind)
	e.series = outcomes.Of(n.Component).Series(outcomes.Task, k.typ.Name, "")
	e.streams = newStreamOwner(e, n)
	return e
}

// nextStart returns the time of a limited task's start. It rises, so that the tasks of one method
// keep their order.
func (e *executor) nextStart() int64 {
	for {
		last := e.started.Load()
		next := max(last+1, time.Now().UnixMicro())
		swapped := e.started.CompareAndSwap(last, next)
		if swapped {
			return next
		}
	}
}

// do claims a task, and makes an attempt if it gets the claim. It has one of the runner's slots
// until it returns.
func (e *executor) do(run work.Run) {
	claim, release := e.kind.claim, e.runner.Permits.Take(run.ID, run.ID)
	if release != nil {
		claim = e.kind.claimPermitted
		defer release()
	}
	defer e.monitor.Stuck(run.ID, nil)
	ctx, remove := e.cancels.add(run)
	defer remove()
	a, err := work.Insist(run.Working, func() (attempt, error) { return claim.Call(run.Working, e.tasks, run.ID, run.Claim) }, e.retry(run))
	if err != nil { // the claim may be stored
		e.report(run.Reporting, run, a, report{Interrupted: true})
	} else if a.Number > 0 {
		e.monitor.Stuck(run.ID, nil)
		e.cancels.claimed(run.ID)
		e.attempt(ctx, run, a, release, func(ctx context.Context, r *report) {
			if r != nil {
				e.report(ctx, run, a, *r)
			}
		})
	}
}

// retry returns a function that reports whether a failed call to a task's entity is worth
// repeating. An entity that cannot be read frees its slot, and is tried again at the next scan.
func (e *executor) retry(run work.Run) func(error) bool {
	return func(err error) bool {
		e.monitor.Stuck(run.ID, err)
		return !errors.Is(err, transport.ErrTooLarge) && !errors.Is(err, persist.ErrUnreadable) && !errors.Is(err, callerr.ErrUnknownMethod)
	}
}

// attempt runs the function, and passes its report to conclude, or nil if the task was cancelled. A
// function that ignores its context is reported without waiting for it, but keeps its slot until it
// returns. release, which may be nil, frees its permit.
func (e *executor) attempt(ctx context.Context, run work.Run, a attempt, release func(), conclude func(context.Context, *report)) {
	call := work.Attempt{
		Key: run.ID, Number: a.Number, Began: a.Began, Timeout: e.kind.policy.Timeout, Components: e.site.Components,
		Chain: e.site.Chain, Message: intercept.Message{Type: e.site.Name, ID: run.ID, Name: e.kind.name, Durable: true}, Metadata: a.Metadata,
		Caller: a.Request.Caller, Release: release, Stuck: func(err error) { e.monitor.Stuck(run.ID, err) },
	}
	if a.Request.Need != nil {
		call.Need = *a.Request.Need
	}
	defer e.monitor.Begin(a.Request.Subject(), &call)()
	if e.gate != nil && e.gate.Await(ctx) != nil { // a task that begins beside its caller needs no entity
		if release != nil {
			release()
		}
		work.Backoff(ctx, 0)
		conclude(run.Reporting, &report{Interrupted: true})
		return
	}
	f, unready := e.prepare(message.TaskID(run.ID), a.Request.Arg)
	_, lacksField := errors.AsType[*builds.LossError](unready)
	if codecwait.Is(unready) && !lacksField { // the wait for a deployment could last for days, so it takes no slot
		e.awaitCodec(ctx, &call, a.Request.Arg)
		conclude(run.Reporting, &report{Interrupted: true})
		return
	}
	began := time.Now()
	value, returned, err := call.Do(ctx, e.newOutput(run, a).Around(func(ctx context.Context) ([]byte, error) {
		if unready != nil {
			return nil, unready
		}
		value, err := work.Simulate(ctx, e.site.Simulation, &e.kind.policy, true, f)
		return value, engine.Portable(err, false)
	}))
	if err == nil || ctx.Err() == nil {
		e.series.Add(callerr.AttemptOutcome(err).OfAttempt(a.Number), run.ID, err, time.Since(began), call.Timeout)
	}
	if cause := context.Cause(ctx); errors.Is(cause, errTaskCancelled) {
		e.monitor.Count(a.Request.Subject(), work.Cancelled)
		conclude(run.Reporting, nil)
	} else {
		conclude(call.In(run.Reporting), new(e.judge(call.In(ctx), value, err, cause)))
	}
	wake.Await(run.Reporting, returned)
}

// awaitCodec frees an attempt's permit, and waits until its argument can be decoded.
func (e *executor) awaitCodec(ctx context.Context, call *work.Attempt, arg []byte) {
	if call.Release != nil {
		call.Release()
	}
	work.Backoff(ctx, 0)
	_ = codecwait.Retry(ctx, call.Stuck, func() error { // the next attempt meets another error again
		_, err := e.prepare(message.TaskID(call.Key), arg)
		return err
	})
}

// prepare returns the call of the task's function with an argument.
func (e *executor) prepare(id message.TaskID, arg []byte) (func(context.Context) ([]byte, error), error) {
	f := e.work.Load()
	if f == nil {
		return nil, fmt.Errorf("node %v has the role of task %s, but has joined it without a function", e.site.Node, e.kind.name)
	}
	return (*f)(e.site, id, arg)
}

// local reports whether a task's entity belongs to this node. In a Sandbox all do.
func (e *executor) local(id string) bool {
	owner, _ := e.tasks.Locate(id)
	return owner == e.site.Node || e.tasks.Region == nil
}

// claimEnds waits until a run no longer has its task's claim. It returns false if ctx ends first.
func (e *executor) claimEnds(ctx context.Context, run work.Run) bool {
	for u, err := range e.kind.claimed.Watch(ctx, e.tasks, run.ID, spec.None{}, 0) {
		if err == nil && u.Value != run.Claim {
			return true
		}
	}
	return false
}

// judge returns the report of an attempt. cause is that of its context, apart from the timeout.
func (e *executor) judge(ctx context.Context, value []byte, err, cause error) report {
	if p, ok := errors.AsType[*work.Panic](err); ok {
		err = callerr.Permanent(fmt.Errorf("task %s %w", e.kind.name, p))
		e.site.Warnings.WarnContext(ctx, "task panicked", "panic", slog.Any("error", err), slog.String("stack", string(p.Stack)))
	}
	switch {
	case err == nil:
		return report{Value: value}
	case cause != nil:
		return report{Interrupted: true}
	}
	return report{Error: wire.AppendError(nil, err), Permanent: callerr.IsPermanent(err) || errors.Is(err, work.ErrLastAttempt), After: work.DelayOf(err)}
}

// submit gives a report to the task's entity, or leaves it in the inbox if no node hosts that any
// more.
func (e *executor) submit(ctx context.Context, run work.Run, r report) (verdict, error) {
	calling, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(run.Calling, cancel)()
	v, err := work.Insist(calling, func() (verdict, error) { return e.kind.finish.Call(calling, e.tasks, run.ID, r) }, e.retry(run))
	if err != nil && run.MustPost() {
		err = e.tasks.SendDurable(ctx, e.kind.finish.Bind(r), run.ID)
	}
	return v, err
}

// report submits a report, and records it for operators. A result that is too large for a link
// becomes a permanent error.
func (e *executor) report(ctx context.Context, run work.Run, a attempt, r report) {
	r.Claim = run.Claim
	v, err := e.submit(ctx, run, r)
	switch {
	case errors.Is(err, transport.ErrTooLarge) && r.Value != nil:
		e.report(ctx, run, a, report{Error: wire.AppendError(nil, err), Permanent: true})
	case a.Number == 0:
	case err != nil || r.Interrupted:
		e.monitor.Count(a.Request.Subject(), work.Interrupted)
	case r.Error == nil:
		e.monitor.Count(a.Request.Subject(), work.Succeeded)
	default:
		failure := wire.DecodeError(r.Error)
		isOrdinary := (r.Permanent || r.After > 0) && callerr.IsPermanent(failure) // an Error is a rejection, or with RetryAfter a poll
		if v.Retry > 0 {
			e.monitor.Retry(a.Request.Subject(), a.Number, v.Retry, failure, isOrdinary)
		} else {
			e.monitor.Count(a.Request.Subject(), work.Failed)
		}
		if isOrdinary {
			return
		}
		if v.Accepted && v.Retry == 0 {
			e.series.GiveUp()
		}
		e.site.Warnings.WarnContext(ctx, "task attempt failed", "failed", slog.String("task", run.ID), slog.String("entity", a.Request.Subject().Caller),
			slog.Int("attempt", a.Number), slog.Bool("retry", v.Retry > 0), slog.Any("error", failure))
	}
}
