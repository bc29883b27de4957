package pace

import (
	"sync"
	"time"
)

// choreEvery is the least time between two of a node's periodic queries for single types.
const choreEvery = 400 * time.Millisecond

// Chores spaces out the periodic work of one node, so that its idle load does not grow with its number of
// types. The zero value is ready to use.
type Chores struct {
	mu   sync.Mutex
	next time.Time
}

// Turn reserves the next free time. That of an [Idler] is now.
func (c *Chores) Turn(node any) <-chan time.Time {
	if _, idles := node.(Idler); idles {
		return after(0)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	wait := max(time.Until(c.next), 0)
	c.next = time.Now().Add(wait + choreEvery)
	return after(wait)
}

// after sets no timer that is already due, which can crash the race detector under testing/synctest.
func after(d time.Duration) <-chan time.Time {
	if d > 0 {
		return time.After(d)
	}
	now := make(chan time.Time, 1)
	now <- time.Now()
	return now
}
