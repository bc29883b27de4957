package workflow

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/entities/work"
)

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
	m       *manager
	run     work.Run
	changed <-chan struct{} // nil until the run has a ticket
	taken   []*permit
	askedAt int64 // when it has last asked for a permit or released one, or 0
	parked  bool
}

// A permit belongs to one attempt.
type permit struct {
	op       *op
	release  func()
	deadline atomic.Pointer[time.Timer] // set once the attempt's function has returned
}

func newAdmission(m *manager, run work.Run) *admission {
	a := &admission{m: m, run: run}
	if m.runner.Permits.Has(run.ID) {
		a.open()
	}
	return a
}

func (a *admission) open() {
	if a.changed == nil {
		a.changed = a.m.runner.Permits.Open(a.run)
	}
}

func (a *admission) close() {
	if a.changed == nil {
		return
	}
	if !a.parked {
		a.m.runner.Permits.Drop(a.run.ID)
	}
	a.m.runner.Permits.Close(a.run.ID)
}

// wake has the function look at the queued branches that have got a permit, or at all if they have lost their tickets.
func (a *admission) wake(f *function) {
	if len(f.queue.branches) == 0 {
		return
	}
	granted, tickets := a.m.runner.Permits.Granted(a.run.ID)
	if tickets < len(f.queue.branches) {
		f.dequeueAll()
	}
	for _, name := range granted {
		f.dequeue(name)
	}
}

// admit starts the plan's limited steps that have a permit, if mayStart is set, and queues the others. While
// a decision is pending, that may cancel them, and the plan may lack some.
func (a *admission) admit(f *function, p *plan, pending, mayStart bool) {
	permits := a.m.runner.Permits
	if a.changed != nil && !pending && len(f.queue.branches) == 0 {
		permits.Keep(a.run.ID, namesOf(p.limited))
	}
	var waiting []*branch
	for _, b := range p.limited {
		switch standing := a.ask(f.h, b); {
		case pending:
			waiting = append(waiting, b)
		case standing == work.Granted && mayStart:
			p.start(b)
		case standing == work.Queued:
			f.enqueue(b)
		default:
			waiting = append(waiting, b)
		}
	}
	p.limited = waiting
	if !pending {
		f.setIdleAside()
	}
	a.releaseEnded()
	if !f.waitsForPermit(p) {
		return
	}
	p.busy = p.busy || pending
	if mayStart && a.m.runner.Queued() == 0 {
		p.lingerTo = max(p.lingerTo, a.askedAt+permitLinger)
	}
}

func namesOf(branches []*branch) map[string]bool {
	names := map[string]bool{}
	for _, b := range branches {
		names[b.waiting.name] = true
	}
	return names
}

func (a *admission) ask(h *history, b *branch) work.Standing {
	a.open()
	o := b.waiting
	if !o.asked {
		o.asked, a.askedAt = true, now()
	}
	return a.m.runner.Permits.Ask(a.run.ID, work.Want{
		Subject: work.Subject{Name: o.name, Caller: a.m.caller(a.run.ID)}, Need: o.policy.Need,
		Since: reached(h, b), Age: ageOf(h), Retry: h.steps[o.name].failures() > 0,
	})
}

// take returns nil unless a step has a permit. Call returned once its function has returned.
//
// The permit is released only after the step that follows has asked for one. Otherwise a younger run, or a key
// that holds more, would get it each time.
func (a *admission) take(o *op) (returned func()) {
	o.asked = false
	p := &permit{op: o, release: a.m.runner.Permits.Take(a.run.ID, o.name)}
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
		if deadline == nil || p.op.interrupt != nil {
			running = append(running, p)
			continue
		}
		deadline.Stop()
		p.release()
		a.askedAt = now()
	}
	a.taken = running
}

// ageOf returns the start of a run's turn. A child's first turn is part of its parent's, and has that age.
func ageOf(h *history) int64 {
	age := h.start.At
	for _, p := range h.family.parents {
		if h.start.Turn == 0 && p.Task == "" {
			age = min(age, p.Started)
		}
	}
	return age
}

// reached returns when a branch has got to its step. A replay gives the same time.
func reached(h *history, b *branch) int64 { return max(b.rank.clock.at, h.start.At) }

// parking returns the event with which a run waits for permits.
func (f *function) parking(p *plan) *parked {
	b := f.firstLimited(p)
	return &parked{Limit: b.waiting.policy.Need.Limit, Step: b.waiting.name, Since: reached(f.h, b), Unsure: f.unsureOfLimited(p)}
}

func isUnsure(b *branch) bool { return b.unsure }

// withLimited records in a run's pending steps that one waits for a limit.
func withLimited(pending []StepInfo, step, limit string, since int64) []StepInfo {
	i := slices.IndexFunc(pending, func(s StepInfo) bool { return s.Name == step })
	if i < 0 {
		i, pending = len(pending), append(pending, StepInfo{Name: step, Kind: KindStep, Began: timeOf(since)})
	}
	pending[i].Target = "limit " + limit
	return pending
}
