package remote

import (
	"log/slog"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// blockedAfter is how long a handler may work on one message before it is reported.
const blockedAfter = 30 * time.Second

type blockedActors struct {
	mu    sync.Mutex
	since map[string]time.Time
}

// ReportBusy implements troupe.Node.ReportBusy.
func (n *Service) ReportBusy(name string, since time.Time) {
	b := &n.blocked
	b.mu.Lock()
	defer b.mu.Unlock()
	if since.IsZero() || time.Since(since) < blockedAfter {
		delete(b.since, name)
		return
	}
	if _, known := b.since[name]; !known {
		n.Log.Warn("handler is blocked", slog.String("actor", name), slog.Duration("for", time.Since(since)))
	}
	b.since[name] = since
}

// Blocked implements troupe.Node.Blocked.
func (n *Service) Blocked() (waits []member.Wait) {
	b := &n.blocked
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, name := range sorting.Keys(b.since) {
		waits = append(waits, member.Wait{
			What: member.WaitHandler, Since: b.since[name], Why: name + " has not finished a message",
			Act: "find what its handler waits for in a goroutine dump",
		})
	}
	return waits
}
