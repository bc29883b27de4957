package engine

import (
	"cmp"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/batch"
)

// patienceFor is how long the evidence of a slow store counts.
const patienceFor = 5 * time.Second

// longTimeout is one beyond which a longer one may not help, because the store has a limit of its own.
const longTimeout = 4 * time.Second

// A patience is the timeout of a type's shared batches. A batch that times out is written again, so a timeout below what
// a busy store needs would spend most of that store's time on repeats. The zero value is minPatience.
type patience struct {
	mu      sync.Mutex
	timeout time.Duration
	raised  time.Time
	fits    int // if positive, the most writes in a batch while the timeout is at least longTimeout
}

func (p *patience) get() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(p.timeout, minPatience)
}

// set applies a timeout at once. It is for single writes, whose durations are comparable.
func (p *patience) set(now time.Time, timeout time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timeout, p.raised = min(timeout, storeTimeout), now
}

// observe takes the timeout that a request has shown to be sufficient. A longer one applies at once. A shorter one applies
// only after patienceFor, because even a busy store answers some requests quickly.
func (p *patience) observe(now time.Time, sufficient time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if sufficient >= p.timeout || now.Sub(p.raised) >= patienceFor {
		p.timeout, p.raised = min(sufficient, storeTimeout), now
	}
	if p.timeout < longTimeout {
		p.fits = 0
	}
}

// raise is observe for a request that writes almost nothing, so that its speed says nothing about a batch.
func (p *patience) raise(now time.Time, needed time.Duration) {
	if needed > p.get() {
		p.observe(now, needed)
	}
}

// failedAfter takes a shared batch that was abandoned. If even a long timeout was too short, the next batches must be smaller.
func (p *patience) failedAfter(now time.Time, took time.Duration, writes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if min(took, p.timeout) >= longTimeout {
		p.fits, p.raised = max(writes/2, parts), now
	}
}

// batchSize returns the most writes that a batch may have.
func (p *patience) batchSize() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return cmp.Or(p.fits, batch.MaxItems)
}
