package engine

import (
	"sync"
	"time"
)

// patienceFor is how long the evidence of a slow store counts.
const patienceFor = 5 * time.Second

// A patience is the timeout of a type's shared batches. A batch that times out is written again, so a timeout below what
// a busy store needs would spend most of that store's time on repeats. The zero value is minPatience.
type patience struct {
	mu      sync.Mutex
	timeout time.Duration
	raised  time.Time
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
}
