package work

import (
	"cmp"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
)

// This file finds the attempts that have stopped finishing, although they have neither failed nor timed out.

const (
	minOverdue  = time.Minute
	manyOverdue = 5    // attempts of one step that are a problem even if nothing waits for them
	maxPaces    = 1000 // further names share one
)

// A stepPace is what a node has seen of the attempts of one step or task. Concurrent updates may lose one another.
type stepPace struct {
	longest  atomic.Int64 // a duration, which shrinks with each quicker attempt
	finished atomic.Int64 // the latest, in Unix nanoseconds; 0 before the first
}

func (p *stepPace) add(began, now time.Time) {
	const decay = 256
	longest := p.longest.Load()
	p.longest.Store(max(int64(now.Sub(began)), longest-longest/decay))
	p.finished.Store(now.UnixNano())
}

// overdueAfter returns the age from which an attempt is overdue. Until one has finished, only its timeout
// says how long it may take.
func (p *stepPace) overdueAfter(timeout time.Duration) time.Duration {
	if p.finished.Load() == 0 {
		return max(minOverdue, timeout/5)
	}
	return max(minOverdue, 3*time.Duration(p.longest.Load()))
}

type paces struct {
	byName syncmap.Map
	count  atomic.Int64
	others stepPace
}

// stemOf returns a name without the index of a loop or the ID of a task.
func stemOf(name string) string {
	if i := strings.IndexAny(name, ":0123456789"); i >= 0 {
		return name[:i]
	}
	return name
}

func (all *paces) of(name string) *stepPace {
	if p, known := all.byName.Load(stemOf(name)); known {
		return p.(*stepPace)
	}
	count := all.count.Add(1)
	if count > maxPaces {
		return &all.others
	}
	p, _ := all.byName.LoadOrStore(stemOf(name), new(stepPace))
	return p.(*stepPace)
}

// A hang is the overdue attempts of one step or task.
type hang struct {
	attempts []tracked // the oldest first
	waiting  int       // work that needs their slots or permits
}

// hasMany reports whether the attempts are a problem even if nothing waits for them. A step whose pace is unknown may
// just be slow, so it gets half of the default timeout, or all of a longer one.
func (h hang) hasMany(paceKnown bool) bool {
	if len(h.attempts) < manyOverdue {
		return false
	}
	t := h.attempts[manyOverdue-1]
	return paceKnown || t.attempt.Timeout <= defaultTimeout && time.Since(t.Since) > defaultTimeout/2
}

// hangs returns the overdue attempts that hold up other work or that are many. One slow attempt beside a queue that
// moves is no problem.
func (m *Monitor) hangs() (all []hang) {
	overdue := map[string][]tracked{}
	for s, t := range m.running.all() {
		isPage := t.attempt.Grace != 0 // of a sweep; it lasts while its items go on
		if !isPage && !t.attempt.inTime.Load() && time.Since(t.Since) > m.paces.of(s.Name).overdueAfter(t.attempt.Timeout) {
			overdue[stemOf(s.Name)] = append(overdue[stemOf(s.Name)], t)
		}
	}
	for _, stem := range sorting.Keys(overdue) {
		h, finished := hang{attempts: overdue[stem]}, m.paces.of(stem).finished.Load()
		sorting.Func(h.attempts, func(a, b tracked) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Caller, b.Caller)) })
		forLimit, forKey := m.runner.Permits.waitingBehind(h.attempts)
		h.waiting = forKey
		if stopped := time.Since(time.Unix(0, finished)) > minOverdue; stopped {
			h.waiting = forLimit + m.runner.Queued()
		}
		if h.waiting > 0 || h.hasMany(finished != 0) {
			all = append(all, h)
		}
	}
	return all
}

// waitingBehind counts the work that waits for the limits of some attempts in the cluster, and the work that waits
// on this node because of the PerKey of their keys. Paused work waits for another reason.
func (p *Permits) waitingBehind(attempts []tracked) (forLimit, forKey int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range attempts {
		g, key := p.gates[t.attempt.Need.Limit], t.attempt.Need.Key
		if g == nil || g.usage == nil || g.policy.Overrides.All.PausedAt != 0 {
			continue
		}
		forLimit = max(forLimit, g.usage.Waiting)
		if own := g.policy.Overrides.Keys[key]; own.PausedAt == 0 && g.policy.KeyNumbers(own).PerKey != nil {
			forKey = max(forKey, g.byKey[key])
		}
	}
	return forLimit, forKey
}

func (m *Monitor) hangingWaits() (waits []troupe.Wait) {
	typ := m.runner.config.Type
	for _, h := range m.hangs() {
		first := h.attempts[0]
		waits = append(waits, troupe.Wait{
			What: observe.WaitHanging, Since: first.Since,
			Why: fmt.Sprintf("%s have stopped finishing; the oldest is %s", m.noun, describe(first.TaskAttempt)),
			Act: "check what they call; to end them as their timeout would, run: troupe end-attempts " + typ,
			About: member.About{
				Type: typ, ID: first.attempt.Message.ID, Held: cmp.Or(h.waiting, len(h.attempts)), Group: "step " + stemOf(first.Task), Actions: []string{"EndAttempts"},
			},
		})
	}
	return waits
}

// EndHanging ends a node's hanging attempts of a workflow's or a task's entity type, and returns their number.
func EndHanging(n Node, typ string) (ended int) {
	for _, source := range observe.Of(n).Tasks.Sources() {
		m, ok := source.(*Monitor)
		if !ok || m.runner.config.Type != typ {
			continue
		}
		for _, h := range m.hangs() {
			for _, t := range h.attempts {
				t.attempt.end()
			}
			ended += len(h.attempts)
		}
	}
	return ended
}
