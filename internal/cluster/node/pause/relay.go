package pause

import (
	"sync"
	"time"
)

const (
	// interruption is the shortest gap between exchanges that may be an outage for all nodes.
	interruption = time.Second
	// outage is the shortest gap after which a member's silence counts from the start again.
	outage = 3 * time.Second
	// reconnectWithin is how much later than this node the others may get the database back. A gap earns eight times
	// the part of it that exceeds an interruption, up to this limit.
	reconnectWithin = 8 * time.Second
	maxGaps         = 16
)

// A Relay knows when links through the database last worked. A node whose links do not work counts as suspended,
// because an outage would otherwise be a partition into single nodes. It is safe for concurrent use. The zero
// value, which is told of no exchange, stands for direct links.
type Relay struct {
	mu      sync.Mutex
	worked  time.Time // when the last successful exchange began, or the first of all
	gaps    []gap     // the latest interruptions, oldest first
	failure error     // of the last exchange
}

type gap struct{ from, to time.Time }

// Record takes the outcome of an exchange that has just ended.
func (r *Relay) Record(began time.Time, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.worked.IsZero() {
		r.worked = began
	}
	r.failure = err
	if err != nil {
		return
	}
	if time.Since(r.worked) > interruption {
		g := gap{r.worked, time.Now()}
		if last := len(r.gaps) - 1; last >= 0 && !r.gaps[last].to.Before(g.from) { // a slow exchange is part of both
			g.from, r.gaps = r.gaps[last].from, r.gaps[:last]
		}
		r.gaps = append(r.gaps[max(0, len(r.gaps)-maxGaps):], g)
	}
	r.worked = began
}

// Explains reports whether interruptions of the database may explain that a member has been silent since a time.
// The periods between short interruptions add up, so that those cannot postpone an eviction for ever.
func (r *Relay) Explains(silentSince time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.worked.IsZero() && time.Since(r.worked) > interruption {
		return true
	}
	silence, allowed := time.Since(silentSince), time.Duration(0)
	for _, g := range r.gaps {
		if silentSince.Sub(g.to) > interruption { // what arrives just after a gap may have been sent before it
			continue
		}
		length := g.to.Sub(g.from)
		allowed = max(allowed, min(8*(length-interruption), reconnectWithin))
		silence -= min(length, g.to.Sub(silentSince))
		if length >= outage {
			silence = time.Since(g.to)
		}
	}
	return silence < allowed
}

// workedAt returns now for direct links.
func (r *Relay) workedAt(now time.Time) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.worked.IsZero() {
		return now
	}
	return r.worked
}

func (r *Relay) describe() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	const text = "the links of this node pass through the database, which does not answer"
	if r.failure == nil {
		return text + " in time"
	}
	return text + " (" + r.failure.Error() + ")"
}
