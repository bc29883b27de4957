// Package crowding finds the entities that get more calls than they can answer in time.
package crowding

import (
	"cmp"
	"maps"
	"sync"
	"time"
)

const (
	// An entity is crowded once its calls have been late for crowdedAfter, and its score has reached crowdedScore.
	// Each such call adds 1 to the score, and each second takes 1 away. A slow entity answers few calls, so a call
	// also adds scorePerSecond for the time that it has run.
	scorePerSecond = 3
	crowdedAfter   = 5 * time.Second
	crowdedScore   = 10
	maxScore       = 60

	maxCrowded = 256 // entities whose scores are kept
)

// A Finder finds the entities whose callers keep giving up, or come close to that, after a wait in the mailbox.
type Finder struct {
	mu    sync.Mutex
	byID  map[string]LateCalls
	swept time.Time
}

// LateCalls describes those of one entity.
type LateCalls struct {
	First, Last time.Time
	Count       int
	score       float64 // at the time Last
}

func (e LateCalls) scoreAt(now time.Time) float64 {
	return max(0, e.score-now.Sub(e.Last).Seconds())
}

// Add records a late call, whose method has run for some time or not at all.
func (all *Finder) Add(id string, ran time.Duration, now time.Time) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byID == nil {
		all.byID = map[string]LateCalls{}
	}
	if now.Sub(all.swept) >= time.Second {
		maps.DeleteFunc(all.byID, func(_ string, e LateCalls) bool { return e.scoreAt(now) == 0 })
		all.swept = now
	}
	e, known := all.byID[id]
	if known || len(all.byID) < maxCrowded {
		all.byID[id] = LateCalls{cmp.Or(e.First, now), now, e.Count + 1, min(e.scoreAt(now)+1+scorePerSecond*ran.Seconds(), maxScore)}
	}
}

// Crowded returns the crowded entities by their IDs.
func (all *Finder) Crowded(now time.Time) map[string]LateCalls {
	all.mu.Lock()
	defer all.mu.Unlock()
	found := maps.Clone(all.byID)
	maps.DeleteFunc(found, func(_ string, e LateCalls) bool {
		return e.scoreAt(now) < crowdedScore || e.Last.Sub(e.First) < crowdedAfter
	})
	return found
}
