package workflow

import (
	"cmp"
	"math"
)

// This file defines the order in which things happen to a run, however late it executes.

// A moment is when something has happened: the commit of a signal or a result, or the due time of a
// timer. order separates equal times.
type moment struct {
	at    int64
	order int
}

// The orders of stored events count from 1. Those of timers, and then of events that are not stored
// yet, follow them.
const (
	timerOrder   = math.MaxInt / 4
	assumedOrder = math.MaxInt / 2
)

func (m *moment) compare(o *moment) int {
	return cmp.Or(cmp.Compare(m.at, o.at), cmp.Compare(m.order, o.order))
}

// A rank is how far a branch has come. Its moments are those of steps, which move when a result that
// was assumed is stored.
type rank struct {
	clock *moment // the latest of all that the branch has waited for
	last  *moment // that of its last step, which may have happened before the branch got there
}

// beginning is the rank of a function that has waited for nothing.
var beginning = rank{new(moment), new(moment)}

// after returns the rank of a branch that has also waited for o.
func (r rank) after(o rank) rank {
	if o.clock.compare(r.clock) < 0 {
		o.clock = r.clock
	}
	return o
}

func (r rank) at(m *moment) rank { return r.after(rank{m, m}) }

func (r rank) compare(o rank) int { return cmp.Or(r.clock.compare(o.clock), r.last.compare(o.last)) }

// later returns the later of two moments, of which one may be nil.
func later(a, b *moment) *moment {
	if a == nil || b != nil && b.compare(a) > 0 {
		return b
	}
	return a
}

// winner returns the index and the rank of the branch that returned first, or -1.
func winner(branches []*branch, rankOf func(*branch) rank) (first int, best rank) {
	first = -1
	for i, b := range branches {
		if b.returned && (first < 0 || rankOf(b).compare(best) < 0) {
			first, best = i, rankOf(b)
		}
	}
	return first, best
}

func raceRank(b *branch) rank { return b.rank }

// selectRank leaves out when a branch was started. A wait that a loop has replaced would otherwise lose
// to the waits that it has kept, although its signal is older.
func selectRank(b *branch) rank { return rank{cmp.Or(b.own, b.rank.clock), b.rank.last} }
