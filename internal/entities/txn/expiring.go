package txn

import (
	"maps"
	"sync"
	"time"
)

// maxExpiring bounds an [expiringKeys]. A key that finds no room is not kept, which only costs its entity an attempt.
const maxExpiring = 1 << 14

// expiringKeys is a set from which each key drops out after its own time. Its zero value is empty.
type expiringKeys struct {
	mu    sync.Mutex
	until map[Key]time.Time
	swept time.Time
}

func (e *expiringKeys) add(k Key, d time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	now := time.Now()
	if now.Sub(e.swept) > busyFor {
		e.swept = now
		maps.DeleteFunc(e.until, func(_ Key, until time.Time) bool { return !until.After(now) })
	}
	if e.until == nil {
		e.until = map[Key]time.Time{}
	}
	if _, known := e.until[k]; known || len(e.until) < maxExpiring {
		e.until[k] = now.Add(d)
	}
}

// left returns the time that a key has left, or 0.
func (e *expiringKeys) left(k Key) time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	until, known := e.until[k]
	if !known {
		return 0
	}
	return max(time.Until(until), 0)
}
