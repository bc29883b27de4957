package troupetest

import (
	"context"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store/driver"
)

// This file lets virtual time pass cheaply. Even idle nodes send heartbeats and poll the store, so they
// are stopped until shortly before the next reminder.

const (
	quietBeforeStop = 2 * time.Second  // without work
	stuckBeforeStop = time.Minute      // with work that makes no progress, such as a stalled run
	startAhead      = 10 * time.Second // of a due time
	minDowntime     = 30 * time.Second
)

// A downtime keeps stopped nodes from restarting. It ends early when the scenario needs them.
type downtime struct {
	mu      sync.Mutex
	users   int             // that need the nodes
	current context.Context // nil before the first downtime
	cancel  func()
}

// prevent ends a downtime, and lets none begin until release is called.
func (d *downtime) prevent() (release func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.users++
	if d.cancel != nil {
		d.cancel()
	}
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.users--
	}
}

// begin reports false if the nodes are needed, or are in a downtime already.
func (d *downtime) begin(ctx context.Context, until time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.users > 0 || d.current != nil && d.current.Err() == nil {
		return false
	}
	d.current, d.cancel = context.WithDeadline(ctx, until)
	return true
}

// ended returns a channel that is closed unless there is a downtime.
func (d *downtime) ended() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current == nil {
		none := make(chan struct{})
		close(none)
		return none
	}
	return d.current.Done()
}

// fastForward implements [Sim.FastForward].
func fastForward(f *fleet, d time.Duration) {
	began, end := time.Now(), time.Now().Add(d)
	quietSince, handled := began, f.handled.Load()
	for time.Now().Before(end) && f.ctx.Err() == nil {
		time.Sleep(min(time.Second, time.Until(end)))
		if now := f.handled.Load(); now != handled || !isIdle(f) {
			quietSince, handled = time.Now(), now
		}
		switch quiet := time.Since(quietSince); {
		case quiet >= quietBeforeStop && unfinished(f) == "":
			stopNodes(f, time.Until(end))
		case quiet >= stuckBeforeStop: // no due time says when that work can go on, so look again ever more rarely
			stopNodes(f, min(time.Until(end), time.Since(began)))
		}
		waitedFrom := time.Now()
		wake.Pause(f.downtime.ended(), time.Until(end))
		if time.Since(waitedFrom) > 0 { // the nodes start again
			quietSince = time.Now()
		}
	}
}

// isIdle reports whether all nodes are up, and none runs a method, a step or a task.
func isIdle(f *fleet) bool {
	for i := range f.Size() {
		if f.App(i).handling.Load() > 0 {
			return false
		}
	}
	return f.allUp()
}

// stopNodes begins a downtime that ends before the next due time and within a limit, unless that would be too short.
func stopNodes(f *fleet, limit time.Duration) {
	from, until := time.Now().Add(-quietBeforeStop), time.Now().Add(limit)
	next, _ := f.db.Messages(f.ctx, f.Node(0).Name(), driver.Position{Due: from.UnixMicro()}, 1) // a memory store
	if len(next) > 0 && next[0].Due < until.UnixMicro() {
		until = time.UnixMicro(next[0].Due)
	}
	until = until.Add(-startAhead)
	if time.Until(until) < minDowntime {
		return
	}
	begun := f.downtime.begin(f.ctx, until)
	if !begun {
		return
	}
	f.timeline.add(notable, "FastForward stops all nodes for %v", time.Until(until).Round(time.Second))
	for i := range f.Size() {
		go f.App(i).leave()
	}
}
