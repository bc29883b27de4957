package cassandra

import (
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

// A queueKind is one of the three sorted lists of messages in an entity's partition.
type queueKind int

const (
	immediate queueKind = iota
	timed
	dead // by ID alone
	queueKinds
)

func (k queueKind) part() string { return [...]string{"message", "timer", "dead"}[k] }

func queueOf(p driver.Position) queueKind {
	if p.Due == 0 {
		return immediate
	}
	return timed
}

// rowKey sorts as positions do, and below endKey.
func rowKey(p driver.Position) string { return fmt.Sprintf("%016x%016x", p.Due, p.ID) }

const endKey = "g"

// An entry is what a transaction must know to delete a message. It has a column of its own, so that it
// can be read without the message.
type entry struct {
	key      string
	Due      int64    `json:"due,omitzero"`
	ID       int64    `json:"id"`
	Reminder string   `json:"reminder,omitzero"`
	Size     int      `json:"size"` // of the message's data
	Hint     hint.Ref `json:"hint"`
}

func (e entry) position() driver.Position { return driver.Position{Due: e.Due, ID: e.ID} }

// A queue is the beginning of a stored list: all entries with keys up to known. Its entries are shared,
// and never changed.
type queue struct {
	entries []entry
	known   string
}

func (q queue) search(key string) (int, bool) {
	return slices.BinarySearchFunc(q.entries, key, func(e entry, key string) int { return strings.Compare(e.key, key) })
}

func (q queue) find(p driver.Position) (entry, bool) {
	at, ok := q.search(rowKey(p))
	if !ok {
		return entry{}, false
	}
	return q.entries[at], true
}

// edited returns q without the removed keys, and then with the added entries.
func (q queue) edited(removed map[string]bool, added []entry) queue {
	q.entries = slices.DeleteFunc(slices.Clone(q.entries), func(e entry) bool { return removed[e.key] })
	for _, e := range added {
		if e.key <= q.known {
			q.entries = append(q.entries, e)
		}
	}
	slices.SortFunc(q.entries, func(a, b entry) int { return strings.Compare(a.key, b.key) })
	return q
}

// split divides keys into those that q covers, and the others.
func (q queue) split(keys map[string]bool) (known, beyond map[string]bool) {
	known, beyond = map[string]bool{}, map[string]bool{}
	for key := range keys {
		if key <= q.known {
			known[key] = true
		} else {
			beyond[key] = true
		}
	}
	return known, beyond
}

// start returns a key that no row precedes. It is above the removed keys before the first entry, so that their rows
// stay hidden if a replica brings them back.
func (q queue) start() string {
	if len(q.entries) > 0 {
		return q.entries[0].key
	}
	return q.known + "0" // just above it, since keys have one length
}

// A gap is the keys between two others.
type gap struct{ after, before string }

// gaps returns the widest ranges without an entry around the removed keys. Deleting such a range replaces
// the tombstones within it, so their number stays near that of the entries.
func (q queue) gaps(removed map[string]bool) (all []gap) {
	var places []int
	for key := range removed {
		if at, addedAgain := q.search(key); !addedAgain {
			places = append(places, at)
		}
	}
	slices.Sort(places)
	for _, at := range slices.Compact(places) {
		g := gap{before: q.known + "0"} // just above it, since keys have one length
		if at > 0 {
			g.after = q.entries[at-1].key
		}
		if at < len(q.entries) {
			g.before = q.entries[at].key
		}
		all = append(all, g)
	}
	return all
}
