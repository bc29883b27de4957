package cassandra

import (
	"math"
	"slices"
	"strings"
)

// firstLane is the lowest number of a generation's lane. The fixed lanes below it have the hints that
// release 0.4.0 has stored, until the collector has moved them.
const firstLane = 1 << 20

const (
	// A generation is worn once it has minTombstones, and tombstonesPerHint for each live hint. So the
	// collector moves at most one hint for that many deletions.
	minTombstones     = 512
	tombstonesPerHint = 8
	// The tombstones of an index gather in the ranges that change most. So its recent class has a fixed limit too,
	// which costs one move for each hint, and its lasting class may have only one for each live hint.
	maxRecentTombstones = 4096
)

// A stage is a step in the life of a lane. The numbers are stored.
type stage int

const (
	stageOpen     stage = iota // takes new hints
	stageFull                  // takes no more
	stageDraining              // its live hints are being moved
	stageRetired               // new scans skip it
	stageErased
)

// A generation is a set of lanes that open and close together.
type generation struct {
	First   int   `json:"first"`
	Lanes   int   `json:"lanes"`
	Stage   stage `json:"stage,omitzero"`
	Added   int   `json:"added,omitzero"`   // an estimate
	Deleted int   `json:"deleted,omitzero"` // an estimate, since the last count
}

func (g generation) has(number int) bool { return g.First <= number && number < g.First+g.Lanes }

func (g generation) numbers() (all []int) {
	for i := range g.Lanes {
		all = append(all, g.First+i)
	}
	return all
}

// mayBeWorn reports whether the generation is large enough for a count to find it worn.
func (g generation) mayBeWorn() bool {
	return g.Stage == stageFull || g.Stage == stageOpen && g.Added >= minTombstones
}

func (g generation) needsCount(c class) bool {
	return g.mayBeWorn() && g.Deleted >= max(minTombstones/4, min(g.Added/16, g.Added-g.wornAt(c)))
}

// wornAt returns the number of live hints up to which the generation is worn.
func (g generation) wornAt(c class) int {
	live := g.Added / (tombstonesPerHint + 1)
	switch {
	case strings.HasPrefix(c.name, recentClass):
		return max(live, g.Added-maxRecentTombstones)
	case strings.HasPrefix(c.name, lastingClass):
		return g.Added / 2
	}
	return live
}

// A directory lists the generations of a class. The last one is open. It is the header of a partition, so
// that reading it passes no tombstones.
type directory struct {
	Generations []generation `json:"generations"`

	// In the timed class, no new hint is due before Barrier, and no needed one before Floor.
	Barrier int64 `json:"barrier,omitzero"`
	Floor   int64 `json:"floor,omitzero"`

	Audited int64 `json:"audited,omitzero"` // in the classes of an index: when all hints were last confirmed
}

// open returns the zero value if the class has no generation yet.
func (d *directory) open() generation {
	if len(d.Generations) == 0 {
		return generation{}
	}
	return d.Generations[len(d.Generations)-1]
}

// find returns the generation of a lane, or nil.
func (d *directory) find(number int) *generation {
	at := slices.IndexFunc(d.Generations, func(g generation) bool { return g.has(number) })
	if at < 0 {
		return nil
	}
	return &d.Generations[at]
}

// accepts reports whether a new hint may be in its lane.
func (d *directory) accepts(h hint) bool {
	return d.open().has(h.Lane) && (h.Class != timedClass || h.Due >= d.Barrier)
}

// successor returns the generation that opens next.
func (d *directory) successor(lanes int) generation {
	last := d.open()
	return generation{First: max(firstLane, last.First+last.Lanes), Lanes: lanes}
}

// advance moves a generation on to a stage, and forgets it at the last one.
func (d *directory) advance(first int, to stage) {
	if g := d.find(first); g != nil {
		g.Stage = max(g.Stage, to)
	}
	d.Generations = slices.DeleteFunc(d.Generations, func(g generation) bool { return g.Stage == stageErased })
}

// A laneRange is the numbers from first to before end.
type laneRange struct{ first, end int }

// unusedAround returns the widest range around a retired lane that no scan needs. Deleting such a range from
// troupe_lanes replaces the tombstones within it.
func (d *directory) unusedAround(number int) laneRange {
	r := laneRange{firstLane, math.MaxInt32}
	for _, g := range d.Generations {
		switch {
		case g.Stage >= stageRetired:
		case g.First < number:
			r.first = g.First + g.Lanes
		default:
			r.end = min(r.end, g.First)
		}
	}
	return r
}
