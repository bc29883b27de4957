package txn

import (
	"fmt"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// Executions are summed over periods of localityPeriod. A period with fewer than minExecutions is not
// reported, because a few long waits point to a slow entity rather than to placement.
const (
	localityPeriod = 10 * time.Second
	minExecutions  = 50
)

// locality finds the types whose transactions spend most of their time waiting for other nodes.
type locality struct {
	mu     sync.Mutex
	byType map[string]remoteShare // by the type of the initiator
}

// A remoteShare has the sums of the current period. A finding lasts for localityPeriod after the sums have
// last confirmed it, so that it does not vanish whenever a period begins.
type remoteShare struct {
	began         time.Time
	executions    int
	total, remote time.Duration
	confirmed     time.Time
}

func (s remoteShare) add(now time.Time, total, remote time.Duration) remoteShare {
	if now.Sub(s.began) > localityPeriod {
		s = remoteShare{began: now, confirmed: s.confirmed}
	}
	s.executions++
	s.total += total
	s.remote += min(remote, total) // concurrent and nested calls overlap
	if s.executions >= minExecutions && s.remote >= reportAfter && s.remote > s.total/2 {
		s.confirmed = now
	}
	return s
}

// note takes an execution that has ended.
func (l *locality) note(x *Execution) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.byType[x.of.own.Type] = l.byType[x.of.own.Type].add(now, now.Sub(x.began), time.Duration(x.remoteWait.Load()))
}

func (l *locality) waits() (waits []troupe.Wait) {
	const advice = "if they are too slow, give all types that they call the Strategy placement.Together; with its Group, also give them the same Shards"
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, typ := range sorting.Keys(l.byType) {
		if time.Since(l.byType[typ].confirmed) < localityPeriod {
			why := fmt.Sprintf("transactions of type %q spend most of their time on locks and calls on other nodes", typ)
			w := waitAt(Key{Type: typ}, time.Time{}, why, advice)
			w.What = observe.WaitRunning // spreading is a valid choice, so this is no problem and raises no alert
			waits = append(waits, w)
		}
	}
	return waits[:min(len(waits), maxReported)]
}

// ask asks for a lock or a call, and counts the wait if the entity is on another node.
func (x *Execution) ask(q question) *reply {
	if q.to != x.of.service.link.self {
		began := time.Now()
		defer func() { x.remoteWait.Add(int64(time.Since(began))) }()
	}
	return x.of.service.ask(q)
}
