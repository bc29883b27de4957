package pause

import (
	"sync"
	"time"
)

const (
	// interruption is the shortest gap between exchanges that may be an outage for all nodes.
	interruption = time.Second
	// reconnectWithin is how much later than this node the others may get the database back.
	reconnectWithin = 6 * time.Second
)

// A Relay knows when links through the database last worked. A node whose links do not work counts as suspended,
// because an outage would otherwise be a partition into single nodes. It is safe for concurrent use. The zero
// value, which is told of no exchange, stands for direct links.
type Relay struct {
	mu       sync.Mutex
	worked   time.Time // when the last successful exchange began, or the first of all
	restored time.Time // when the last interruption ended
	failure  error     // of the last exchange
}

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
		r.restored = time.Now()
	}
	r.worked = began
}

// Recovering reports whether an outage of the database may explain the silence of other nodes.
func (r *Relay) Recovering() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.worked.IsZero() && (time.Since(r.worked) > interruption || time.Since(r.restored) < reconnectWithin)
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
