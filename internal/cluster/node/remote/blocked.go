package remote

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/timing"
)

// blockedAfter is how long a handler may work on one message before it is reported.
const blockedAfter = 30 * time.Second

type blockedActors struct {
	mu    sync.Mutex
	since map[string]time.Time

	asks     []servedAsk // the unfinished ones, and some that have just finished
	scanning bool
}

// A servedAsk is another node's request to a served actor.
type servedAsk struct {
	label   string
	tracker askstate.Tracker
	running time.Time // when it was first seen running
}

func (a servedAsk) isFinished() bool {
	return a.tracker.Stage() == askstate.StageNoReply || a.tracker.Skippable()
}

// scanEvery is the interval at which the requests of served actors are examined.
const scanEvery = time.Second

// watch has a served actor reported if it spends too long on a request.
func (n *Service) watch(label string, t askstate.Tracker) {
	b := &n.blocked
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.asks) == cap(b.asks) {
		b.asks = slices.DeleteFunc(b.asks, func(a servedAsk) bool { return a.isFinished() && a.running.IsZero() })
		b.asks = slices.Grow(b.asks, len(b.asks)+1)
	}
	b.asks = append(b.asks, servedAsk{label: label, tracker: t})
	if !b.scanning {
		b.scanning = true
		time.AfterFunc(scanEvery, n.scanServed)
	}
}

func (n *Service) scanServed() {
	b, busy := &n.blocked, map[string]time.Time{}
	b.mu.Lock()
	for i := range b.asks {
		a := &b.asks[i]
		if a.tracker.Stage() == askstate.StageRunning {
			a.running = cmp.Or(a.running, time.Now())
			busy[a.label] = timing.Earliest(busy[a.label], a.running)
		} else if _, known := busy[a.label]; !known {
			busy[a.label] = time.Time{}
		}
	}
	b.asks = slices.DeleteFunc(b.asks, servedAsk.isFinished)
	b.scanning = len(b.asks) > 0 && !n.IsEnding()
	if b.scanning {
		time.AfterFunc(scanEvery, n.scanServed)
	}
	b.mu.Unlock()
	for label, since := range busy { // in any order
		n.ReportBusy(label, since)
	}
}

// ReportBusy records since when the named actor has been working on its current message. The zero
// time means that it is idle. A component that hosts actors calls it periodically.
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

// Blocked lists the singletons on this node that have spent more than 30 s on one message, and the
// served actors that have held one remote request for that long.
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
