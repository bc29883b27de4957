package projection

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	"github.com/troupe-go/troupe/store/driver"
)

// A progress holds a worker's offsets and decides what it reads next. It does no I/O.
type progress struct {
	retries
	fit     fit
	cursors map[string]*cursor
	queue   []*cursor // shards that may have unread events, longest waiting first
	unsaved map[string]driver.Offset
	seen    map[string]bool // the entities of the current backlog; see firstAfterGap
	cut     shardlayout.Cut // if not nil, no shard is read beyond it

	movedBack map[string]int64 // by a repair, until the sink has followed
}

type cursor struct {
	driver.Offset                  // Head is from the last scan, and not beyond the cut
	time          driver.EventTime // of the event at Position; zero until known
	newest        driver.EventTime // of the last event up to Position that was not deleted; zero until known
	queued        bool
	hasGap        bool // positions were missing since the shard was last read to its end
	health        health
	limit         int           // of a read, while the shard is isolated
	failedAlone   bool          // its last batch had one event, and has failed
	failedAfter   time.Duration // how long its last failed batch took
	backoff       time.Duration
	retryAt       time.Time
}

// A read is a request for events. Its shards are out of the queue until handled or failed.
type read struct {
	after  []driver.Offset
	limit  int
	health health // of all its shards
	probe  bool   // it has one event only because the fit wants to time one
	extra  bool   // it is out of turn; see untilExtra
}

func newProgress() *progress {
	return &progress{cursors: map[string]*cursor{}, unsaved: map[string]driver.Offset{}, movedBack: map[string]int64{}}
}

func nextBackoff(d time.Duration) time.Duration {
	return max(100*time.Millisecond, timing.Double(d, maxBackoff))
}

// wake queues a shard. One that no scan has seen is new, and starts at position 0.
func (p *progress) wake(shard string) {
	if p.cursors[shard] == nil {
		p.cursors[shard] = &cursor{Offset: driver.Offset{Shard: shard}}
	}
	if c := p.cursors[shard]; !c.queued && !p.held(c) {
		c.queued, p.queue = true, append(p.queue, c)
	}
}

// observe takes a stored offset. A sink's positions, if not nil, override all others.
func (p *progress) observe(stored driver.Offset, sink map[string]int64) {
	if p.cut != nil {
		stored.Head = min(stored.Head, p.cut[stored.Shard])
	}
	c := p.cursors[stored.Shard]
	if c == nil {
		c = &cursor{Offset: stored}
		p.cursors[c.Shard] = c
	}
	if c.Head = stored.Head; sink != nil && sink[c.Shard] != c.Position {
		c.Position, c.time, c.newest = sink[c.Shard], 0, 0
	}
	if c.Offset != stored {
		p.unsaved[c.Shard] = c.Offset
	}
	if c.Position < c.Head || c.Failure != "" {
		p.wake(c.Shard)
	}
}

func (p *progress) offsets() (all []driver.Offset) {
	for _, c := range p.cursors {
		all = append(all, c.Offset)
	}
	return all
}

// timesAt returns the times of the handled events at some offsets, as far as they are known.
func (p *progress) timesAt(offsets []driver.Offset) map[string]driver.EventTime {
	times := map[string]driver.EventTime{}
	for _, o := range offsets {
		if c := p.cursors[o.Shard]; c != nil && c.Position == o.Position {
			times[o.Shard] = c.time
		}
	}
	return times
}

func (p *progress) moveBack(c *cursor, position int64) {
	c.Position, c.time, c.newest = position, 0, 0
	p.unsaved[c.Shard], p.movedBack[c.Shard] = c.Offset, position
}

// next returns the shard that has waited longest, and those that can share its batch.
func (p *progress) next(now time.Time) read {
	r := p.take(func(c *cursor) bool { return p.untilRetry(c, now) <= 0 })
	if len(r.after) > 0 {
		return r
	}
	extra := p.nextExtra(now)
	r = p.take(func(c *cursor) bool { return c == extra })
	r.extra = extra != nil
	return r
}

// take removes the first ready shard from the queue, and the ready ones that can share its batch.
func (p *progress) take(ready func(*cursor) bool) read {
	var r read
	p.queue = slices.DeleteFunc(p.queue, func(c *cursor) bool {
		fits := len(r.after) == 0 || c.health == r.health && c.health != isolated && len(r.after) < r.limit
		if !fits || !ready(c) {
			return false
		}
		r.health, r.limit = c.health, min(p.limitOf(c), p.fit.limit())
		r.probe = r.limit == 1 && p.limitOf(c) > 1
		c.queued, r.after = false, append(r.after, c.Offset)
		return true
	})
	return r
}

// delay returns how long until next has work, up to longest.
func (p *progress) delay(now time.Time, longest time.Duration) time.Duration {
	for _, c := range p.queue {
		longest = min(longest, p.untilRetry(c, now))
		if wait, ok := p.untilExtra(c, now); ok {
			longest = min(longest, wait)
		}
	}
	return max(longest, 0)
}

// complete returns how many of the leading shards were read to their end.
func (r read) complete(pages [][]driver.ShardEvent) int {
	events, size := 0, 0
	for i, page := range pages {
		for _, e := range page {
			events, size = events+1, size+len(e.Data)
		}
		if events >= r.limit || size >= driver.PageBytes {
			return i
		}
	}
	return len(pages)
}

// reached returns the offsets that change if the pages are handled.
func (r read) reached(pages [][]driver.ShardEvent) (changed []driver.Offset) {
	complete := r.complete(pages)
	for i, o := range r.after[:min(complete+1, len(pages))] {
		if n := len(pages[i]); n > 0 {
			o.Position = pages[i][n-1].Position
		}
		if i < complete { // anything else up to Head was deleted before the projection needed it
			o.Position = max(o.Position, o.Head)
		}
		if o.Failure = ""; o != r.after[i] {
			changed = append(changed, o)
		}
	}
	return changed
}

func (p *progress) handled(r read, pages [][]driver.ShardEvent) {
	for _, o := range r.reached(pages) {
		c := p.cursors[o.Shard]
		if o.Position != c.Position {
			c.time = driver.EventDeleted // unless it is in a page
		}
		c.Offset, c.backoff, p.unsaved[o.Shard] = o, 0, o
	}
	if events := countEvents(pages); events > 0 {
		p.succeeded(r, events)
	}
	for i, page := range pages {
		if len(page) == 0 {
			continue
		}
		c, last := p.cursors[r.after[i].Shard], page[len(page)-1]
		c.newest = timeOf(last)
		if last.Position == c.Position {
			c.time = c.newest
		}
	}
	complete := r.complete(pages)
	for _, o := range r.after[:complete] {
		c := p.cursors[o.Shard]
		c.health, c.hasGap = healthy, false
	}
	if rest := r.after[complete:]; len(rest) > 0 {
		for _, o := range rest[1:] {
			p.wake(o.Shard)
		}
		p.wake(rest[0].Shard) // last, so that a busy shard cannot starve the others
	}
}
