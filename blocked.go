package troupe

import (
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"
)

// WaitHandler is the kind of the waits that [Node.Blocked] returns.
const WaitHandler WaitKind = "handler"

// blockedAfter is how long a handler may work on one message before it is reported.
const blockedAfter = 30 * time.Second

type blockedActors struct {
	mu    sync.Mutex
	since map[string]time.Time
}

// ReportBusy is for components that host actors. It records since when the named actor has been
// working on its current message; the zero time means that it is idle. Call it periodically.
func (n *Node) ReportBusy(name string, since time.Time) {
	b := &n.blocked
	b.mu.Lock()
	defer b.mu.Unlock()
	if since.IsZero() || time.Since(since) < blockedAfter {
		delete(b.since, name)
		return
	}
	if _, known := b.since[name]; !known {
		n.log.Warn("handler is blocked", slog.String("actor", name), slog.Duration("for", time.Since(since)))
	}
	if b.since == nil {
		b.since = map[string]time.Time{}
	}
	b.since[name] = since
}

// Blocked lists the singletons on this node that have spent more than 30 s on one message, and the
// served actors that have held one remote request for that long. For entities see shard.Health.
func (n *Node) Blocked() (waits []Wait) {
	b := &n.blocked
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(b.since)) {
		waits = append(waits, Wait{
			What: WaitHandler, Since: b.since[name], Why: name + " has not finished a message",
			Act: "find what its handler waits for in a goroutine dump",
		})
	}
	return waits
}
