package workflow

import (
	"container/list"
	"slices"
	"sync"
	"time"
)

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
	f       *function
	bytes   int
	removed chan struct{}
}

// keep reports whether it has taken the function. due is when the run wakes at the latest, or 0.
func (c *cache) keep(f *function, due int64) bool {
	cost := len(f.h.log) + len(f.queue.branches)
	keepFor := time.Duration(cost) * keepPerEvent
	one := &cached{f, f.h.logBytes + f.live*branchBytes, make(chan struct{})}
	sleepsOn := due > now()+keepFor.Microseconds() && !slices.ContainsFunc(f.active, awaitsInbox)
	if cost < cacheFrom || f.over() || sleepsOn || one.bytes > maxCacheBytes {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byID == nil {
		c.byID = map[string]*list.Element{}
	}
	for len(c.byID) >= maxCached || c.bytes+one.bytes > maxCacheBytes {
		go c.removeLocked(c.order.Front()).end()
	}
	c.byID[f.id] = c.order.PushBack(one)
	c.bytes += one.bytes
	go c.hold(one, keepFor)
	return true
}

// hold waits until the function is removed, or removes it when its time is up or its entity has moved.
func (c *cache) hold(one *cached, d time.Duration) {
	expired := time.NewTimer(d)
	defer expired.Stop()
	var ticks <-chan time.Time
	if c.every > 0 {
		ticks = time.Tick(c.every)
	}
	for local := true; local; {
		select {
		case <-one.removed:
			return
		case <-ticks:
			local = c.touch(one.f.id)
		case <-expired.C:
			local = false
		case <-c.done:
			local = false
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.byID[one.f.id]; e != nil && e.Value == one {
		go c.removeLocked(e).end()
	}
}

func (c *cache) removeLocked(e *list.Element) *function {
	one := c.order.Remove(e).(*cached)
	delete(c.byID, one.f.id)
	c.bytes -= one.bytes
	close(one.removed)
	return one.f
}

// take returns a run's function, or nil.
func (c *cache) take(id string) *function {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.byID[id]; e != nil {
		return c.removeLocked(e)
	}
	return nil
}

func (c *cache) evict(id string) {
	if f := c.take(id); f != nil {
		go f.end()
	}
}
