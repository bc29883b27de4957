package verdict

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/timing"
)

const (
	maxRecent   = 64
	maxPassedOn = 8 // to a joiner
	// rereadFor ends long before a slot expires, after which a store may delete it.
	rereadFor   = Kept / 2
	rereadEvery = 5 * time.Second
	maxNames    = 4096
)

// recent holds the entries that this node has read last, and notices if the store loses them.
//
// A store loses its writes from some point on. So the last slot stands for all, once each slot has
// been seen again after the next one was written. Until then, the next one may sit above a hole.
type recent struct {
	records  []record // of consecutive slots
	verified int      // the records before this index need not be read again
	dueAt    time.Time
}

type record struct {
	slot   int
	entry  Entry
	readAt time.Time
}

func (r *recent) add(now time.Time, slot int, e Entry) {
	r.records = append(r.records, record{slot, e, now})
	if len(r.records) > maxRecent {
		r.dropOldest()
	}
	r.dueAt = timing.Earliest(r.dueAt, now.Add(Overlap))
}

func (r *recent) dropOldest() {
	r.records = r.records[1:]
	r.verified = max(0, r.verified-1)
}

// reread returns the slot to read again, if that is due.
func (r *recent) reread(now time.Time) (slot int, isDue bool) {
	if !timing.Due(r.dueAt, now) {
		return 0, false
	}
	for len(r.records) > 0 && now.Sub(time.Unix(0, r.records[0].entry.At)) > rereadFor {
		r.dropOldest()
	}
	switch r.verified {
	case len(r.records):
		r.dueAt = time.Time{}
		return 0, false
	case len(r.records) - 1:
		r.dueAt = now.Add(rereadEvery)
	default:
		r.dueAt = now.Add(Overlap)
	}
	return r.records[r.verified].slot, true
}

// compare takes an answer about a slot that was read before, and reports whether the slot has changed.
func (r *recent) compare(a Answer) (changed bool) {
	i := slices.IndexFunc(r.records, func(o record) bool { return o.slot == a.Slot })
	if i < 0 || !a.Sent.After(r.records[i].readAt) || a.State == Expired {
		return false
	}
	if a.State == Free || !a.Held.equal(r.records[i].entry) {
		return true
	}
	if i == r.verified && i+1 < len(r.records) && a.Sent.After(r.records[i+1].readAt) {
		r.verified++
	}
	return false
}

// latest returns the stored forms of the last few entries.
func (r *recent) latest() (entries []string) {
	for _, o := range r.records[max(0, len(r.records)-maxPassedOn):] {
		entries = append(entries, o.entry.String())
	}
	return entries
}

// take forgets all records. It returns the slot of the first, and their entries.
func (r *recent) take() (first int, entries []Entry) {
	for _, o := range r.records {
		entries = append(entries, o.entry)
	}
	first = r.records[0].slot
	*r = recent{}
	return first, entries
}

// names holds the members that were named last. Older ones have long been removed.
type names struct {
	byAge  []member.ID // oldest first
	sorted member.Set  // the same; never changed in place
}

func (n *names) add(ids []member.ID) {
	fresh := slices.DeleteFunc(slices.Clone(ids), n.sorted.Has)
	if len(fresh) == 0 {
		return
	}
	n.byAge = append(n.byAge, fresh...)
	n.byAge = n.byAge[max(0, len(n.byAge)-maxNames):]
	n.sorted = slices.Compact(sorting.Collect(slices.Values(n.byAge), member.ID.Compare))
}
