package projection

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/store/driver"
)

// A failed batch does not show whether one of its events is bad or the destination is away. So a worker narrows the failure
// down to single shards, slows down as a whole while nothing succeeds, and combines the shards again when they recover.

// A health says with which other shards a shard is read.
type health int

const (
	healthy  health = iota // with the other healthy ones
	suspect                // has failed beside other shards; with other suspects, in batches that halve at each failure
	isolated               // has failed by itself; alone, with its own limit and backoff
)

const (
	maxPause   = 2 * time.Second // of the shards of one health
	maxBackoff = 5 * time.Second // of one shard
)

// retries has what a worker's recent batches say about the destination.
type retries struct {
	// Each health backs off separately, so that bad events never delay the healthy shards. Any success ends all pauses.
	failures         [isolated + 1]int // in a row
	pausedUntil      [isolated + 1]time.Time
	throttledUntil   time.Time // of all shards; see Throttled
	extraPausedUntil time.Time // see untilExtra

	suspectLimit int
	recovered    int // events that had failed alone, and have succeeded since the last failure
}

// limitOf returns the number of events for a read that begins with a shard.
func (r *retries) limitOf(c *cursor) int {
	switch {
	case c.health == healthy:
		return driver.MaxPage
	case c.health == isolated:
		return c.limit
	case r.failures[suspect] >= 2: // a single event is the most likely to succeed, and names itself otherwise
		return 1
	}
	return max(r.suspectLimit, 1)
}

// untilRetry returns how long a shard must still wait. It is not positive for one that may be read.
func (r *retries) untilRetry(c *cursor, now time.Time) time.Duration {
	return max(c.retryAt.Sub(now), r.pausedUntil[c.health].Sub(now), r.throttledUntil.Sub(now))
}

// The isolated shards share one pause and take turns, so a passing failure could wait for an attempt at every bad event.
// While they pause, the one with the fewest failures therefore gets an extra attempt. That attempt has its own pause, so
// that many new failures cannot delay the turn of an older one. It must also be expected to end before the next turn,
// because a healthy shard would otherwise wait for two slow failures in a row.

// untilExtra is untilRetry for an extra attempt. It reports false if the shard gets none.
func (r *retries) untilExtra(c *cursor, now time.Time) (time.Duration, bool) {
	outage := min(r.pausedUntil[healthy].Sub(now), r.pausedUntil[suspect].Sub(now)) // all other batches fail too
	wait := max(c.retryAt.Sub(now), r.extraPausedUntil.Sub(now), r.throttledUntil.Sub(now), outage)
	endsInPause := max(wait, 0)+c.failedAfter <= r.pausedUntil[isolated].Sub(now)
	return wait, c.health == isolated && c.backoff < maxBackoff && endsInPause
}

// nextExtra returns the shard that may have an extra attempt now, or nil.
func (p *progress) nextExtra(now time.Time) (best *cursor) {
	for _, c := range p.queue {
		wait, ok := p.untilExtra(c, now)
		if ok && wait <= 0 && (best == nil || c.backoff < best.backoff) {
			best = c
		}
	}
	return best
}

// putBack returns the shards of a batch to the front of the queue, without blaming them.
func (p *progress) putBack(r read) {
	others := p.queue
	p.queue = nil
	for _, o := range r.after {
		p.wake(o.Shard)
	}
	p.queue = append(p.queue, others...)
}

func countEvents(pages [][]driver.ShardEvent) (n int) {
	for _, page := range pages {
		n += len(page)
	}
	return n
}

// failed returns the shards of a failed batch to the queue, and blames those that had events in it.
func (p *progress) failed(r read, pages [][]driver.ShardEvent, reason string, took time.Duration, now time.Time) {
	if r.probe { // isolating its shard would cost that shard many small batches
		p.fit.probeFailed()
		p.putBack(r)
		return
	}
	if p.cut != nil {
		reason += beforeCut
	}
	events := countEvents(pages)
	if r.extra {
		p.extraPausedUntil = now.Add(maxPause)
	} else {
		p.pausedUntil[r.health] = now.Add(timing.Backoff(p.failures[r.health], 10*time.Millisecond, maxPause))
		p.failures[r.health]++
	}
	p.recovered = 0
	for i, o := range r.after {
		if len(pages[i]) > 0 {
			c := p.cursors[o.Shard]
			c.Failure, c.failedAlone, c.failedAfter = reason, events == 1, took
			p.unsaved[c.Shard] = c.Offset
			if len(pages[i]) < events {
				c.health, p.suspectLimit = suspect, events/2
			} else {
				c.health, c.limit, c.backoff = isolated, 1, nextBackoff(c.backoff)
				c.retryAt = now.Add(c.backoff)
			}
		}
		p.wake(o.Shard)
	}
}

// succeeded enlarges the batches that follow one which the handler has accepted.
func (p *progress) succeeded(r read, events int) {
	p.retries = retries{suspectLimit: p.suspectLimit, recovered: p.recovered}
	if r.health == suspect {
		p.suspectLimit = min(max(p.suspectLimit, 2*events), driver.MaxPage)
	}
	if r.health != isolated {
		return
	}
	c := p.cursors[r.after[0].Shard]
	if c.failedAlone {
		p.recovered++
	}
	c.limit, c.failedAlone = min(2*c.limit, driver.MaxPage), false
	if p.recovered < 2 {
		return
	}
	for _, other := range p.cursors { // the events were not to blame, so those of the other isolated shards probably are not either
		other.health = min(other.health, suspect)
	}
}
