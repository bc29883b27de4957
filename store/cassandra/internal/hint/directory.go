package hint

import (
	"math"
	"slices"
	"strings"
)

// FirstLane is the lowest number of a generation's lane. The fixed lanes below it have the hints that
// release 0.4.0 has stored, until the collector has moved them.
const FirstLane = 1 << 20

const (
	// A generation is worn once it has minTombstones, and tombstonesPerHint for each live hint. So the
	// collector moves at most one hint for that many deletions.
	MinTombstones     = 512
	tombstonesPerHint = 8
	// The tombstones of an index gather in the ranges that change most. So its recent class has a fixed limit too,
	// which costs one move for each hint, and its lasting class may have only one for each live hint.
	maxRecentTombstones = 4096
)

// A Stage is a step in the life of a lane. The numbers are stored.
type Stage int

// The stages, in their order.
const (
	StageOpen     Stage = iota // takes new hints
	StageFull                  // takes no more
	StageDraining              // its live hints are being moved
	StageRetired               // new scans skip it
	StageErased
)

// A Generation is a set of lanes that open and close together.
type Generation struct {
	First   int   `json:"first"`
	Lanes   int   `json:"lanes"`
	Stage   Stage `json:"stage,omitzero"`
	Added   int   `json:"added,omitzero"`   // an estimate
	Deleted int   `json:"deleted,omitzero"` // an estimate, since the last count
}

func (g Generation) has(number int) bool { return g.First <= number && number < g.First+g.Lanes }

// Numbers returns the numbers of the generation's lanes.
func (g Generation) Numbers() (all []int) {
	for i := range g.Lanes {
		all = append(all, g.First+i)
	}
	return all
}

// MayBeWorn reports whether the generation is large enough for a count to find it worn.
func (g Generation) MayBeWorn() bool {
	return g.Stage == StageFull || g.Stage == StageOpen && g.Added >= MinTombstones
}

// NeedsCount reports whether so many hints were deleted since the last count that the generation may
// be worn now.
func (g Generation) NeedsCount(c Class) bool {
	return g.MayBeWorn() && g.Deleted >= max(MinTombstones/4, min(g.Added/16, g.Added-g.WornAt(c)))
}

// WornAt returns the number of live hints up to which the generation is worn.
func (g Generation) WornAt(c Class) int {
	live := g.Added / (tombstonesPerHint + 1)
	switch {
	case strings.HasPrefix(c.Name, RecentClass):
		return max(live, g.Added-maxRecentTombstones)
	case strings.HasPrefix(c.Name, LastingClass):
		return g.Added / 2
	}
	return live
}

// A Directory lists the generations of a class. The last one is open. It is the header of a partition, so
// that reading it passes no tombstones.
type Directory struct {
	Generations []Generation `json:"generations"`

	// In the timed class, no new hint is due before Barrier, and no needed one before Floor.
	Barrier int64 `json:"barrier,omitzero"`
	Floor   int64 `json:"floor,omitzero"`

	Audited int64 `json:"audited,omitzero"` // in the classes of an index: when all hints were last confirmed
}

// Open returns the generation that takes new hints, or the zero value if the class has none yet.
func (d *Directory) Open() Generation {
	if len(d.Generations) == 0 {
		return Generation{}
	}
	return d.Generations[len(d.Generations)-1]
}

// Find returns the generation of a lane, or nil.
func (d *Directory) Find(number int) *Generation {
	at := slices.IndexFunc(d.Generations, func(g Generation) bool { return g.has(number) })
	if at < 0 {
		return nil
	}
	return &d.Generations[at]
}

// accepts reports whether a new hint may be in its lane.
func (d *Directory) accepts(h Hint) bool {
	return d.Open().has(h.Lane) && (h.Class != TimedClass || h.Due >= d.Barrier)
}

// Successor returns the generation that opens next.
func (d *Directory) Successor(lanes int) Generation {
	last := d.Open()
	return Generation{First: max(FirstLane, last.First+last.Lanes), Lanes: lanes}
}

// Advance moves a generation on to a stage, and forgets it at the last one.
func (d *Directory) Advance(first int, to Stage) {
	if g := d.Find(first); g != nil {
		g.Stage = max(g.Stage, to)
	}
	d.Generations = slices.DeleteFunc(d.Generations, func(g Generation) bool { return g.Stage == StageErased })
}

// A laneRange is the numbers from first to before end.
type laneRange struct{ first, end int }

// unusedAround returns the widest range around a retired lane that no scan needs. Deleting such a range from
// troupe_lanes replaces the tombstones within it.
func (d *Directory) unusedAround(number int) laneRange {
	r := laneRange{FirstLane, math.MaxInt32}
	for _, g := range d.Generations {
		switch {
		case g.Stage >= StageRetired:
		case g.First < number:
			r.first = g.First + g.Lanes
		default:
			r.end = min(r.end, g.First)
		}
	}
	return r
}
