package workflow

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/wire"
)

// attempts runs the functions of an execution's steps.
type attempts struct {
	m         *manager
	run       work.Run
	ctx       context.Context
	admission *admission
	over      chan struct{} // closed once it takes no more results

	running  int // those whose result has not arrived
	results  chan attemptResult
	unstored []attemptResult
	pages    []*op // of sweeps, among the running
	unclean  bool  // an attempt has ended with nothing to store
}

type attemptResult struct {
	op      *op
	event   event // *ended or *retrying; nil if there is nothing to store
	problem error
}

func newAttempts(ctx context.Context, m *manager, run work.Run, permits *admission) *attempts {
	return &attempts{m: m, run: run, ctx: ctx, admission: permits, over: make(chan struct{}), results: make(chan attemptResult)}
}

func (a *attempts) close() { close(a.over) }

// stepKey returns the idempotency key of a step. It is stored by outside services.
func stepKey(cluster, typ, id string, h *history, name string) string {
	text := make([]byte, 0, 256)
	for _, part := range [...]string{cluster, typ, id} {
		text = append(strconv.AppendQuote(text, part), ' ')
	}
	text = append(strconv.AppendInt(text, h.start.At, 10), ' ')
	text = strconv.AppendQuote(text, name)
	if e := h.resets[name]; e != nil && e.KeyChanges > 0 {
		text = strconv.AppendUint(append(text, ' '), e.KeyChanges, 10)
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:16])
}

// start begins an attempt of a branch's step, unless that has just lost its permit.
func (a *attempts) start(f *function, b *branch) {
	h, o, m := f.h, b.waiting, a.m
	var release func()
	if o.policy.Need.Limit != "" && !o.settling.requested() {
		release = a.admission.take(o)
		if release == nil {
			return
		}
	}
	if release != nil && o.prepare != nil { // the items of a page take their own permits
		release()
		release = nil
	}
	e := &ended{stepInfo: b.info(), Began: now(), Attempt: 1}
	if s := h.steps[o.name]; s.failures() > 0 {
		e.Began, e.Attempt = s.began(), s.failures()+1
	}
	typ := TypePrefix + m.kind.name
	attempt := &work.Attempt{
		Key: stepKey(m.node.Name(), typ, a.run.ID, h, o.name), Number: e.Attempt, Timeout: o.policy.Timeout, Components: m.node.Component,
		Chain: m.chain, Message: intercept.Message{Type: typ, ID: a.run.ID, Name: o.name}, Metadata: h.start.Metadata,
		Caller: h.start.Caller, Stuck: func(err error) { m.monitor.Stuck(a.run.ID, err) }, Release: release, Stopping: o.settling.beginAttempt(),
	}
	ctx, interrupt := context.WithCancelCause(a.ctx)
	o.interrupt = interrupt
	if o.prepare != nil {
		var wanted context.Context
		wanted, o.windDown = context.WithCancel(ctx)
		o.do, attempt.Grace = o.prepare(a, b.info(), wanted), work.Century // it abandons its own items, and then stores the rest
		a.pages = append(a.pages, o)
	}
	do := newStepOutput(m, a.run, h, o.name, e.Attempt).Around(o.do)
	a.running++
	go func() {
		defer interrupt(nil)
		subject := work.Subject{Name: o.name, Caller: m.caller(a.run.ID)}
		defer m.monitor.Begin(subject, attempt.Number, attempt.Timeout)()
		attempt.Run(ctx, do, func(value []byte, err error) {
			if misuse := f.misuse.Load(); misuse != nil { // the step may have lost one of its goroutines
				value, err = nil, misuse
			}
			e.Result = value
			result := a.judge(o, subject, e, err, context.Cause(ctx))
			select {
			case a.results <- result:
			case <-a.over:
			}
		})
	}()
}

// judge turns the end of an attempt into the event to store. It runs beside the execution. cause is
// that of the attempt's context.
func (a *attempts) judge(o *op, subject work.Subject, e *ended, err, cause error) attemptResult {
	monitor := a.m.monitor
	_, panicked := errors.AsType[*work.Panic](err)
	_, tooLarge := errors.AsType[unstorable](err)
	permanent := entity.IsPermanent(err)
	e.At = now()
	switch {
	case err == nil:
		monitor.Count(subject, work.Succeeded)
		return attemptResult{o, e, nil}
	case a.ctx.Err() != nil:
		monitor.Count(subject, work.Interrupted)
		return attemptResult{op: o}
	case tooLarge:
		monitor.Count(subject, work.Failed)
		failed := failedAttempt(e, err)
		failed.Unstorable = true
		return attemptResult{o, failed, nil}
	case o.settling.confirmedBy(err):
		monitor.Count(subject, work.Cancelled)
		e.Error = wire.AppendError(nil, err)
		return attemptResult{o, e, nil}
	case cause != nil && (!permanent || errors.Is(err, ErrInterrupted)):
		monitor.Count(subject, work.Cancelled)
		e.Error = wire.AppendError(nil, cause)
		return attemptResult{o, e, nil}
	case panicked:
		monitor.Count(subject, work.Failed)
		return attemptResult{op: o, problem: fmt.Errorf("step %q: %w", o.name, err)}
	}
	delay, retry := retryDelay(o.policy, e.Attempt, time.Since(time.UnixMicro(e.Began)), rand.Float64(), err)
	var result event = e
	if retry {
		monitor.Retry(subject, e.Attempt, delay, err)
		err = fmt.Errorf("%.300v", err.Error())
		failed := failedAttempt(e, err)
		failed.Due, result = e.At+delay.Microseconds(), failed
	} else {
		e.Error, e.Permanent = wire.AppendError(nil, err), permanent
		monitor.Count(subject, work.Failed)
		monitor.GaveUp()
	}
	a.m.warnings.Warn("step failed", "failed", slog.String("run", subject.Caller), slog.String("step", o.name),
		slog.Int("attempt", e.Attempt), slog.Bool("retry", retry), slog.Any("error", err))
	return attemptResult{o, result, nil}
}

// failedAttempt returns the event for an attempt that does not end its step.
func failedAttempt(e *ended, err error) *retrying {
	return &retrying{header: e.header, stepInfo: e.stepInfo, Began: e.Began, Attempt: e.Attempt, Error: wire.AppendError(nil, err)}
}

// collect takes the results that have arrived, and reports whether there were any.
func (a *attempts) collect(f *function) (some bool) {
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
func (a *attempts) take(f *function, r attemptResult) {
	a.note(r)
	switch e := r.event.(type) {
	case *ended:
		r.op.interrupt = nil
		f.assume(e)
	case *retrying:
		f.store(e)
	default:
		f.fail(r.problem)
	}
}

// takeAnswer is take for the end of a call.
func (a *attempts) takeAnswer(f *function, e *ended) {
	e.Kind = KindCall
	a.unstored = append(a.unstored, attemptResult{op: new(op), event: e})
	f.assume(e)
}

func (a *attempts) note(r attemptResult) {
	a.running--
	a.pages = slices.DeleteFunc(a.pages, func(o *op) bool { return o == r.op })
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
		r.op.interrupt = nil
	}
	a.unstored = nil
}

// windDown asks the pages of sweeps to end.
func (a *attempts) windDown() {
	for _, o := range a.pages {
		o.windDown()
	}
}

// drain waits for the attempts that run, and returns the results that are not stored. It asks every
// second whether they are still wanted.
func (a *attempts) drain(wanted func() bool) (events []event) {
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
