package control

import (
	"cmp"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A watch reports each wait once when it passes its own deadline, or bound if it has none. It is
// pure.
type watch struct {
	typ     string
	bound   time.Duration
	grace   time.Duration // after which a wait for the end of own entities is for ever
	waits   map[waitKey]*watched
	due     time.Time // of the next look
	pending bool      // something may have begun to wait since the last one
}

// A waitKey identifies a wait. A restarted wait has a new key.
type waitKey struct {
	shard string
	what  troupe.WaitKind
	why   string
	since time.Time
}

type watched struct {
	first time.Time // when it was seen
	told  bool
}

// lookEvery is how often a watch looks at what waits.
const lookEvery = time.Second

// drainStartsWithin is how long a drained node may wait for a handoff to begin.
const drainStartsWithin = 5 * time.Second

// An OverdueWait is a wait that has lasted for longer than it may.
type OverdueWait struct {
	Type  string
	Shard string // empty: the type as a whole
	Wait  troupe.Wait
	// Fatal: entities of this node have not ended, not even by force. They block the
	// move of their shard, and only the end of the process helps.
	Fatal bool
}

func newWatch(typ string, bound, grace time.Duration) *watch {
	return &watch{typ: typ, bound: bound, grace: grace, waits: map[waitKey]*watched{}}
}

// look compares with what waits now. It returns all that is overdue, and what of it
// is so for the first time.
func (w *watch) look(now time.Time, waiting []protocol.Waiting) (overdue, fresh []OverdueWait) {
	w.due, w.pending = now.Add(lookEvery), len(waiting) > 0
	seen := make(map[waitKey]*watched, len(waiting))
	for _, x := range waiting {
		key := waitKey{x.Shard, x.Wait.What, x.Wait.Why, x.Wait.Since}
		was := w.waits[key]
		if was == nil {
			was = &watched{first: now}
		}
		seen[key] = was
		if x.Wait.Since.IsZero() {
			x.Wait.Since = was.first
		}
		late := now.Sub(w.end(x.Wait))
		if late <= 0 {
			continue
		}
		t := OverdueWait{Type: w.typ, Shard: x.Shard, Wait: x.Wait, Fatal: x.Wait.What == protocol.WaitEnd && late > w.grace}
		overdue = append(overdue, t)
		if !was.told {
			was.told = true
			fresh = append(fresh, t)
		}
	}
	w.waits = seen
	sorting.Stable(overdue, func(a, b OverdueWait) int { return cmp.Compare(a.Shard, b.Shard) })
	return overdue, fresh
}

// end is when a wait should be over.
func (w *watch) end(x troupe.Wait) time.Time {
	if x.Until.After(x.Since) {
		return x.Until
	}
	if x.What == protocol.WaitDrain {
		return x.Since.Add(min(w.bound, drainStartsWithin))
	}
	return x.Since.Add(w.bound)
}

// wake is when to look next; zero for never.
func (w *watch) wake() time.Time {
	if w.pending {
		return w.due
	}
	return time.Time{}
}
