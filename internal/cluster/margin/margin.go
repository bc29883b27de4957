// Package margin remembers the members that were removed from a cluster for as long
// as they may go on, not knowing it: until then nobody may start what they hosted.
//
// A member that has exited or was evicted gets no margin. One that was downed or replaced by a successor,
// and that no member could fence, gets one. In that time it misses the others and stops. One that fell
// silent as it left gets half as much again, so that a handoff of the default length has ended anyway.
// The view says when each margin has begun.
//
// A watch knows nothing else about the members that were removed before its first view. So all work
// waits until their margins are over.
//
// It is pure: time is an argument, and a [Watch] belongs to one goroutine.
package margin

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
)

// A Departure is a member that was removed and may still act until then.
type Departure struct {
	member.Member
	Since time.Time // when this node saw the removal
	Until time.Time // when it was removed, of one that is known to have ended

	length time.Duration // of its margin
}

// A Watch is what one node has seen of removals.
type Watch struct {
	of   func(members int) time.Duration
	gone []Departure
	seen member.Set // the members whose removal it has seen, while they may still run

	since   time.Time // of the first view as a member
	longest time.Time // when the margin of a removal just before that view ends
	blind   time.Time // see BlindUntil
}

// NewWatch begins with nothing. The margin depends on how many members the cluster
// had, as those know it who were removed from it.
func NewWatch(of func(members int) time.Duration) Watch { return Watch{of: of} }

// See compares two views that follow each other; before is nil at first.
func (w *Watch) See(now time.Time, before, after *member.View) {
	if before != nil {
		w.remember(now, before, after)
	}
	w.shorten(now, after)
	w.seen = slices.DeleteFunc(w.seen, func(id member.ID) bool { return beginning(after, id).IsZero() })
	// No member was removed before the first of all, which gives itself the first rank. Its watch can
	// begin long after that, when it joins a type late.
	switch self, ok := after.SelfMember(); {
	case ok && self.UpNumber == 1 && len(after.Departed) == 0:
		w.since, w.longest = now, now
	case ok && w.since.IsZero():
		w.since, w.longest = now, now.Add(w.of(len(after.Members)))
	}
	w.blind = w.endOfUnseen(after)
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
		length := marginOf(m, after, margin)
		w.gone = append(w.gone, Departure{Member: m, Since: now, Until: now.Add(length), length: length})
		w.seen.Add(m.ID)
	}
}

// marginOf returns how long a member that a view no longer has may go on.
func marginOf(m member.Member, after *member.View, margin time.Duration) time.Duration {
	end, _ := after.End(m.ID)
	switch end {
	case member.Exited, member.Crashed:
		return 0
	case member.Silent:
		return margin + margin/2
	default: // A replaced member counts too, because an address can move while its process runs on.
		return margin
	}
}

// shorten takes what has become known since a removal: an eviction, or an earlier beginning of the margin.
func (w *Watch) shorten(now time.Time, v *member.View) {
	for i, d := range w.gone {
		until := d.Until
		if began := beginning(v, d.ID); !began.IsZero() {
			until = timing.Later(now, began.Add(d.length))
		}
		if slices.Contains(v.Evicted, d.ID) {
			until = now
		}
		w.gone[i].Until = timing.Earliest(d.Until, until)
	}
}

// beginning returns when the margin of a removed member began, or zero if the view does not say.
func beginning(v *member.View, id member.ID) time.Time {
	list := member.UnendedIn(v)
	i, found := slices.BinarySearchFunc(list, id, func(u member.Unended, id member.ID) int { return u.Compare(id) })
	if !found {
		return time.Time{}
	}
	return list[i].Since
}

// endOfUnseen returns when the margins of the members end whose removal this watch has not seen. It
// does not know how they went, so it assumes the longer margin.
func (w *Watch) endOfUnseen(v *member.View) time.Time {
	unended := member.UnendedIn(v)
	timesAreUnknown := !v.AllEnded && len(unended) == 0
	if w.since.IsZero() || timesAreUnknown {
		return w.longest
	}
	end := w.since
	for _, u := range unended {
		if !w.seen.Has(u.ID) {
			// The cluster may have been twice as large, if this is one of many that were removed together.
			margin := w.of(len(v.Members) + min(len(unended), len(v.Members)))
			end = timing.Later(end, u.Since.Add(margin+margin/2))
		}
	}
	return timing.Earliest(end, w.longest)
}

// Known returns the members of a view, and the removed ones that have not been let go of.
func (w *Watch) Known(v *member.View) (known member.Set) {
	for _, m := range v.Members {
		known.Add(m.ID)
	}
	for _, d := range w.gone {
		known.Add(d.ID)
	}
	return known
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

// Since is when this node saw the removal of a member; zero for others.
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
func (w *Watch) BlindUntil() time.Time { return w.blind }
