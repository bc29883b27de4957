package hint

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/storage/markertime"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// The names of classes. They are stored.
const (
	ReadyClass  = "ready"   // immediate messages, those due soon, and outboxes
	TimedClass  = "timed"   // later messages
	DeadClass   = "dead"    // dead letters
	KeysClass   = "keys "   // with a type: its entities
	PrunedClass = "pruned " // with a type: events whose copies in a feed must be deleted

	// With a type and an index: its entries. Commits write to the first, and the collector moves hints to the second.
	RecentClass  = "recent entries "
	LastingClass = "lasting entries "
)

// The due times that decide the class of a hint.
const (
	OutboxDue = -1 // the due time in the hint of an outbox
	DueSoon   = time.Minute

	// The kinds of marker have consecutive due times; see package markertime. With a class for each, the many
	// finished runs get other lanes than the running ones.
	markerClasses = 16
)

// MarkerClass returns the class of the markers with a due time.
func MarkerClass(due int64) string { return fmt.Sprint("marker ", due%markerClasses) }

// ClassesBetween returns the classes of the messages in a range of due times.
func ClassesBetween(from, until int64) (names []string) {
	if from < markertime.First {
		names = append(names, ReadyClass, TimedClass)
	}
	from = max(from, markertime.First)
	for i := int64(0); i < markerClasses && i <= until-from; i++ {
		names = append(names, MarkerClass(from+i))
	}
	return names
}

// A Hint is an index entry that points to something in an entity's partition. It is written before the
// transaction that makes it true, and deleted after the one that ends that. So a hint may be false or a
// duplicate, but none is missing.
type Hint struct {
	Key
	Value
}

// A Key is the primary key of a hint's row. Position is that of the message, if the hint points to
// one.
type Key struct {
	Ref
	driver.Position
	Cluster   string
	EntityKey string // of the entity
	IndexKey  string // only in the classes of an index
}

// Column returns the value of the column "entity".
func (k Key) Column() string {
	if k.IndexKey == "" {
		return k.EntityKey
	}
	return JoinEntry(k.IndexKey, k.EntityKey)
}

// A Place is what a hint points to within its target.
type Place struct {
	driver.Position
	IndexKey string
}

// Place returns what the hint points to within its entity.
func (k Key) Place() Place { return Place{k.Position, k.IndexKey} }

// A Ref is what an entity stores to recognize and delete a hint.
type Ref struct {
	Class string `json:"class"`
	Lane  int    `json:"lane"`
	Nonce int64  `json:"nonce"` // of one attempt at a transaction
}

// Supersedes reports whether no scan needs another hint of the entry that refers to r. After a move, a scan that
// is under way needs the old one.
func (r Ref) Supersedes(other Ref) bool {
	return r != other && strings.HasPrefix(r.Class, RecentClass)
}

// A Value is what a hint stores beside its key, as JSON. It tells a reader how to check the hint.
type Value struct {
	Type    string `json:"type"`
	Entity  []byte `json:"entity,omitempty"` // the ID of a message's recipient
	Sent    int64  `json:"sent,omitzero"`
	Written int64  `json:"written,omitzero"`
	// The conditions of its transaction.
	Version *int64 `json:"version,omitzero"`
	Tail    *int64 `json:"tail,omitzero"`

	Pruned PrunedEvents `json:"pruned,omitzero"`

	Index  string `json:"index,omitzero"`
	Unique bool   `json:"unique,omitzero"` // the key may have a claim
	// Forward, if set, has the entity's keys after it gave up this one. Such a hint expires by itself; see pageReader.
	Forward *KeySpan `json:"forward,omitzero"`
}

// InLane returns the lane that holds the hint.
func (k Key) InLane() Lane { return Lane{Class{k.Cluster, k.Class}, k.Lane} }

// Ring returns the cluster and the type of the hint's entity.
func (h Hint) Ring() driver.TypeID { return driver.TypeID{Cluster: h.Cluster, Type: h.Type} }

// Compare orders hints as a scan of their lanes returns them. Duplicates of one hint compare as equal.
func Compare(a, b Hint) int {
	return cmp.Or(a.Compare(b.Position), cmp.Compare(a.IndexKey, b.IndexKey), cmp.Compare(a.EntityKey, b.EntityKey), cmp.Compare(a.Type, b.Type))
}

// KeysOf returns the keys of some hints.
func KeysOf(all []Hint) (keys []Key) {
	for _, h := range all {
		keys = append(keys, h.Key)
	}
	return keys
}

// Distinct removes the duplicates from the pages of one scan.
type Distinct struct{ last Hint }

// Filter returns the hints of the next page that do not repeat the one before them.
func (d *Distinct) Filter(page []Hint) (kept []Hint) {
	for _, h := range page {
		if Compare(h, d.last) != 0 {
			kept = append(kept, h)
		}
		d.last = h
	}
	return kept
}

// PrunedEvents are events of one entity that are left only in a feed.
type PrunedEvents struct {
	Shard string   `json:"shard"`
	Head  int64    `json:"head"` // none has a later position
	Seqs  cql.Span `json:"seqs"`
}
