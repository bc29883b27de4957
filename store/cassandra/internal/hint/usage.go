package hint

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
)

// UsageStep is the unit in which a process reports its changes to a directory.
const UsageStep = 64

// A LaneUsage is a number of hints that were added to a lane, and deleted from it.
type LaneUsage struct{ Added, Deleted int }

// Usage collects what this process does with each class, until the collector takes it.
type Usage struct {
	mu      sync.Mutex
	classes map[Class]map[int]LaneUsage
}

// Touch notes that a class is in use.
func (u *Usage) Touch(c Class) { u.Note(Lane{c, 0}, LaneUsage{}) }

// Note adds to the usage of a lane.
func (u *Usage) Note(l Lane, more LaneUsage) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.classes == nil {
		u.classes = map[Class]map[int]LaneUsage{}
	}
	if u.classes[l.Class] == nil {
		u.classes[l.Class] = map[int]LaneUsage{}
	}
	has := u.classes[l.Class][l.Number]
	u.classes[l.Class][l.Number] = LaneUsage{has.Added + more.Added, has.Deleted + more.Deleted}
}

// Used returns the classes that this process has used since the collector last took their usage.
func (u *Usage) Used() []Class {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.Collect(maps.Keys(u.classes))
}

// Take returns a class's usage by lane, and forgets it.
func (u *Usage) Take(c Class) map[int]LaneUsage {
	u.mu.Lock()
	defer u.mu.Unlock()
	taken := u.classes[c]
	delete(u.classes, c)
	return taken
}

// Rounded rounds up or down at random, so that the sum of many small reports is right on average. Most of
// them are then zero and need no transaction, and no remainder is lost with the process.
func (u LaneUsage) Rounded(step int) LaneUsage {
	round := func(n int) int { return (n + rand.IntN(step)) / step * step }
	return LaneUsage{round(u.Added), round(u.Deleted)}
}
