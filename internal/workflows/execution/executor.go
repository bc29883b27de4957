package execution

import (
	"container/list"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/stack"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/entities/statecheck"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/workflows/function"
	"github.com/troupe-go/troupe/internal/workflows/planner"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/internal/workflows/scheduler"
)

// This file starts executions, and keeps suspended functions in memory between them. The cache only
// saves replays: a function is used again only if its code is current and the entity confirms that
// nothing else has executed the run since.

// An Executor executes the runs of one workflow on one node.
type Executor struct {
	host   *runentity.Host
	Code   atomic.Pointer[function.Code] // a Sandbox can replace it
	Audits syncmap.Map                   // *function.Audit by the run's ID, during a Replay
	cache  cache
	stacks scheduler.Stacks

	simulation *observe.Simulation // nil outside troupetest.Explore
	inTest     bool                // the node is a Sandbox, or has Roundtrip set
}

// NewExecutor returns the executor for a host. idle is the time after which a run's entity is passivated, or 0.
func NewExecutor(host *runentity.Host, c *function.Code, idle time.Duration) *Executor {
	e := &Executor{host: host, cache: cache{done: host.Node.Done(), touch: host.Touch, every: max(idle/3, 0), byID: map[string]*list.Element{}}}
	e.simulation, e.inTest = observe.Of(host.Node).Simulation, statecheck.Enabled(host.Node)
	e.Code.Store(c)
	return e
}

// Check implements runentity.Executor.
func (e *Executor) Check(ctx context.Context, id string, h *runlog.History) error {
	return function.Check(ctx, e.Code.Load(), e.host.Node, id, h)
}

// PassedOver is [function.PassedOver] with this node's code. It returns none if that must not execute the run.
func (e *Executor) PassedOver(ctx context.Context, id string, h *runlog.History) ([]string, error) {
	if e.host.Type.Retired || e.host.Blocker(h) != "" {
		return nil, nil
	}
	return function.PassedOver(ctx, e.Code.Load(), e.host.Node, id, h)
}

// Execute executes a run. o is nil unless the run is being created.
func (e *Executor) Execute(run work.Run, o *runentity.Opening) {
	stack.Grow()
	host := e.host
	if host.Type.Retired {
		host.Outdated.Add(run.ID, runentity.NotDeclared)
		return
	}
	ctx, cancel := context.WithCancel(run.Working)
	defer cancel()
	x := &execution{Executor: e, run: run, ctx: ctx, began: time.Now(), watch: time.NewTimer(watchAfter)}
	x.admission = newAdmission(host, run)
	x.attempts = &attempts{host: host, run: run, ctx: ctx, admission: x.admission, over: make(chan struct{}), results: make(chan attemptResult)}
	x.listener = host.Listeners.Add(run.Claim)
	x.replica = &replica{host: host, run: run, local: &x.listener.Reports}
	defer x.close()
	err := x.begin(o)
	for err == nil {
		if err = x.iterate(); errors.Is(err, errUndone) {
			err = x.replay()
		}
	}
	if !errors.Is(err, runentity.ErrClaimLost) {
		x.giveUp(err)
	}
}

// Evict ends the suspended function of a run, if this node has kept it.
func (e *Executor) Evict(id string) {
	if f := e.cache.take(id); f != nil {
		go f.End()
	}
}

// A suspended function stays in memory if that is cheaper than its replay. Its entity is kept active
// meanwhile, so that the history is not read again either.
const (
	cacheFrom     = 100         // events in the log, and branches that wait for a permit
	keepPerEvent  = time.Second // how long it stays
	maxCached     = 1000
	maxCacheBytes = 128 << 20
	branchBytes   = 16 << 10 // what a goroutine counts for
)

// A cache has the suspended functions of one workflow on one node. The oldest is dropped first.
type cache struct {
	done  <-chan struct{}
	touch func(id string) (local bool) // keeps an entity active
	every time.Duration                // 0 if entities are not passivated

	mu    sync.Mutex
	byID  map[string]*list.Element
	order list.List // of *cached
	bytes int
}

type cached struct {
	f       *function.Function
	bytes   int
	removed chan struct{}
}

// keep reports whether it has taken the function. due is when the run wakes at the latest, or 0.
func (c *cache) keep(f *function.Function, due int64) bool {
	cost := len(f.History.Log) + f.Queued()
	keepFor := time.Duration(cost) * keepPerEvent
	one := &cached{f, f.History.LogBytes + f.Live*branchBytes, make(chan struct{})}
	sleepsOn := due > runlog.Now()+keepFor.Microseconds() && !slices.ContainsFunc(f.Active, planner.AwaitsInbox)
	if cost < cacheFrom || f.Over() || sleepsOn || one.bytes > maxCacheBytes {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.byID) >= maxCached || c.bytes+one.bytes > maxCacheBytes {
		go c.removeLocked(c.order.Front()).End()
	}
	c.byID[f.ID] = c.order.PushBack(one)
	c.bytes += one.bytes
	go c.hold(one, keepFor)
	return true
}

// hold waits until the function is removed, or removes it when its time is up or its entity has moved.
func (c *cache) hold(one *cached, d time.Duration) {
	expired, ticks := time.After(d), time.Tick(c.every) // without an interval, nothing ticks
	for local := true; local; {
		select {
		case <-one.removed:
			return
		case <-ticks:
			local = c.touch(one.f.ID)
		case <-expired:
			local = false
		case <-c.done:
			local = false
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.byID[one.f.ID]; e != nil && e.Value == one {
		go c.removeLocked(e).End()
	}
}

func (c *cache) removeLocked(e *list.Element) *function.Function {
	one := c.order.Remove(e).(*cached)
	delete(c.byID, one.f.ID)
	c.bytes -= one.bytes
	close(one.removed)
	return one.f
}

// take returns a run's function, or nil.
func (c *cache) take(id string) *function.Function {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.byID[id]; e != nil {
		return c.removeLocked(e)
	}
	return nil
}
