// Package viewcache keeps the encoded results of one entity type's views on one node.
//
// A key has at most one request whose result counts. Two could reach the owner in either order, and
// a reader would then see an older state after a newer one.
package viewcache

import (
	"container/list"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/observe"
)

const (
	maxBytes      = 64 << 20
	maxResult     = maxBytes / 16
	entryOverhead = 1 << 10 // with its map, if it is its entity's only one
	requestBytes  = 8 << 10 // mostly a goroutine
)

// A Key identifies the reads that share a result.
type Key struct{ ID, View, Arg, Caller string }

// A Result is the answer to a request. Readers must not change its Data.
type Result struct {
	Data      []byte
	Err       error
	Cacheable bool // the view has returned it
}

func (r Result) size() int {
	if r.Err != nil {
		return len(r.Err.Error())
	}
	return cap(r.Data)
}

// A Cache is safe for concurrent use.
type Cache struct {
	meter *observe.Meter
	used  atomic.Bool
	hot   atomic.Pointer[hotEntry] // nil, or a copy of the first idle entry; only changed under the lock

	mu      sync.Mutex
	byID    map[string]map[Key]*entry
	idle    list.List // the entries without a request, most recently used first
	pending list.List // the others, newest request first
	bytes   int
}

type entry struct {
	key      Key
	result   Result
	sent     time.Time // of the result's request; zero without a result
	asked    time.Time // of the last request
	request  *request
	patience time.Duration // after which readers that cannot use the request replace it

	place *list.Element
	bytes int
}

// A hotEntry lets repeated reads of one key take no lock, since they would not change the order of eviction.
type hotEntry struct {
	key    Key
	result Result
	sent   time.Time
}

// answers reports whether the entry has a result for key that needs no refresh. h may be nil.
func (h *hotEntry) answers(key Key, maxAge time.Duration) bool {
	return h != nil && h.key == key && time.Since(h.sent) <= maxAge/2
}

// New returns an empty cache.
func New(meter *observe.Meter) *Cache {
	return &Cache{meter: meter, byID: map[string]map[Key]*entry{}}
}

// Used reports whether the cache has ever made a request.
func (c *Cache) Used() bool { return c.used.Load() }

// Get returns a result that was requested at most maxAge ago. ageing means to call [Cache.Refresh].
func (c *Cache) Get(key Key, maxAge time.Duration) (r Result, found, ageing bool) {
	if h := c.hot.Load(); h.answers(key, maxAge) {
		c.meter.ViewCacheHits.Add(1)
		return h.result, true, false
	}
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.byID[key.ID][key]
	if !e.hasResultSince(now.Add(-maxAge)) {
		c.meter.ViewCacheMisses.Add(1)
		return r, false, false
	}
	c.meter.ViewCacheHits.Add(1)
	if e.request == nil {
		c.touch(e)
	}
	return e.result, true, e.needsRefresh(now, maxAge)
}

func (e *entry) hasResultSince(oldest time.Time) bool {
	return e != nil && !e.sent.IsZero() && !e.sent.Before(oldest)
}

func (e *entry) needsRefresh(now time.Time, maxAge time.Duration) bool {
	return e != nil && e.request == nil && now.Sub(e.asked) > maxAge/2
}

// Invalidate drops an entity's results. Its open requests serve only the reads that have begun.
func (c *Cache) Invalidate(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.byID[id] {
		e.result, e.sent = Result{}, time.Time{}
		if e.request == nil {
			c.remove(e)
		} else {
			e.request.invalid = true
		}
	}
}

// Pending returns the oldest open request and their number.
func (c *Cache) Pending() (oldest Key, sent time.Time, count int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending.Len() == 0 {
		return oldest, sent, 0
	}
	e := c.pending.Back().Value.(*entry)
	return e.key, e.asked, c.pending.Len()
}

// The methods below need the lock.

// touch records a hit of an idle entry.
func (c *Cache) touch(e *entry) {
	if c.idle.Front() != e.place {
		c.hot.Store(nil)
		c.idle.MoveToFront(e.place)
	} else if c.hot.Load() == nil {
		c.hot.Store(&hotEntry{e.key, e.result, e.sent})
	}
}

func (c *Cache) add(key Key) *entry {
	c.hot.Store(nil)
	c.used.Store(true)
	if c.byID[key.ID] == nil {
		c.byID[key.ID] = map[Key]*entry{}
	}
	e := &entry{key: key, patience: firstPatience}
	e.place = c.idle.PushFront(e)
	c.byID[key.ID][key] = e
	return e
}

// setRequest replaces an entry's request, and evicts what no longer fits. r may be nil.
func (c *Cache) setRequest(e *entry, r *request) {
	c.hot.Store(nil)
	if e.request == nil {
		c.idle.Remove(e.place)
	} else {
		c.pending.Remove(e.place)
		e.request.end()
	}
	e.request = r
	size := entryOverhead + len(e.key.ID) + len(e.key.Arg) + len(e.key.Caller) + e.result.size()
	if r == nil {
		e.place = c.idle.PushFront(e)
	} else {
		e.place = c.pending.PushFront(e)
		size += requestBytes + len(e.key.Arg)
	}
	c.resize(e, size)
	if r == nil && e.sent.IsZero() {
		c.remove(e)
	}
	for c.full() && c.idle.Len() > 0 {
		c.remove(c.idle.Back().Value.(*entry))
		c.meter.ViewCacheEvictions.Add(1)
	}
}

func (c *Cache) full() bool { return c.bytes > maxBytes }

func (c *Cache) resize(e *entry, size int) {
	c.bytes += size - e.bytes
	c.meter.ViewCacheBytes.Store(int64(c.bytes))
	e.bytes = size
}

// remove drops an entry without a request.
func (c *Cache) remove(e *entry) {
	c.hot.Store(nil)
	c.idle.Remove(e.place)
	c.resize(e, 0)
	delete(c.byID[e.key.ID], e.key)
	if len(c.byID[e.key.ID]) == 0 {
		delete(c.byID, e.key.ID)
	}
}
