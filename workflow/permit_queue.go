package workflow

import (
	"cmp"
	"slices"
)

// A permitQueue has the branches of a function that only wait for a permit. The planner does not look at them, so
// the cost of a step does not grow with their number.
type permitQueue struct {
	branches map[string]*branch // by the names of their steps
	order    []*branch          // as they were queued; includes some that have left
	unstored int                // their steps that are not stored
	unsure   int                // branches
	premises premises           // under which they were planned

	// While it is not empty, neither does the planner look at open races and sleeps, such as the deadlines of those steps.
	anyIdle bool
	due     int64 // the earliest of those sleeps, or 0
}

// premises are what the plan for a queued branch depends on.
type premises struct {
	cancelled, failing, catchingUp, ended bool
	full, fullUndo                        bool
}

func (f *function) premises() premises {
	return premises{
		cancelled: f.h.cancel != nil, failing: f.h.failure != nil, catchingUp: f.catchingUp(), ended: f.over(),
		full: f.h.full(false, max(f.queue.unstored-1, 0)), fullUndo: f.h.full(true, 0),
	}
}

func (f *function) enqueue(b *branch) {
	q := &f.queue
	if len(q.branches) == 0 {
		*q = permitQueue{branches: map[string]*branch{}, premises: f.premises()}
	}
	if len(q.order) > 2*len(q.branches)+100 {
		q.order = slices.DeleteFunc(q.order, func(b *branch) bool { return !b.queued })
	}
	b.queued, q.branches[b.waiting.name], q.order = true, b, append(q.order, b)
	q.count(f.h, b, 1)
}

func (q *permitQueue) count(h *history, b *branch, change int) {
	if h.steps[b.waiting.name] == nil {
		q.unstored += change
	}
	if b.unsure {
		q.unsure += change
	}
}

// dequeue lets the planner look at the branch of a step again, if that is queued.
func (f *function) dequeue(name string) {
	b := f.queue.branches[name]
	if b == nil {
		return
	}
	b.queued = false
	delete(f.queue.branches, name)
	f.queue.count(f.h, b, -1)
	f.activate(b)
}

// activate has the planner look at a branch that is not queued.
func (s *scheduler) activate(b *branch) {
	b.idle = false
	i, listed := slices.BinarySearchFunc(s.active, b, byNumber)
	if !listed {
		s.active = slices.Insert(s.active, i, b)
	}
}

// setIdleAside hides the races and sleeps from the planner, which has just found that none of them can end.
func (f *function) setIdleAside() {
	q := &f.queue
	if len(q.branches) == 0 {
		return
	}
	for _, b := range f.active {
		o := b.waiting
		if o == nil {
			continue
		}
		due := f.h.steps[o.name].timerDue()
		sleeps := o.kind == KindSleep && due != 0
		if sleeps {
			q.due = min(cmp.Or(q.due, due), due)
		}
		b.idle = sleeps || o.kind == KindRace || o.kind == KindSelect
		q.anyIdle = q.anyIdle || b.idle
	}
}

// activateCancelled has the planner look at all that the cancellation of a branch concerns.
func (f *function) activateCancelled(b *branch) {
	mayHaveTicket := b.waiting != nil && b.waiting.asked
	switch {
	case len(f.queue.branches) == 0:
	case b.forked || mayHaveTicket:
		f.dequeueAll()
	default:
		f.activate(b)
	}
}

func byNumber(a, b *branch) int { return cmp.Compare(a.number, b.number) }

func (f *function) dequeueAll() {
	for _, b := range f.branches {
		b.queued, b.idle = false, false
	}
	f.queue = permitQueue{}
	f.active = slices.DeleteFunc(slices.Clone(f.branches), func(b *branch) bool { return b.returned })
}

// review updates the branches that the planner looks at.
func (f *function) review(now int64) {
	q := &f.queue
	outdated := q.anyIdle
	if len(q.branches) > 0 {
		outdated = q.premises != f.premises() || q.due != 0 && q.due <= now
	}
	if outdated {
		f.dequeueAll()
	}
	f.active = slices.DeleteFunc(f.active, func(b *branch) bool { return b.returned || b.queued || b.idle })
}

func (f *function) waitsForPermit(p *plan) bool { return len(f.queue.branches)+len(p.limited) > 0 }

// unsureOfLimited reports whether an earlier execution may have begun a step that waits for a permit.
func (f *function) unsureOfLimited(p *plan) bool {
	return f.queue.unsure > 0 || slices.ContainsFunc(p.limited, isUnsure)
}

// firstLimited returns a branch that waits for a permit. There must be one.
func (f *function) firstLimited(p *plan) *branch {
	if len(p.limited) > 0 {
		return p.limited[0]
	}
	q := &f.queue
	for !q.order[0].queued {
		q.order = q.order[1:]
	}
	return q.order[0]
}
