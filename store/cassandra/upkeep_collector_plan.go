package cassandra

import (
	"cmp"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
)

// An action is a kind of work of the collector.
type action int

const (
	closeFull action = iota
	closeFixed
	countLanes
	drainLanes
	eraseLanes
	raiseBarrier
	raiseFloor
	auditHints
)

// A milestone identifies the state that a task waits in.
type milestone struct {
	action action
	mark   int64 // a lane or a due time
}

// A task is due once this process has known its milestone for some time. That needs no common clock.
type task struct {
	milestone
	wait   time.Duration
	lanes  []int
	before int64 // the due time up to which it moves hints
}

type planning struct {
	waits    collectorWaits
	capacity int // of a lane
	recount  bool
	now      time.Time
}

// plan returns the tasks for a class.
func plan(v *hint.View, p planning) (tasks []task) {
	add := func(a action, wait time.Duration, lanes []int) {
		if len(lanes) > 0 {
			tasks = append(tasks, task{milestone{a, int64(slices.Max(lanes))}, wait, lanes, hint.EndOfTime})
		}
	}
	for _, g := range v.Generations {
		switch {
		case g.Stage == hint.StageOpen && g.Added >= g.Lanes*p.capacity:
			add(closeFull, 0, g.Numbers())
		case g.NeedsCount(v.Class) || p.recount && g.MayBeWorn():
			add(countLanes, 0, g.Numbers())
		case g.Stage == hint.StageDraining:
			add(drainLanes, p.waits.draining, g.Numbers())
		case g.Stage == hint.StageRetired:
			add(eraseLanes, p.waits.retired, g.Numbers())
		}
	}
	// Fixed lanes pass the stages one set at a time, so that a milestone stands for all lanes of its set.
	open, draining, retired := v.FixedAt(hint.StageOpen), v.FixedAt(hint.StageDraining), v.FixedAt(hint.StageRetired)
	if len(draining)+len(retired) == 0 {
		add(closeFixed, 0, open)
	}
	add(drainLanes, p.waits.draining, draining)
	add(eraseLanes, p.waits.retired, retired)
	auditDue := p.now.Sub(time.UnixMicro(v.Audited)).Abs() >= p.waits.audit
	if hint.IsIndexClass(v.Name) && len(v.Generations) > 0 && auditDue {
		tasks = append(tasks, task{milestone: milestone{action: auditHints}, wait: p.waits.retired})
	}
	if v.Name == hint.TimedClass {
		tasks = append(tasks, planFloor(v, p)...)
	}
	return tasks
}

// planFloor moves the start of scans past the timers that have fired. Replacing lanes is not enough there,
// because the many later timers keep a generation from counting as worn.
func planFloor(v *hint.View, p planning) []task {
	var lanes []int
	added := 0
	for _, g := range v.Generations {
		if g.Stage < hint.StageRetired {
			lanes, added = append(lanes, g.Numbers()...), added+g.Added
		}
	}
	switch {
	case v.Barrier > v.Floor:
		return []task{{milestone{raiseFloor, v.Barrier}, p.waits.draining, lanes, v.Barrier}}
	case added >= hint.MinTombstones:
		return []task{{milestone: milestone{raiseBarrier, v.Barrier}, wait: floorEvery}}
	}
	return nil
}

// firstSeen returns when the milestone of each task was first seen.
func firstSeen(before map[milestone]time.Time, tasks []task, now time.Time) map[milestone]time.Time {
	seen := map[milestone]time.Time{}
	for _, t := range tasks {
		seen[t.milestone] = cmp.Or(before[t.milestone], now)
	}
	return seen
}

// byGeneration sums the usage of lanes by the first lane of each generation that may still be counted.
func byGeneration(d *hint.Directory, byLane map[int]hint.LaneUsage) map[int]hint.LaneUsage {
	sums := map[int]hint.LaneUsage{}
	for number, u := range byLane {
		first := number // of a generation that is newer than d
		if g := d.Find(number); g != nil && g.Stage <= hint.StageFull {
			first = g.First
		} else if number < d.Successor(0).First {
			continue
		}
		sums[first] = hint.LaneUsage{Added: sums[first].Added + u.Added, Deleted: sums[first].Deleted + u.Deleted}
	}
	return sums
}
