package cassandra

import (
	"strings"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

// An entity is what is known of an entity's partition. The partition has two sides, so that a send does
// not refuse a commit: changes by the owner are conditional on version, and those by senders on tail.
type entity struct {
	partition
	contention

	version  int64
	header   entityHeader
	mail     mailHeader
	mailText string // mail as it is stored
	queues   [queueKinds]queue

	tail  int64 // at least the ID of the last immediate message
	inbox inboxHeader
}

// A mailHeader has the owner's fields that were added after the basic mode (see open_conversion.go). It has a column of its own.
type mailHeader struct {
	Start   [queueKinds]string `json:"start,omitzero"` // reads begin at these keys, after most deleted rows
	Removed backlog            `json:"removed,omitzero"`
	Timers  int                `json:"timers,omitzero"`
	Named   string             `json:"named,omitzero"` // reminders below this key have name rows
	Dead    int                `json:"dead,omitzero"`
	Largest int                `json:"largest,omitzero"` // bytes of a timed message or dead letter

	Trimmed int64 `json:"trimmed,omitzero"` // see trimTraces

	Outbox cql.Span `json:"outbox,omitzero"` // the rows of the last one
	Staged staging  `json:"staged,omitzero"`
	Listed hint.Ref `json:"listed,omitzero"`
	Purged bool     `json:"purged,omitzero"` // all columns expire
	Origin int64    `json:"origin,omitzero"` // of the header when the reminders were last brought up to date

	Awaits []outboxID `json:"awaits,omitempty"` // of other entities, if the last commit was part of a transaction

	Feed      string `json:"feed,omitzero"`      // the shard whose feed gets the events
	Published int64  `json:"published,omitzero"` // the last event that was put in an outbox
	Kept      int64  `json:"kept,omitzero"`      // the first published event that the feed must keep, or 0
	// Former has the events that a copy has put in other feeds, oldest first. All precede those in Feed.
	Former []hint.PrunedEvents `json:"former,omitempty"`
}

type inboxHeader struct {
	Added    backlog  `json:"added,omitzero"`
	Largest  int      `json:"largest,omitzero"` // bytes of an immediate message
	Receipts receipts `json:"receipts,omitzero"`
}

// A backlog is a running total of immediate messages.
type backlog struct {
	Messages int64 `json:"messages"`
	Bytes    int64 `json:"bytes"`
}

func (b *backlog) add(bytes int) { b.Messages, b.Bytes = b.Messages+1, b.Bytes+int64(bytes) }

func (e *entity) backlog() driver.Backlog {
	added, removed := e.inbox.Added, e.mail.Removed
	return driver.Backlog{Messages: int(added.Messages - removed.Messages), Bytes: int(added.Bytes - removed.Bytes)}
}

func (e *entity) count(kind queueKind) int {
	return [...]int{e.backlog().Messages, e.mail.Timers, e.mail.Dead}[kind]
}

func (e *entity) deleted() bool { return e.header.head() > 0 && e.header.head() == e.header.Origin }

// hasOrphans reports whether the entity was deleted in the basic mode, which left its reminders behind.
func (e *entity) hasOrphans() bool { return e.mail.Timers > 0 && e.header.Origin > e.mail.Origin }

// hasFeed is false for workflow runs, which no projection can read.
func hasFeed(typ string) bool { return !strings.HasPrefix(typ, "workflow.") }

// feedLags reports whether events were added or pruned without the feed, as in the basic mode.
func (e *entity) feedLags() bool {
	return hasFeed(e.Ring.Type) && (e.header.Last > max(e.mail.Published, e.header.Pruned) || e.feedKeepsPruned())
}

func (e *entity) feedKeepsPruned() bool { return e.mail.Kept != 0 && e.mail.Kept <= e.header.Pruned }

// learn keeps the longer of two beginnings of a queue. Senders extend the immediate one without a new
// version, so its end is never known.
func (e *entity) learn(kind queueKind, q queue) {
	if kind != immediate && len(q.entries) == e.count(kind) {
		q.known = endKey
	}
	if q.known > e.queues[kind].known {
		e.queues[kind] = q
	}
}

func (e *entity) hint(ref hint.Ref, at driver.Position) hint.Hint {
	return hint.Hint{Key: hint.Key{Ref: ref, Position: at, Cluster: e.Ring.Cluster, EntityKey: e.ID, IndexKey: ""}, Value: hint.Value{Type: e.Ring.Type}}
}

func (e *entity) messageHint(m messageRow) hint.Hint {
	h := e.hint(m.Hint, m.position())
	h.Entity, h.Sent = m.body.Entity, m.body.Sent
	return h
}

// A messageRow is a message in a queue.
type messageRow struct {
	entry
	body message
}

func newMessageRow(due int64, m message, ref hint.Ref) messageRow {
	e := entry{Due: due, ID: m.ID, Reminder: m.Reminder, Size: len(m.Data), Hint: ref}
	e.key = rowKey(e.position())
	return messageRow{e, m}
}
