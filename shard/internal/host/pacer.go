package host

import (
	"sync"
	"time"

	life "github.com/troupe-go/troupe/shard/internal/entity"
)

// A pacer is a [life.Starter] that is safe for concurrent use. It limits the rate at which entities start
// without a message. Its lock is a leaf. The methods that a host calls for every entity accept a nil pacer.
type pacer[E comparable] struct {
	changed func() // is called when Wake may have an earlier time

	mu      sync.Mutex
	starter *life.Starter[E]
}

// batchesPerSecond spreads the starts of one second, so that they do not delay the calls to other entities.
const batchesPerSecond = 20

// newPacer returns a pacer that starts rate entities a second, of which open may be starting at once.
func newPacer[E comparable](rate, open int, changed func()) *pacer[E] {
	batch := max(1, rate/batchesPerSecond)
	pace := life.Pace{Batch: batch, Every: time.Duration(batch) * time.Second / time.Duration(rate), Open: open}
	return &pacer[E]{changed: changed, starter: life.NewStarter[E](pace)}
}

// Add has an entity started in its turn. If a message waits for it, it goes before those without one.
func (p *pacer[E]) Add(e E, isWanted bool) {
	p.mu.Lock()
	p.starter.Add(e)
	if isWanted {
		p.starter.First(e)
	}
	p.mu.Unlock()
	p.changed()
}

// First records that a message now waits for an entity.
func (p *pacer[E]) First(e E) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.starter.First(e)
}

// Done records that an entity has started, or never will, so that another may.
func (p *pacer[E]) Done(e E) {
	if p == nil {
		return
	}
	p.mu.Lock()
	p.starter.Acked(e, true)
	hasMore := p.starter.Waiting() > 0
	p.mu.Unlock()
	if hasMore {
		p.changed()
	}
}

// Wake returns when the next start is due, or zero.
func (p *pacer[E]) Wake() time.Time {
	if p == nil {
		return time.Time{}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.starter.Wake(time.Now())
}

// Step returns the entities whose turn it is.
func (p *pacer[E]) Step(now time.Time) []E {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.starter.Step(now)
}
