// Package margin remembers the members that were removed from a cluster for as long
// as they may go on, not knowing it: until then nobody may start what they hosted.
//
// A member that has exited gets no margin. One that was downed, evicted or replaced by a successor gets
// one, in which it misses the others and stops. Fast failover waives the margin of an evicted member.
// One that fell silent as it left gets half as much again, so that a handoff of the default length has ended
// anyway. A node that has not watched for long enough does not know when others were removed, and waits as
// if it had been just before it came, unless all of them have ended.
//
// It is pure: time is an argument, and a [Watch] belongs to one goroutine.
package margin

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// A Departure is a member that was removed and may still act until then.
type Departure struct {
	member.Member
	Since time.Time // when this node saw the removal
	Until time.Time // when it was removed, of one that is known to have ended
}

// A Watch is what one node has seen of removals.
type Watch struct {
	// FastFailover waives the margin of an evicted member, which starts no new work but may still
	// be running what it had begun.
	FastFailover bool

	of    func(members int) time.Duration
	gone  []Departure
	since time.Time // of the first view as a member
	blind time.Time
	ended bool // all who were ever removed, by the last view
}

// NewWatch begins with nothing. The margin depends on how many members the cluster
// had, as those know it who were removed from it.
func NewWatch(of func(members int) time.Duration) Watch { return Watch{of: of} }

// See compares two views that follow each other; before is nil at first.
func (w *Watch) See(now time.Time, before, after *member.View) {
	if before != nil {
		w.remember(now, before, after)
	}
	if w.FastFailover {
		w.waiveEvicted(now, after)
	}
	// Who was removed just before the first view has left no time that counts here; but there was nobody
	// before the first member of all, which gives itself the first rank. Its watch can begin long
	// after that, when it joins a type late.
	switch self, ok := after.SelfMember(); {
	case ok && self.UpNumber == 1 && len(after.Departed) == 0:
		w.since, w.blind = now, now
	case ok && w.blind.IsZero():
		w.since, w.blind = now, now.Add(w.of(len(after.Members)))
	}
	w.ended = after.AllEnded && (w.FastFailover || len(after.Evicted) == 0)
}

func (w *Watch) remember(now time.Time, before, after *member.View) {
	// Those on the losing side still have all who were removed one after the other.
	margin := w.of(len(before.Members) + len(w.gone))
	// A joiner that starts over in a new cluster loses sight of other joiners, until they follow it.
	w.gone = slices.DeleteFunc(w.gone, func(d Departure) bool { return !member.Absent(after, d.ID) })
	for _, m := range before.Members {
		if _, still := after.Member(m.ID); still {
			continue
		}
		until := now.Add(w.marginOf(m, after, margin))
		w.gone = append(w.gone, Departure{Member: m, Since: now, Until: until})
	}
}

// marginOf returns how long a member that a view no longer has may go on.
func (w *Watch) marginOf(m member.Member, after *member.View, margin time.Duration) time.Duration {
	end, _ := after.End(m.ID)
	switch {
	case end == member.Exited, end == member.Crashed && w.FastFailover:
		return 0
	case end == member.Silent:
		return margin + margin/2
	default: // A replaced member counts too, because an address can move while its process runs on.
		return margin
	}
}

// waiveEvicted ends the margin of a member whose eviction became known after its removal.
func (w *Watch) waiveEvicted(now time.Time, v *member.View) {
	for i, d := range w.gone {
		if now.Before(d.Until) && slices.Contains(v.Evicted, d.ID) {
			w.gone[i].Until = now
		}
	}
}

// Settle lets go of those whose margin has passed, and lists them in the order of
// their removal.
func (w *Watch) Settle(now time.Time) (over []Departure) {
	w.gone = slices.DeleteFunc(w.gone, func(d Departure) bool {
		if now.Before(d.Until) {
			return false
		}
		over = append(over, d)
		return true
	})
	return over
}

// Gone lists, in the order of their removal, those that have not been let go of. It
// is not to be kept.
func (w *Watch) Gone() []Departure { return w.gone }

// Since is when the margin of a removed member began; zero for others.
func (w *Watch) Since(id member.ID) time.Time { return w.departure(id).Since }

// Until is when the margin of a removed member ends; zero for others.
func (w *Watch) Until(id member.ID) time.Time { return w.departure(id).Until }

func (w *Watch) departure(id member.ID) Departure {
	for _, d := range w.gone {
		if d.ID == id {
			return d
		}
	}
	return Departure{}
}

// BlindUntil is when this node has watched for long enough to know of everybody
// who may still act; zero before it is a member.
func (w *Watch) BlindUntil() time.Time {
	if w.ended {
		return w.since
	}
	return w.blind
}
