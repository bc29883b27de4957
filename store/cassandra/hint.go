package cassandra

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

// The names of classes. They are stored.
const (
	readyClass  = "ready"   // immediate messages, those due soon, and outboxes
	timedClass  = "timed"   // later messages
	deadClass   = "dead"    // dead letters
	keysClass   = "keys "   // with a type: its entities
	prunedClass = "pruned " // with a type: events whose copies in a feed must be deleted

	// With a type and an index: its entries. Commits write to the first, and the collector moves hints to the second.
	recentClass  = "recent entries "
	lastingClass = "lasting entries "
)

const (
	outboxDue = -1 // the due time in the hint of an outbox
	dueSoon   = time.Minute

	// Reminders from the year 9000 on are never delivered. They mark tasks and workflow runs, with
	// consecutive times for the statuses, so the many finished runs get other lanes than the running ones.
	markerDue     = 221_845_392_000_000_000
	markerClasses = 16
)

func markerClass(due int64) string { return fmt.Sprint("marker ", due%markerClasses) }

// classOf returns the class for the hint of a new message.
func classOf(kind queueKind, due int64, now time.Time) string {
	switch {
	case kind == dead:
		return deadClass
	case due >= markerDue:
		return markerClass(due)
	case due > now.Add(dueSoon).UnixMicro():
		return timedClass
	}
	return readyClass
}

// classesBetween returns the classes of the messages in a range of due times.
func classesBetween(from, until int64) (names []string) {
	if from < markerDue {
		names = append(names, readyClass, timedClass)
	}
	from = max(from, markerDue)
	for i := int64(0); i < markerClasses && i <= until-from; i++ {
		names = append(names, markerClass(from+i))
	}
	return names
}

// A hint is an index entry that points to something in an entity's partition. It is written before the
// transaction that makes it true, and deleted after the one that ends that. So a hint may be false or a
// duplicate, but none is missing.
type hint struct {
	hintKey
	hintValue
}

type hintKey struct {
	hintRef
	driver.Position
	cluster  string
	key      string // of the entity
	indexKey string // only in the classes of an index
}

// column returns the value of the column "entity".
func (k hintKey) column() string {
	if k.indexKey == "" {
		return k.key
	}
	return joinEntry(k.indexKey, k.key)
}

// A place is what a hint points to within its target.
type place struct {
	driver.Position
	indexKey string
}

func (k hintKey) place() place { return place{k.Position, k.indexKey} }

// A hintRef is what an entity stores to recognize and delete a hint.
type hintRef struct {
	Class string `json:"class"`
	Lane  int    `json:"lane"`
	Nonce int64  `json:"nonce"` // of one attempt at a transaction
}

// supersedes reports whether no scan needs another hint of the entry that refers to r. After a move, a scan that
// is under way needs the old one.
func (r hintRef) supersedes(other hintRef) bool {
	return r != other && strings.HasPrefix(r.Class, recentClass)
}

type hintValue struct {
	Type    string `json:"type"`
	Entity  []byte `json:"entity,omitempty"` // the ID of a message's recipient
	Sent    int64  `json:"sent,omitzero"`
	Written int64  `json:"written,omitzero"`
	// The conditions of its transaction.
	Version *int64 `json:"version,omitzero"`
	Tail    *int64 `json:"tail,omitzero"`

	Pruned prunedEvents `json:"pruned,omitzero"`

	Index  string `json:"index,omitzero"`
	Unique bool   `json:"unique,omitzero"` // the key may have a claim
	// Forward, if set, has the entity's keys after it gave up this one. Such a hint expires by itself; see pageReader.
	Forward *keySpan `json:"forward,omitzero"`
}

func (k hintKey) lane() lane { return lane{class{k.cluster, k.Class}, k.Lane} }

func (h hint) ring() driver.TypeID { return driver.TypeID{Cluster: h.cluster, Type: h.Type} }

func (h hint) queue() queueKind {
	if h.Class == deadClass {
		return dead
	}
	return queueOf(h.Position)
}

// mayApply reports whether the hint's transaction could still succeed.
func (h hint) mayApply(e *entity) bool {
	conditional := h.Version != nil || h.Tail != nil
	return conditional && (h.Version == nil || *h.Version == e.version) && (h.Tail == nil || *h.Tail == e.tail)
}

func compareHints(a, b hint) int {
	return cmp.Or(a.Compare(b.Position), cmp.Compare(a.indexKey, b.indexKey), cmp.Compare(a.key, b.key), cmp.Compare(a.Type, b.Type))
}

// A target is the list in an entity's partition that a hint points into.
type target struct {
	typ, key string
	kind     queueKind // or one of the following
	index    string
}

const (
	outboxTarget = queueKinds + iota
	keyTarget
	indexTarget
)

func (h hint) target() target {
	switch {
	case h.Index != "":
		return target{h.Type, h.key, indexTarget, h.Index}
	case h.Due == outboxDue:
		return target{h.Type, h.key, outboxTarget, ""}
	case strings.HasPrefix(h.Class, keysClass):
		return target{h.Type, h.key, keyTarget, ""}
	}
	return target{h.Type, h.key, h.queue(), ""}
}

// byTarget keeps the order within each group.
func byTarget(page []hint) (groups [][]hint) {
	places := map[target]int{}
	for _, h := range page {
		at, ok := places[h.target()]
		if !ok {
			at, groups = len(groups), append(groups, nil)
			places[h.target()] = at
		}
		groups[at] = append(groups[at], h)
	}
	return groups
}

func keysOf(all []hint) (keys []hintKey) {
	for _, h := range all {
		keys = append(keys, h.hintKey)
	}
	return keys
}

// distinct removes the duplicates from the pages of one scan.
type distinct struct{ last hint }

func (d *distinct) filter(page []hint) (kept []hint) {
	for _, h := range page {
		if compareHints(h, d.last) != 0 {
			kept = append(kept, h)
		}
		d.last = h
	}
	return kept
}
