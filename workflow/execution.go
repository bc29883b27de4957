package workflow

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/entities/work"
)

const (
	// timeSlice is how long an execution goes on from step to step while other runs wait for its slot.
	timeSlice = 5 * time.Second
	// idleTurn is the least that a turn of the function lasts if it makes no progress.
	idleTurn = 100 * time.Millisecond
	// watchAfter is how long an execution waits before it watches its entity, which may have moved away.
	watchAfter = 250 * time.Millisecond

	// The seconds after which a branch that does not hand control back is in /why, and stalls its run.
	blockedWhy, blockedStall = 5, 30
)

// errOver ends an execution that no longer has its claim.
var errOver = errors.New("the execution is over")

// An execution runs a run's function until it finishes, stalls or is suspended.
type execution struct {
	m         *manager
	run       work.Run
	ctx       context.Context // of its steps; ends with it
	began     time.Time
	replica   *replica
	attempts  *attempts
	listener  *listener
	admission *admission
	f         *function
	watch     reusedTimer // see watchAfter

	inboxRetry int64 // the inbox is not read again before this time, unless the log changes
	collected  bool  // the last turn has stored results
	slowed     bool  // the function's outcome was delayed; see pace
}

func (m *manager) execute(run work.Run) { m.executeFrom(run, nil) }

// executeFrom executes a run. o is nil unless the run is being created.
func (m *manager) executeFrom(run work.Run, o *opening) {
	if m.kind.retired {
		m.outdated.note(run.ID, notDeclared)
		return
	}
	ctx, cancel := context.WithCancel(run.Working)
	defer cancel()
	x := &execution{m: m, run: run, ctx: ctx, began: time.Now()}
	x.admission = newAdmission(m, run)
	x.attempts = newAttempts(ctx, m, run, x.admission)
	x.listener = m.listeners.add(run.Claim)
	x.replica = &replica{m: m, run: run, local: &x.listener.reports}
	defer x.close()
	err := x.begin(o)
	for err == nil {
		err = x.turn()
	}
	if !errors.Is(err, errOver) {
		x.giveUp(err)
	}
}

// begin claims the run, and takes its function from the cache or starts it.
func (x *execution) begin(o *opening) error {
	if o != nil && x.replica.open(o) {
		x.startFunction(x.m.declared.Load(), false)
		return nil
	}
	x.f = x.m.cache.take(x.run.ID)
	if x.f != nil && x.f.def != x.m.declared.Load() {
		x.endFunction()
	}
	var kept *history
	if x.f != nil {
		kept = x.f.h
	}
	err := x.replica.claim(kept)
	if x.replica.h != kept {
		x.endFunction()
	}
	if err != nil {
		return err
	}
	if x.f == nil {
		x.startFunction(x.m.declared.Load(), x.replica.h.executions.unclean)
	}
	return nil
}

func (x *execution) startFunction(def *definition, unsure bool) {
	x.f = newFunction(def, x.m.node, x.run.ID, x.replica.h, unsure)
	if a, ok := x.m.audits.Load(x.run.ID); ok && a.(*audit).start == x.f.h.start.At {
		x.f.audit = a.(*audit)
	}
}

func (x *execution) endFunction() {
	if x.f != nil {
		x.f.endInBackground()
	}
	x.f = nil
}

func (x *execution) close() {
	x.attempts.close()
	x.admission.close()
	x.m.listeners.remove(x.run.Claim)
	x.m.monitor.Stuck(x.run.ID, nil)
	x.m.blocked.forget(x.run.ID)
	x.m.progress.Delete(x.run.Claim)
	cached := false
	if x.replica.suspended && x.f != nil {
		cached = x.m.cache.keep(x.f, x.replica.due)
	}
	if !cached {
		x.endFunction()
	}
}

// turn runs the function as far as it can go, and then stores that or waits.
func (x *execution) turn() error {
	if x.ctx.Err() != nil {
		return work.ErrStopping
	}
	x.admission.wake(x.f)
	next, needs, err := x.advance()
	if err != nil {
		return err
	}
	f := x.f
	if needs == needsInbox && x.inboxRetry <= now() {
		x.inboxRetry = now() + linger
		return x.replica.refresh(x.ctx, true)
	}
	p := x.plan(next)
	if next == nil && f.needsWriteAhead(&p, x.attempts.running) {
		f.beginWriteAhead()
		x.collected = x.attempts.ahead()
		return x.commit(progress{}, nil)
	}
	yields := x.run.NoSlot || x.attempts.running == 0 && x.overtime()
	x.admission.admit(f, &p, next != nil, !yields)
	for _, interrupt := range p.interrupts {
		interrupt()
	}
	if len(p.unchecked) > 0 {
		x.m.mail.checkCallees(x.ctx, f.h, p.unchecked)
		return nil
	}
	if f.progress != nil {
		x.m.progress.Store(x.run.Claim, f.progress)
	}
	if err := x.pace(); err != nil {
		return err
	}
	report := x.report(&p, needs)
	x.collected = x.attempts.ahead()
	switch {
	case f.urgent || len(report.Events) > 0 || report.Suspend || report.Repeat != nil:
		return x.commit(report, p.starts)
	case len(f.h.sweeps) > 0 && f.h.compactor.due(f.h): // checkpoints are not stored by the execution
		return x.commit(report, p.starts)
	case needs == needsLog:
		x.start(p.starts)
		return x.replica.refresh(x.ctx, false)
	}
	x.start(p.starts)
	return x.wait(&p)
}

// advance gives the function what is stored, and then the results that have arrived. It takes those
// only in every other turn, because what follows from them must wait for their commit.
func (x *execution) advance() (*decision, need, error) {
	next, needs, err := x.f.advance(x.ctx, x.horizon(), x.watchdog)
	if err != nil || x.collected {
		return next, needs, err
	}
	arrived := x.attempts.collect(x.f)
	if !arrived {
		return next, needs, nil
	}
	return x.f.advance(x.ctx, x.horizon(), x.watchdog)
}

func (x *execution) horizon() horizon {
	known := x.replica.horizon
	known.ahead = x.attempts.ahead()
	return known
}

func (x *execution) plan(next *decision) plan {
	f := x.f
	if f.outcome != nil || f.repeat != nil {
		return plan{}
	}
	p := f.planner(x.horizon()).plan(f.active, next)
	f.fail(p.problem)
	if x.run.NoSlot {
		p.lingerTo = 0
	}
	if f.problem != nil {
		return plan{interrupts: append(p.interrupts, x.attempts.windDown)}
	}
	return p
}

// pace delays the end of a turn that has made no progress, so that a loop of them does not load the store.
func (x *execution) pace() error {
	h := x.f.h
	x.slowed = false
	if _, continues := x.f.outcome.(*continued); !continues {
		return nil
	}
	if !x.f.idle() {
		x.m.slowed.forget(x.run.ID)
		return nil
	}
	x.slowed = true
	x.m.slowed.note(x.run.ID, fmt.Sprintf("turn %d has continued at once, without a signal or a step that succeeded", h.start.Turn))
	rest := min(time.Until(timeOf(h.start.At).Add(idleTurn)), idleTurn)
	select {
	case <-time.After(rest):
		return nil
	case <-x.ctx.Done():
		return work.ErrStopping
	}
}

// overtime reports whether the execution should leave its slot to another run.
func (x *execution) overtime() bool { return time.Since(x.began) >= timeSlice && x.contended() }

func (x *execution) contended() bool { return x.run.NoSlot || x.m.runner.Queued() > 0 }

// report returns what the next commit has besides the function's own events.
func (x *execution) report(p *plan, needs need) (r progress) {
	f, contended, overtime := x.f, x.contended(), x.overtime()
	parks := f.waitsForPermit(p) && !p.busy // which keeps its places in the queue
	unsure := slices.ContainsFunc(p.starts, isUnsure) || f.unsureOfLimited(p)
	suspends := overtime && x.attempts.running == 0 && !parks && !unsure
	if !suspends {
		p.events = append(p.events, f.h.announcements(p.starts)...)
	}
	r.Events = encodeEvents(p.events)
	if x.attempts.ahead() { // the plan was made without the events that arrived during the steps
		r.Ahead = len(p.events)
	}
	switch {
	case x.attempts.running > 0:
	case f.problem != nil:
		r.Events = encodeEvents([]event{stall(f.problem, !x.attempts.unclean)})
		x.m.logStall(x.run.ID, f.problem)
	case f.repeat != nil:
		r.Repeat = f.repeat
	case f.outcome != nil:
		_, continues := f.outcome.(*continued)
		r.Events = encodeEvents([]event{f.outcome})
		r.Suspend, r.Due = continues && (overtime || x.slowed && contended), now()
	case x.run.NoSlot && len(p.starts) > 0: // it queues for a slot
		r = progress{Events: encodeEvents([]event{&released{Complete: true}})}
	case suspends:
		r.Suspend, r.Due = true, now()
	case needs != needsLog:
		r.Suspend, r.Due = p.suspends(now(), contended), p.due
		if r.Suspend && parks {
			r.Park = new(encodeEvent(f.parking(p)))
		}
	}
	return r
}

// commit stores the function's events and a report, and then begins the steps that may follow at once.
func (x *execution) commit(r progress, starts []*branch) error {
	f := x.f
	cancelled, results := f.h.cancel != nil, x.attempts.ahead()
	r.Events = append(encodeEvents(f.pending()), r.Events...)
	x.forgetFailures(f.unstored)
	err := x.replica.record(x.ctx, r)
	x.admission.parked = r.Park != nil && errors.Is(err, errOver)
	if err == nil || errors.Is(err, errOver) {
		f.unstored, f.urgent, x.inboxRetry = nil, false, 0
		x.attempts.stored()
	}
	if err != nil {
		return err
	}
	x.m.runner.Survived(x.run.ID)
	switch {
	case f.outcome != nil: // it continues
		x.endFunction()
		x.startFunction(f.def, false)
	case !results && cancelled == (f.h.cancel != nil): // otherwise the plan is out of date
		x.start(starts)
	}
	return nil
}

// forgetFailures takes the steps out of /why that were cancelled between their attempts.
func (x *execution) forgetFailures(events []event) {
	for _, e := range events {
		if e, ends := e.(*ended); ends && e.Kind == KindStep && e.Error != nil {
			x.m.monitor.Forget(work.Subject{Name: e.Step, Caller: x.m.caller(x.run.ID)})
		}
	}
}

func (x *execution) start(branches []*branch) {
	for _, b := range branches {
		if !x.f.h.mustAnnounce(b) {
			x.attempts.start(x.f, b)
		}
	}
}

// wait blocks until there may be something to do.
func (x *execution) wait(p *plan) error {
	var due, watch <-chan time.Time
	if next := p.next(now()); next != 0 {
		due = time.After(max(time.Until(time.UnixMicro(next)), time.Microsecond))
	}
	if owner, _ := x.m.client.Locate(x.run.ID); p.external && owner != x.m.node.ID() {
		x.replica.watch(x.ctx)
	} else if x.replica.heads == nil {
		watch = x.watch.after(watchAfter)
		defer x.watch.stop()
	}
	select {
	case r := <-x.attempts.results:
		x.attempts.take(x.f, r)
		x.attempts.collect(x.f)
	case seq := <-x.replica.heads:
		return x.catchUp(seq)
	case <-x.listener.changed:
		return x.catchUp(x.listener.seq.Load())
	case <-watch:
		x.replica.watch(x.ctx)
	case <-x.admission.changed:
	case <-due:
	case <-x.ctx.Done():
	}
	return nil
}

// catchUp learns what has happened up to a sequence number of the entity.
func (x *execution) catchUp(seq int64) error {
	assumed := x.assumeAnswer()
	if assumed || seq <= x.replica.seq {
		return nil
	}
	x.inboxRetry = 0
	return x.replica.refresh(x.ctx, false)
}

// assumeAnswer treats the result of a call like that of a step, if it is the next event of the log. The
// commit that follows brings any later ones.
func (x *execution) assumeAnswer() bool {
	select {
	case a := <-x.listener.answers:
		h := x.replica.h
		next := a.generation == h.generation && a.index == len(h.log) && h.tasks[string(a.event.Task)] != nil
		if next {
			x.attempts.takeAnswer(x.f, a.event)
		}
		return next
	default:
		return false
	}
}

// watchdog reports and then abandons a branch that blocks or spins. It must not touch the function's data.
func (x *execution) watchdog(b *branch, seconds int) error {
	if !x.replica.stillHeld(x.ctx) {
		return errOver
	}
	if text := x.f.codecError(); text != "" {
		x.m.outages.note(x.run.ID, text)
	}
	if seconds != blockedWhy && seconds != blockedStall {
		return nil
	}
	problem := fmt.Sprintf("a branch has reached no step for %d s: %s", seconds, x.m.stacks.of(b.mark))
	if seconds == blockedStall {
		return blockedError(problem)
	}
	x.m.blocked.note(x.run.ID, problem)
	return nil
}

type blockedError string

func (e blockedError) Error() string { return string(e) }

// giveUp stores the results that it can, and then releases the run or, unless its node is stopping,
// stalls it. A branch may still be running, so it changes none of the function's data.
func (x *execution) giveUp(cause error) {
	var problem error
	_, blocked := errors.AsType[blockedError](cause)
	if blocked {
		problem = cause
		x.m.logStall(x.run.ID, cause)
	} else if x.run.Working.Err() == nil {
		problem = fmt.Errorf("store the run's progress: %w", cause)
	}
	events := x.attempts.drain(func() bool {
		if blocked {
			x.m.blocked.note(x.run.ID, cause.Error())
		}
		return x.replica.stillHeld(x.run.Calling)
	})
	var last event = &released{Complete: !x.attempts.unclean}
	if problem != nil {
		last = stall(problem, !x.attempts.unclean)
	}
	x.replica.abandon(encodeEvents(append(events, last)))
}
