// Package pace slows the periodic work of a node that is idle and has no other writer to its store:
// a test sandbox. A month of simulated time then takes hundreds of rounds instead of millions.
package pace

import (
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
)

// stretch is the idle time divided by the longest delay that it adds.
const stretch = 8

// An Idler is a node that knows when it is idle.
type Idler interface{ Activity() *Activity }

// An Activity records when a node last had work.
type Activity struct {
	mu    sync.Mutex
	last  time.Time
	woken chan struct{} // nil unless a loop waits
}

// Touch records work, and ends the delays.
func (a *Activity) Touch() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.last = time.Now(); a.woken != nil {
		close(a.woken)
		a.woken = nil
	}
}

// Sleep waits for d, and longer if node is an idle Idler. It returns false once done is closed.
func Sleep(node any, d time.Duration, done <-chan struct{}) (running bool) {
	if elapsed := wake.Pause(done, d); !elapsed {
		return false
	}
	idler, ok := node.(Idler)
	if !ok {
		return true
	}
	delay, woken := idler.Activity().delay(d)
	if woken == nil {
		return true
	}
	select {
	case <-time.After(delay):
	case <-woken:
	case <-done:
		return false
	}
	return true
}

func (a *Activity) delay(interval time.Duration) (_ time.Duration, woken <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delay := time.Since(a.last) / stretch
	if a.last.IsZero() || delay < max(interval, time.Second) {
		return 0, nil
	}
	if a.woken == nil {
		a.woken = make(chan struct{})
	}
	return delay, a.woken
}
