package workflow

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/wire"
)

// This file decides what happens to the blocked branches of a function. It changes nothing.

// The limits of one turn of a run. Compensations and cancelled steps have as much again.
const (
	maxSteps = 10_000
	maxBytes = 32 << 20
)

// linger is how long an execution stays in memory for a timer or a result, instead of replaying later.
const linger = int64(time.Second / time.Microsecond)

var timedOut = wire.AppendError(nil, ErrTimeout)

type stepFunc = func(context.Context) ([]byte, error)

// An op is what a branch waits for.
type op struct {
	name string // empty for a join
	kind StepKind
	item int // the length of its name's prefix from Each

	// prepare replaces do for a page of a sweep, which would run for hours. That returns soon after wanted has ended.
	prepare  func(attempts any, step stepInfo, wanted context.Context) stepFunc // an application would compile what *attempts reaches
	windDown context.CancelFunc                                                 // ends wanted

	do        stepFunc // of a step
	policy    work.Policy
	interrupt context.CancelCauseFunc // set while an attempt runs
	asked     bool                    // for its next attempt's permit
	settling  *settling               // nil without Policy.Settles
	duration  time.Duration           // of a sleep or a wait
	signal    string
	call      entity.Encoded // of a request
	id        string
	repeats   int // of a child
	callee    calleeState
	branches  []*branch // of a race or a join
	unstored  *step     // the result of a step beyond the limits
}

// info describes the step that a branch waits for.
func (b *branch) info() stepInfo {
	o := b.waiting
	return stepInfo{Step: o.name, Kind: o.kind, Compensating: b.undo, Interruptible: o.policy.Interruptible, ItemLength: o.item}
}

// A calleeState says whether a cancelled request can still be answered.
type calleeState struct {
	checkAt   int64 // when to ask again
	missing   bool  // no member has its type
	withdrawn bool  // and the request was taken back
}

// A horizon says up to when an execution knows what has happened to its run.
type horizon struct {
	log   int64 // it has all events up to this time
	inbox int64 // and nothing that was sent by this time is still in the inbox
	ahead bool  // it has assumed results that are not stored, and does not know what precedes them
}

// A need is what keeps an execution from making the next decision.
type need uint8

const (
	needsNothing need = iota
	needsLog
	needsInbox
)

// A planner looks at a function's branches at one time.
type planner struct {
	h       *history
	now     int64
	horizon horizon
	initial int // the highest order when the execution began
	// deferCancel means that a cancellation of the run does not stop a new step.
	deferCancel bool
	queue       *permitQueue // the branches that it is not given
}

// A decision ends the op of a branch.
type decision struct {
	b        *branch
	rank     rank
	event    ended
	ordered  bool // something that the execution has not seen could precede it
	timer    bool
	unstored bool
}

// A cancellation is why a branch should stop.
type cancellation struct {
	err   error   // nil if it should not
	order int     // of the event that has caused it
	at    *moment // nil unless it is that of the whole run, which follows what has happened before it
}

// precedes reports whether the cancellation takes the place of something that happens at a moment. That of a
// single branch always does.
func (c cancellation) precedes(m *moment) bool {
	return c.err != nil && (c.at == nil || m.compare(c.at) >= 0)
}

func (p *planner) cancellation(b *branch, s *step) (c cancellation) {
	order, lost := b.cancellation()
	if lost {
		c = cancellation{err: ErrCancelled, order: order}
	}
	switch run := p.h.cancel; {
	case b.undo || s == nil && p.deferCancel:
	case run != nil && lost:
		c.order = min(c.order, run.order)
	case run != nil:
		return cancellation{cmp.Or(errorOf(run.Error), error(ErrCancelled)), run.order, new(run.moment())}
	case p.h.failure != nil && !lost:
		return cancellation{err: ErrCancelled, order: p.h.failure.order}
	}
	return c
}

// mayHaveBegun reports whether an earlier execution may have begun a step that it did not store. It has
// not, if it knew of the cancellation by the time that the branch got there.
func (p *planner) mayHaveBegun(b *branch, c cancellation) bool {
	return b.unsure && max(b.stored, p.h.executions.since) < c.order
}

// full reports whether a run can store no new step, or none of a compensation. pending are those that are about to be.
func (h *history) full(undo bool, pending int) bool {
	if undo {
		return h.bytes > 2*maxBytes
	}
	return len(h.steps)+pending >= maxSteps || h.bytes > maxBytes
}

// decisions returns what can be decided, in the order in which it has happened.
func (p *planner) decisions(branches []*branch) (all []decision) {
	for _, b := range branches {
		if d, ok := p.decide(b); ok {
			all = append(all, d)
		}
	}
	slices.SortStableFunc(all, func(a, b decision) int { return a.rank.compare(b.rank) })
	return all
}

func (p *planner) decide(b *branch) (d decision, ok bool) {
	o := b.waiting
	if o == nil || o.name == "" || o.interrupt != nil {
		return d, false
	}
	s := p.h.steps[o.name]
	c := p.cancellation(b, s)
	full := s == nil && p.h.full(b.undo, 0)
	stalls := full && c.err == nil // a step beyond the limits can only be cancelled
	// A replay knows of the cancellation by the time that it gets here, so the step need not be stored.
	futile := s == nil && c.err != nil && b.ignoresCancellation() && b.stored > c.order
	d = decision{b: b, rank: beginning, event: ended{header: header{At: p.now}, stepInfo: b.info()}}
	switch {
	case o.kind == KindCompensation:
		return d, true
	case stalls || s.done():
		return d, false
	case o.kind == KindNow:
		d.event.Began, d.unstored = p.now, full || futile
		return d, true
	case o.kind == KindRace || o.kind == KindSelect:
		d.unstored = futile
		return decideRace(d)
	case o.kind == KindSleep || o.kind == KindSignal:
		natural, ends := p.decideWait(d, s)
		if ends && !full && !c.precedes(natural.rank.clock) {
			return natural, true
		}
	case o.kind == KindStep && (s != nil || p.mayHaveBegun(b, c)): // one that has begun must finish
		c.err = interruption(o, s, c.err)
	case s != nil: // so must a request
		return d, false
	}
	if c.err == nil {
		return d, false
	}
	if c.at != nil {
		d.rank = b.rank.at(c.at)
	} else {
		d.event.Decided = b.lost()
	}
	d.event.Error, d.unstored = wire.AppendError(nil, c.err), full || futile
	return d, true
}

// interruption returns the error with which a cancellation ends a step that has begun, or nil if the
// step goes on.
func interruption(o *op, s *step, cancelled error) error {
	switch {
	case cancelled == nil:
		return nil
	case s.unstorable():
		return fmt.Errorf("%w; %w: %s", cancelled, ErrInterrupted, errorText(s.failure()))
	case o.policy.Interruptible:
		return fmt.Errorf("%w; %w", cancelled, ErrInterrupted)
	}
	return nil
}

func decideRace(d decision) (_ decision, ok bool) {
	o, rankOf := d.b.waiting, raceRank
	if o.kind == KindSelect {
		rankOf = selectRank
	}
	d.event.Winner, d.rank = winner(o.branches, rankOf)
	if d.event.Winner < 0 {
		return d, false
	}
	d.event.Decided, d.ordered = max(d.rank.clock.at, 1), true
	if o.kind == KindSelect { // after the waits that can take an older signal at once
		d.rank = d.b.rank.at(d.rank.clock)
	}
	return d, true
}

// decideWait returns how a sleep or a wait ends unless it is cancelled. s may be nil.
func (p *planner) decideWait(d decision, s *step) (_ decision, ok bool) {
	o, due := d.b.waiting, s.timerDue()
	d.ordered = true
	if signal := p.h.signals.oldest(o.signal, due); o.kind == KindSignal && signal != nil {
		d.rank = d.b.rank.at(new(signal.moment()))
		d.event.Signal, d.event.SignalIndex = o.signal, signal.index
		return d, true
	}
	if due == 0 || due > p.now {
		return d, false
	}
	d.rank, d.timer = d.b.rank.at(new(s.timer())), true
	if o.kind == KindSignal {
		d.event.Error = timedOut
	}
	return d, true
}

// need returns what the execution must learn before it makes a decision.
func (p *planner) need(d decision, branches []*branch) need {
	if !d.ordered {
		return needsNothing
	}
	at := d.rank.clock.at
	if d.timer {
		at = d.rank.last.at + 1 // a message that was sent at the due time is in time
	}
	takes := !d.timer && d.event.Kind == KindSignal
	// Nothing can precede the oldest signal for the only step that waits.
	alone := takes && len(p.h.open) <= 1 && waiters(branches)+len(p.queue.branches) <= 1
	// A message that was sent before the decision's time may still be in the inbox.
	undelivered := at > max(p.horizon.inbox+1, p.h.arrived)
	switch {
	case p.horizon.ahead && !alone:
		return needsLog
	case takes:
		return needsNothing
	case undelivered && p.h.cancel == nil && slices.ContainsFunc(branches, awaitsInbox):
		return needsInbox
	case d.timer && d.rank.last.at > p.horizon.log:
		return needsLog
	}
	return needsNothing
}

// waiters counts the branches that wait for a step, up to 2.
func waiters(branches []*branch) (n int) {
	for i := 0; i < len(branches) && n < 2; i++ {
		if o := branches[i].waiting; o != nil && o.name != "" {
			n++
		}
	}
	return n
}

func awaitsInbox(b *branch) bool {
	return b.waiting != nil && (b.waiting.kind == KindSignal || b.waiting.kind.request())
}

// A plan is what an execution does once it has made its decisions.
type plan struct {
	events     []event
	starts     []*branch
	limited    []*branch // that start once they have a permit, apart from those in the permitQueue
	interrupts []func()
	unchecked  []*op // cancelled requests, whose callees must be looked for
	due        int64 // of the earliest timer; 0 for none
	lingerTo   int64
	external   bool // something waits for a change of the entity
	busy       bool // the execution cannot be suspended
	problem    error
}

// plan returns the plan for the blocked branches. next is the decision that must wait, or nil.
func (p *planner) plan(branches []*branch, next *decision) (result plan) {
	limit := &moment{at: math.MaxInt64}
	if next != nil {
		limit = next.rank.clock
		result.await(p.now + linger)
	}
	if len(p.queue.branches) > 0 {
		result.await(p.queue.due)
	}
	added := p.queue.unstored
	for _, b := range branches {
		o := b.waiting
		if o == nil || o.name == "" {
			continue
		}
		s := p.h.steps[o.name]
		c := p.cancellation(b, s)
		settles := o.settling != nil && c.err != nil
		if settles {
			result.interrupts = append(result.interrupts, func() { o.settling.request(c.err) })
		}
		switch _, decided := p.decide(b); {
		case o.interrupt != nil:
			result.busy = true
			if err := interruption(o, s, c.err); err != nil && o.policy.Interruptible {
				result.interrupts = append(result.interrupts, func() { o.interrupt(err) })
			} else if c.err != nil && o.windDown != nil {
				result.interrupts = append(result.interrupts, o.windDown)
			}
		case decided:
		case settles && (s == nil || !o.settling.attempted || s.due() <= p.now): // it needs no permit
			result.start(b)
		case s == nil && c.err == nil && p.h.full(b.undo, added):
			result.problem = fmt.Errorf("step %q exceeds a run's limit of %d steps and %d MiB; cancel the run", o.name, maxSteps, maxBytes>>20)
		case o.kind == KindRace || o.kind == KindSelect:
		case s != nil:
			p.resume(&result, b, s, c)
		case b.rank.clock.compare(limit) < 0: // otherwise the next decision may cancel it
			added++
			p.begin(&result, b)
		}
	}
	if !result.external && !result.busy && result.problem == nil {
		result.problem = fmt.Errorf("all %d branches wait for each other", len(branches))
	}
	return result
}

// begin plans an op that is not stored.
func (p *planner) begin(result *plan, b *branch) {
	o := b.waiting
	e := &began{stepInfo: b.info(), Signal: o.signal}
	switch {
	case o.kind == KindStep:
		result.attempt(b)
		return
	case o.kind.request():
		e.Call = call{Type: o.call.Type, ID: o.id, Method: o.call.Method, Arg: o.call.Arg, Repeats: o.repeats}
		result.busy = true
	case o.duration != entity.Forever:
		e.Due = p.now + max(o.duration.Microseconds(), 0)
	case o.kind == KindSleep:
		e.Due = work.Never.UnixMicro()
	}
	result.events = append(result.events, e)
	result.await(e.Due)
}

// resume plans an op that is stored and has not ended.
func (p *planner) resume(result *plan, b *branch, s *step, c cancellation) {
	switch o := b.waiting; {
	case s.unstorable() && s.last().order > p.initial: // a retry begins a new execution
		result.problem = fmt.Errorf("step %q: %w", o.name, s.err())
	case o.kind == KindStep && s.due() <= p.now:
		result.attempt(b)
	case !o.kind.request():
		result.await(s.due())
	case c.err != nil:
		p.abandon(result, o, s)
	default:
		result.external, result.lingerTo = true, max(result.lingerTo, s.begin.At+linger)
	}
}

// abandon plans a request whose branch is cancelled.
func (p *planner) abandon(result *plan, o *op, s *step) {
	if o.callee.checkAt <= p.now {
		result.unchecked, result.busy = append(result.unchecked, o), true
		return
	}
	result.await(o.callee.checkAt)
	result.lingerTo = max(result.lingerTo, s.begin.At+linger)
	if o.kind != KindChild || o.callee.withdrawn {
		return
	}
	info := stepInfo{Step: o.name, Kind: o.kind, Compensating: s.Compensating}
	if s.cancelling == nil {
		result.events, result.busy = append(result.events, &cancelling{stepInfo: info}), true
	}
	if o.callee.missing { // the child gets its cancellation if its workflow comes back
		e := &ended{stepInfo: info, Error: wire.AppendError(nil, unhosted(s))}
		result.events, result.busy = append(result.events, e), true
	}
}

// attempt plans the next attempt of a branch's step.
func (p *plan) attempt(b *branch) {
	if b.waiting.policy.Need.Limit == "" {
		p.start(b)
	} else {
		p.limited, p.external = append(p.limited, b), true
	}
}

func (p *plan) start(b *branch) { p.starts, p.busy = append(p.starts, b), true }

func (p *plan) await(due int64) {
	p.external = true
	if due != 0 && (p.due == 0 || due < p.due) {
		p.due = due
	}
}

// suspends reports whether the execution has nothing to do for long enough. While other runs wait for its
// slot, it does not stay for a timer.
func (p *plan) suspends(now int64, contended bool) bool {
	return !p.busy && p.lingerTo <= now && (p.due == 0 || p.due > now+linger || contended)
}

// next returns when to decide again, or 0.
func (p *plan) next(now int64) int64 {
	if p.lingerTo > now && (p.due == 0 || p.lingerTo < p.due) {
		return p.lingerTo
	}
	return p.due
}
