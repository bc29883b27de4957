//go:build full || acceptance

package workflow_test

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/troupe-go/troupe/workflow"
)

// This file is the reference model of a run: coroutines in memory, with no log, replay or crash.

type refRun struct {
	*modelScript
	id       string
	first    modelInput
	born     int // the minute of its start, which a restart keeps
	pinned   int // its version
	branches []*refBranch
	undos    []refUndo
	returns  int

	backlog  []func() // what has happened while it could not execute
	queue    []refSignal
	accepted []int
	sent     []refSignal // the accepted ones
	taken    map[int]bool
	retaken  map[int]bool    // given back by a restart
	chunks   map[string]bool // the keys of the steps that have written, and whether they have succeeded

	begun        []string // the steps that are under way
	begunEarlier []string // those that were under way at a restart, and have not begun again

	refTurn
	refFamily
	deleted   bool
	restarted int // the minute, or 0

	stopped, cancelled, expired bool // the first is set at once, and the second when the run gets there
	stalled                     func() (retried bool)
	status                      workflow.Status // empty until it ends
	result                      string
	err                         error
}

type refSignal struct{ kind, value int }

type refUndo struct {
	always bool
	f      func(modelRuntime) error
}

// A refBranch implements [modelRuntime].
type refBranch struct {
	*refRun
	parent *refBranch
	next   func() (struct{}, bool)
	yield  func(struct{}) bool
	until  func() bool // nil once it has returned
	op     *refOp

	lost, undoing, unread bool
	selected, read        bool
	took                  *refSignal
	returned              int // its place among those that have
	value                 string
	failure               error
}

// A refOp is a step, a wait or a request that has not ended.
type refOp struct {
	signal  int    // -1 unless it is a wait
	begin   func() // nil once it has begun
	cancel  func() // of one that has begun; nil if it must finish
	suspend func() // when its node goes back to older code
	child   string // its ID

	hasEffect bool // it is a step, a request or a child, and has begun

	done  bool
	value any
	err   error
}

func (o *refOp) end(value any, err error) {
	if !o.done {
		o.done, o.value, o.err = true, value, err
	}
}

func (r *refRun) halted() bool { return r.status != "" || r.stalled != nil || r.pinned > r.deployed }

// happen has the run see an event, in order, as soon as it can execute.
func (r *refRun) happen(event func()) {
	r.backlog = append(r.backlog, event)
	r.execute()
}

// execute works through the backlog. Only then do new steps, requests and timers begin.
func (r *refRun) execute() {
	for !r.halted() {
		switch {
		case r.resumeOne() || r.cancelOne() || r.takeOne():
		case len(r.backlog) > 0:
			event := r.backlog[0]
			r.backlog = r.backlog[1:]
			event()
		default:
			for _, b := range r.branches {
				if b.op != nil && b.op.begin != nil {
					begin := b.op.begin
					b.op.begin = nil
					begin()
				}
			}
			return
		}
	}
}

func (r *refRun) resumeOne() bool {
	i := slices.IndexFunc(r.branches, func(b *refBranch) bool { return b.until != nil && b.until() })
	if i >= 0 {
		r.branches[i].next()
	}
	return i >= 0
}

func (r *refRun) cancelOne() bool {
	for _, b := range r.branches {
		if o := b.op; o != nil && o.cancel != nil && b.unwanted() {
			cancel := o.cancel
			o.cancel = nil
			cancel()
			return true
		}
	}
	return false
}

// takeOne gives the oldest signal that a branch waits for to that branch.
func (r *refRun) takeOne() bool {
	for i, s := range r.queue {
		waiters := slices.DeleteFunc(slices.Clone(r.branches), func(b *refBranch) bool { return b.op == nil || b.op.signal != s.kind })
		if len(waiters) > 0 {
			r.ambiguous = r.ambiguous || len(waiters) > 1
			r.queue, r.taken[s.value], waiters[0].took = slices.Delete(r.queue, i, i+1), true, &s
			waiters[0].op.end(s.value, nil)
			return true
		}
	}
	return false
}

func (r *refRun) spawn(parent *refBranch, f modelBody) *refBranch {
	b := &refBranch{refRun: r, parent: parent, undoing: parent != nil && parent.undoing, until: func() bool { return true }}
	next, stop := iter.Pull(func(yield func(struct{}) bool) {
		defer func() {
			if p := recover(); p != nil && p != any(r) {
				panic(p)
			}
		}()
		b.yield = yield
		b.value, b.failure = f(b)
		r.returns++
		b.until, b.returned = nil, r.returns
	})
	b.next, r.branches, r.coroutines = next, append(r.branches, b), append(r.coroutines, stop)
	return b
}

// main is the life of a run.
func (r *refRun) main(b *refBranch, in *modelInput) (result string, err error) {
	for in != nil {
		input := *in
		r.beginTurn(input)
		result, err = b.scope(func(rt modelRuntime) (result string, err error) {
			result, in, err = playModel(rt, r.note, r.programs, r.id, input)
			return result, err
		})
		if in != nil && r.stopped {
			in, err = nil, workflow.ErrCancelled
		}
		b.undoing, r.failing = true, r.failing || err != nil
		for i, u := range slices.Backward(r.undos) {
			if err != nil || u.always {
				r.compensated = true
				_, _ = b.scope(func(rt modelRuntime) (string, error) { return "", u.f(rt) }) // see step
				r.undone = i
			}
		}
		b.undoing = false
		r.returnUnread()
		if in != nil {
			r.pinned = r.deployed
		}
	}
	return result, err
}

func (r *refRun) returnUnread() {
	for _, b := range r.branches { // the engine takes such a branch for a selected one's replacement
		r.ambiguous = r.ambiguous || b.took != nil && !b.read && !b.selected && slices.ContainsFunc(r.branches, func(o *refBranch) bool {
			return o.selected && o.took != nil && o.took.kind == b.took.kind
		})
	}
	for _, b := range r.branches {
		if b.unread && b.took != nil {
			r.queue, r.taken[b.took.value], b.took = append(r.queue, *b.took), false, nil
		}
	}
	slices.SortFunc(r.queue, func(a, b refSignal) int { return a.value - b.value })
}

func (r *refRun) finish(status workflow.Status, result string, err error) {
	r.status, r.result, r.err, r.stalled = status, result, err, nil
	if err != nil {
		r.result = ""
	}
	r.ended = r.minute
	r.answerParents()
}

func (r *refRun) send(s refSignal) {
	r.accepted, r.sent = append(r.accepted, s.value), append(r.sent, s)
	r.happen(func() { r.queue = append(r.queue, s) })
}

func (r *refRun) cancel(byDeadline bool) {
	if r.status != "" || r.stopped {
		return
	}
	// The model does not cover the way back to such steps. TestRandomRestartsAndACancellation does.
	r.ambiguous = r.ambiguous || len(r.begunEarlier) > 0
	r.stopped, r.expired = true, byDeadline
	r.happen(func() { r.cancelled = true })
	r.retry()
}

func (r *refRun) retry() {
	if r.stalled != nil && r.pinned > r.deployed {
		r.ambiguous = true // it is no longer stalled, and may stall again
	}
	if r.stalled != nil && r.stalled() {
		r.stalled = nil
		r.execute()
	}
}

func (r *refRun) terminate() {
	if r.status != "" {
		return
	}
	r.finish(workflow.Terminated, "", workflow.ErrTerminated)
	for _, o := range r.openChildren() {
		r.find(o.child).leave(o, true)
	}
}

func (b *refBranch) unwanted() bool {
	for up := b; up != nil; up = up.parent {
		if up.lost {
			return true
		}
	}
	return b.cancelled && !b.undoing
}

func (b *refBranch) await(until func() bool) {
	b.until = until
	if !b.yield(struct{}{}) {
		panic(b.refRun) // ends the coroutine
	}
}

// perform waits for an op. Until that begins, a cancellation ends it.
func (b *refBranch) perform(signal int, begin func(*refOp)) (any, error) {
	o := &refOp{signal: signal}
	o.begin, o.cancel = func() { begin(o) }, func() { o.end(nil, workflow.ErrCancelled) }
	b.op = o
	b.await(func() bool { return o.done })
	b.op = nil
	return o.value, o.err
}

// scope runs f, and then cancels and awaits the branches that it has left.
func (b *refBranch) scope(f modelBody) (string, error) {
	body := b.spawn(b, f)
	result, err := b.get(body)
	body.lost = true
	b.await(func() bool {
		return !slices.ContainsFunc(b.branches, func(o *refBranch) bool { return o != b && o.until != nil })
	})
	return result, err
}

// stall halts the run, and has an operator retry it later. It returns the minute of that.
func (b *refBranch) stall(retried func() bool) int {
	for _, other := range b.branches { // the engine lets a running attempt end first
		b.ambiguous = b.ambiguous || other.op != nil && other.op.suspend != nil
	}
	b.stalled = retried
	return b.later(func() { b.act("retry", b.refRun) })
}

func (b *refBranch) version() int { return b.pinned }

func (b *refBranch) bug(key string) {
	b.fixed[key] = b.stall(func() bool { return b.minute >= b.fixed[key] })
	b.await(func() bool { return true })
}

func (b *refBranch) step(name, key string, s modelStep) error {
	_, err := b.perform(-1, func(o *refOp) {
		o.hasEffect = true
		b.attempt(o, key, s, 0)
	})
	b.begun = withoutStep(b.begun, key)
	// A restart may have interrupted the step, and the engine then runs it in spite of a cancellation.
	mayHaveBegun := b.restarted == b.minute && b.minute > 0 || slices.Contains(b.begunEarlier, withoutLife(key))
	b.ambiguous = b.ambiguous || mayHaveBegun && len(b.attempts[key]) == 0
	if err == nil || !s.stalls {
		return err
	}
	b.note(key+" declined", "declined") // the compensation returns this error, and a retry repeats only this step
	b.stall(func() bool { return true })
	s.declined = false
	return b.step(name, key, s)
}

// attempt begins an attempt after a number of slow failures.
func (b *refBranch) attempt(o *refOp, key string, s modelStep, failures int) {
	if s.limited {
		b.acquire(b.refRun, o, func() { b.admitted(o, key, s, failures) })
	} else {
		b.admitted(o, key, s, failures)
	}
}

func (b *refBranch) admitted(o *refOp, key string, s modelStep, failures int) {
	b.begun = append(b.begun, withoutLife(key))
	b.begunEarlier = withoutStep(b.begunEarlier, key)
	a := &modelAttempt{}
	if s.writes {
		b.chunks[key] = false
	}
	b.attempts[key] = append(b.attempts[key], a)
	b.note(fmt.Sprint(key, " attempt ", len(b.attempts[key])), "began")
	interrupt := func() { o.end(nil, errors.Join(workflow.ErrCancelled, workflow.ErrInterrupted)) }
	o.cancel = nil
	if s.interruptible {
		o.cancel = func() {
			if o.suspend == nil {
				interrupt()
			} else { // its function must return first
				b.soon(func() { b.happen(interrupt) })
			}
		}
	}
	var run func()
	run = func() {
		cut := false
		o.suspend = func() {
			b.ambiguous = b.ambiguous || s.limited // it must ask for its permit again
			cut, o.suspend, o.begin = true, nil, run
		}
		a.end = b.later(func() {
			if !cut && !o.done {
				o.suspend = nil
				b.happen(func() { b.attempted(o, key, s, failures, a) })
			}
		})
	}
	run()
}

func (b *refBranch) attempted(o *refOp, key string, s modelStep, failures int, a *modelAttempt) {
	switch {
	case failures < s.slow:
		a.err = errors.New("unavailable")
	case s.declined:
		a.err = errDeclined
	}
	if failures >= s.slow || s.exhausted && failures == s.slow-1 {
		if s.writes && !o.done {
			b.chunks[key] = a.err == nil
		}
		o.end(nil, a.err)
		return
	}
	a.retry = b.later(func() {
		b.happen(func() { o.begin = func() { b.attempt(o, key, s, failures+1) } })
	})
}

func (b *refBranch) timer(o *refOp, key string, err error) {
	b.durations[key] = b.later(func() { b.happen(func() { o.end(0, err) }) }) - b.minute
}

func (b *refBranch) sleep(_, key string) error {
	_, err := b.perform(-1, func(o *refOp) { b.timer(o, key, nil) })
	return err
}

func (b *refBranch) wait(_, key string, signal int, timeout bool) (int, error) {
	value, err := b.perform(signal, func(o *refOp) {
		if timeout {
			b.timer(o, key, workflow.ErrTimeout)
		}
	})
	n, _ := value.(int)
	return n, err
}

// request has an effect that cannot be taken back, and is answered in the same minute.
func (b *refBranch) request(effect func()) error {
	_, err := b.perform(-1, func(o *refOp) {
		o.hasEffect, o.cancel = true, nil
		b.soon(func() {
			effect()
			b.happen(func() { o.end(nil, nil) })
		})
	})
	return err
}

func (b *refBranch) burst(string) error { return b.request(func() {}) }

func (b *refBranch) call(_, key string) (int, error) {
	b.calls[key] = 0
	err := b.request(func() { b.calls[key]++ })
	return b.calls[key], err
}

func (b *refBranch) detach(_, key string, in modelInput) error {
	return b.request(func() { b.start(key, in).execute() })
}

func (b *refBranch) child(_, id string, in modelInput) (string, error) {
	value, err := b.perform(-1, func(o *refOp) {
		o.hasEffect, o.child, b.sharing = true, id, b.sharing || id == modelShared
		o.cancel = func() { b.soon(func() { b.find(id).leave(o, false) }) }
		b.soon(func() { b.attach(refParent{b.refRun, o, in}) })
	})
	result, _ := value.(string)
	return result, err
}

func (b *refBranch) fork(f modelBody) any { return b.spawn(b, f) }

func (b *refBranch) get(future any) (string, error) {
	other := future.(*refBranch)
	b.await(func() bool { return other.returned > 0 })
	other.unread, other.read = false, true
	return other.value, other.failure
}

func (b *refBranch) first(_ string, race bool, futures []any) (winner int) {
	at := func(i int) *refBranch { return futures[i].(*refBranch) }
	b.await(func() bool {
		winner = -1
		for i := range futures {
			if at(i).returned > 0 && (winner < 0 || at(i).returned < at(winner).returned) {
				winner = i
			}
		}
		return winner >= 0
	})
	for i := range futures {
		at(i).lost, at(i).unread = race && i != winner, !race
		at(i).selected = !race
	}
	return winner
}

func (b *refBranch) each(_ string, count, limit int, f func(modelRuntime, int) (string, error)) (results []string, err error) {
	var items []any
	running := 0
	for i := range count {
		b.await(func() bool { return running < limit })
		running++
		items = append(items, b.fork(func(rt modelRuntime) (string, error) {
			defer func() { running-- }()
			return f(rt, i)
		}))
	}
	for _, item := range items {
		result, failed := b.get(item)
		results, err = append(results, result), errors.Join(err, failed)
	}
	return results, err
}

func (b *refBranch) undo(_ string, always bool, f func(modelRuntime) error) {
	b.undos = append(b.undos, refUndo{always, f})
}
