package task

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/store/driver"
)

// A task's first attempt runs on its caller's node if a slot is free there, which saves the commits
// of the task's entity. The caller stores the same request as for any task, but the node holds it
// back. If the attempt succeeds soon, the commit that takes its result deletes the request, and the
// task never has an entity. Otherwise the request is delivered, and the entity stores the attempt's
// claim. After a crash, a node of any release finds the request.

const (
	localFor         = time.Second     // how long a request is held back at most
	provisionalClaim = 5 * time.Second // for another node to confirm the claim in a request
	localIDTries     = 256             // the variants of an ID among which one in a local shard is sought
)

// localAttempts are the first attempts of one kind of task that its executor makes for callers on
// its node.
type localAttempts struct {
	e     *executor
	inbox *inbox.Service

	mu      sync.Mutex
	running map[string]*localAttempt // by the task's ID
	planned int                      // tasks whose commit is under way
	since   time.Time                // when planned was last reset
}

// plan returns the ID of a new task, and the claim of its first attempt if that is to be local. The
// ID then belongs to a shard of this node, which therefore has the task's role.
func (l *localAttempts) plan() (message.TaskID, *work.Claim) {
	e := l.e
	id := message.NewTaskID(e.kind.name)
	if !wake.IsClosed(e.ready) {
		return id, nil
	}
	if e.tasks == nil || e.work.Load() == nil {
		return id, nil
	}
	if reserved := l.reserve(); !reserved {
		return id, nil
	}
	for try := range localIDTries {
		if near := id.Variant(try); e.local(string(near)) {
			return near, new(e.runner.NewClaim())
		}
	}
	return id, nil
}

// reserve keeps a burst of tasks from all counting on the same free slots. Nothing reports a commit
// that fails, so reservations expire.
func (l *localAttempts) reserve() bool {
	free := l.e.runner.Free()
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.since) > localFor {
		l.planned, l.since = 0, time.Now()
	}
	if l.planned >= free {
		return false
	}
	l.planned++
	return true
}

// take implements inbox.Taker. It gets each request that this node has just committed, and reports
// whether it has begun the attempt and so holds the request back.
func (l *localAttempts) take(m *driver.Message, hold *inbox.Hold) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.planned = max(l.planned-1, 0)
	r, _ := message.RequestIn(m.Data) // this node has just encoded it
	if r.Claim == nil || !l.e.local(m.Entity) {
		return false
	}
	a := &localAttempt{
		all: l, attempt: attempt{Number: 1, Request: r, Metadata: m.Metadata}, hold: hold, stored: make(chan struct{}, 1), handed: make(chan struct{}),
	}
	if !l.e.runner.Try(m.Entity, *r.Claim, a.do) {
		return false
	}
	l.running[m.Entity] = a
	return true
}

// find returns nil unless this node is making the attempt.
func (l *localAttempts) find(id string) *localAttempt {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.running[id]
}

func (l *localAttempts) remove(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.running, id)
}

// A localAttempt ends in one of two ways: its result goes straight to its caller, or it is handed
// over to the task's entity.
type localAttempt struct {
	all *localAttempts
	attempt
	run     work.Run
	hold    *inbox.Hold   // of the request
	decided atomic.Bool   // one of the two ways has been chosen
	stored  chan struct{} // receives a value when the task's entity on this node has stored the claim
	handed  chan struct{} // closed once a report can be sent
}

// do makes the attempt. It is handed over after localFor, or as soon as anything else needs the
// task's entity.
func (a *localAttempt) do(run work.Run) {
	e := a.all.e
	a.run = run
	defer a.all.remove(run.ID)
	defer e.monitor.Stuck(run.ID, nil)
	ctx, remove := e.cancels.add(run)
	defer remove()
	stop := a.hold.OnWanted(localFor, a.handOverUnlessDecided)
	e.attempt(ctx, run, a.attempt, nil, func(ctx context.Context, r *report) {
		stop()
		a.conclude(ctx, r)
	})
}

// conclude passes the attempt's report on. r is nil if the task was cancelled.
func (a *localAttempt) conclude(ctx context.Context, r *report) {
	e := a.all.e
	succeeded := r != nil && r.Error == nil && !r.Interrupted
	if succeeded && e.local(a.run.ID) && a.decided.CompareAndSwap(false, true) {
		a.deliver(ctx, *r)
		return
	}
	a.handOverUnlessDecided()
	<-a.handed
	if r != nil {
		e.report(ctx, a.run, a.attempt, *r)
	}
}

// deliver gives the result to the caller, or to the task's entity if the caller cannot take it now.
func (a *localAttempt) deliver(ctx context.Context, r report) {
	e, handedOver := a.all.e, false
	result := a.Request.Result(spec.CodecName(e.kind.codec), work.RawResult{Data: r.Value}, nil)
	a.all.inbox.DeliverHere(ctx, result.MessageName(), a.Request.Stored(result), a.hold.Recall(), func() {
		handedOver = true
		a.handOver()
		e.report(ctx, a.run, a.attempt, r)
	})
	if handedOver {
		return
	}
	a.hold.Recalled()
	if e.local(a.run.ID) {
		e.monitor.Count(a.Request.Subject(), work.Succeeded)
	} else { // the shard's new owner may have read the request
		e.report(ctx, a.run, a.attempt, r)
	}
}

func (a *localAttempt) handOverUnlessDecided() {
	if a.decided.CompareAndSwap(false, true) {
		a.handOver()
	}
}

// handOver has the request delivered, and waits until the task's entity has handled it. An entity
// on this node says so. For one on another node, it watches the request leave the inbox, and then
// confirms its claim.
func (a *localAttempt) handOver() {
	defer close(a.handed)
	e, run := a.all.e, a.run
	defer e.cancels.claimed(run.ID)
	a.hold.Deliver()
	for delay := 10 * time.Millisecond; ; delay = timing.Double(delay, localFor) {
		if e.local(run.ID) {
			delay = localFor
		}
		stored := wake.SleepUnless(run.Calling, a.stored, delay)
		if stored || run.Calling.Err() != nil {
			return
		}
		if a.requestIsGone() {
			break
		}
	}
	confirm := func() (attempt, error) { return e.kind.claim.Call(run.Calling, e.tasks, run.ID, run.Claim) }
	_, _ = work.Insist(run.Calling, confirm, e.retry(run)) // without the claim, the report is refused
}

func (a *localAttempt) requestIsGone() bool {
	request := a.hold.Recall()
	waiting, _, err := a.all.inbox.Immediate(a.run.Reporting, request.Type, request.Entity)
	a.all.e.monitor.Stuck(a.run.ID, err)
	return err == nil && !slices.ContainsFunc(waiting, func(m driver.Message) bool { return m.ID == request.ID })
}

// claimStored is called by the task's entity after its commit.
func (a *localAttempt) claimStored(context.Context) {
	wake.Signal(a.stored)
}
