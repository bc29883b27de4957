package cassandra

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
)

// usageStep is the unit in which a process reports its changes to a directory.
const usageStep = 64

// A laneUsage is a number of hints that were added to a lane, and deleted from it.
type laneUsage struct{ added, deleted int }

// usage collects what this process does with each class, until the collector takes it.
type usage struct {
	mu      sync.Mutex
	classes map[class]map[int]laneUsage
}

// touch notes that a class is in use.
func (u *usage) touch(c class) { u.note(lane{c, 0}, laneUsage{}) }

func (u *usage) note(l lane, more laneUsage) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.classes == nil {
		u.classes = map[class]map[int]laneUsage{}
	}
	if u.classes[l.class] == nil {
		u.classes[l.class] = map[int]laneUsage{}
	}
	has := u.classes[l.class][l.number]
	u.classes[l.class][l.number] = laneUsage{has.added + more.added, has.deleted + more.deleted}
}

func (u *usage) used() []class {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.Collect(maps.Keys(u.classes))
}

// take returns a class's usage by lane, and forgets it.
func (u *usage) take(c class) map[int]laneUsage {
	u.mu.Lock()
	defer u.mu.Unlock()
	taken := u.classes[c]
	delete(u.classes, c)
	return taken
}

// rounded rounds up or down at random, so that the sum of many small reports is right on average. Most of
// them are then zero and need no transaction, and no remainder is lost with the process.
func (u laneUsage) rounded(step int) laneUsage {
	round := func(n int) int { return (n + rand.IntN(step)) / step * step }
	return laneUsage{round(u.added), round(u.deleted)}
}
