package cassandra

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

// A mutation builds one attempt at a lightweight transaction on an entity. It does no I/O.
type mutation struct {
	entity        // as it will be
	old           entity
	now           time.Time
	nonce         int64
	owner, sender bool // the sides that it changes

	before   []cql.PlainWrite // must precede it
	changes  []cql.Statement
	added    [queueKinds][]messageRow
	moved    [queueKinds][]entry // with their new hints
	removed  [queueKinds]map[string]bool
	excerpt  queue    // of the timers; see readNamed
	unnamed  []string // the dropped reminders
	lastID   int64
	hints    []hint.Hint // that it makes true
	obsolete []hint.Key  // that it makes false

	indexed   []indexRow         // as they will be
	unindexed []hint.Hint        // of the entries that it removes
	claims    []driver.UniqueKey // must precede it
}

func newMutation(e entity, now time.Time, nonce int64) *mutation {
	t := &mutation{entity: e, old: e, now: now, nonce: nonce}
	t.mail.Purged, t.contention = false, contention{}
	return t
}

// fence makes t refuse the owner's transactions that are under way. The header of an entity that stores nothing
// still expires, so t must add no row.
func (t *mutation) fence() {
	empty := t.header.head() == 0 && t.count(immediate)+t.count(timed)+t.count(dead) == 0
	t.owner, t.mail.Purged = true, t.old.mail.Purged && empty
}

// nextID returns an ID that rises with the clock. Its low bits are random, which sets it apart from those
// of other entities. The range lasts until 2095.
func (t *mutation) nextID(above int64) int64 {
	const epoch, randomBits = 1_700_000_000_000_000, 12
	micros := max(t.now.UnixMicro()-epoch, max(above, t.lastID)>>randomBits+1)
	t.lastID = micros<<randomBits | t.nonce&(1<<randomBits-1)
	return t.lastID
}

// add stores a message. A timed one keeps its ID, if it has one.
func (t *mutation) add(m message) {
	if m.Due != 0 {
		if m.ID == 0 {
			m.ID = t.nextID(0)
		}
		t.put(timed, m.Due, m)
		t.mail.Timers++
		return
	}
	if t.count(immediate) == 0 {
		t.inbox.Largest = 0
	}
	m.ID = t.nextID(t.tail)
	t.sender, t.tail, t.inbox.Largest = true, m.ID, max(t.inbox.Largest, m.size())
	t.inbox.Added.add(len(m.Data))
	t.put(immediate, 0, m)
}

func (t *mutation) addDead(m message) {
	t.put(dead, 0, m)
	t.mail.Dead++
}

func (t *mutation) put(kind queueKind, due int64, m message) {
	stored := newMessageRow(due, m, t.newRef(classOf(kind, due, t.now)))
	if kind != immediate {
		if t.mail.Timers+t.mail.Dead == 0 {
			t.mail.Largest = 0
		}
		t.owner, t.mail.Largest, t.mail.Start[kind] = true, max(t.mail.Largest, m.size()), min(t.mail.Start[kind], stored.key)
	}
	t.added[kind] = append(t.added[kind], stored)
	t.hints = append(t.hints, t.messageHint(stored))
}

// newRef returns a reference without its lane; see setLanes.
func (t *mutation) newRef(class string) hint.Ref { return hint.Ref{Class: class, Nonce: t.nonce} }

// move replaces the hint of a stored message, or of the entity's key.
func (t *mutation) move(h hint.Hint, stored entry) {
	h.Ref, h.Version, h.Tail = t.newRef(h.Class), nil, nil
	t.owner, t.hints = true, append(t.hints, h)
	kind := targetOf(h).kind
	if kind == keyTarget {
		t.mail.Listed = h.Ref
		return
	}
	stored.Hint = h.Ref
	t.moved[kind], t.queues[kind] = append(t.moved[kind], stored), queue{}
}

// rewrite changes a message in its place.
func (t *mutation) rewrite(kind queueKind, m messageRow) {
	t.owner, t.changes = true, append(t.changes, t.insertMessage(kind, m))
}

func (p partition) insertMessage(kind queueKind, m messageRow) cql.Statement {
	return p.Insert(kind.part(), cql.Row{Record: driver.Record{Name: string(cql.Encode(m.entry)), Data: cql.Encode(m.body)}, Key: m.key})
}

// drop deletes a message from the known part of a queue, and reports whether it was there.
func (t *mutation) drop(kind queueKind, p driver.Position) bool {
	e, ok := t.queues[kind].find(p)
	return ok && t.dropEntry(kind, e)
}

func (t *mutation) dropEntry(kind queueKind, e entry) bool {
	if t.removed[kind][e.key] {
		return false
	}
	if t.removed[kind] == nil {
		t.removed[kind] = map[string]bool{}
	}
	t.owner, t.removed[kind][e.key] = true, true
	t.obsolete = append(t.obsolete, t.hint(e.Hint, e.position()).Key)
	switch kind {
	case immediate:
		t.mail.Removed.add(e.Size)
	case timed:
		t.mail.Timers--
		if e.Reminder != "" {
			t.unnamed = append(t.unnamed, e.Reminder)
		}
	default:
		t.mail.Dead--
	}
	return true
}

// repeat adds the next occurrence of a dropped message.
func (t *mutation) repeat(m message, due int64) {
	m.Due, m.Attempts, m.Error, m.Outbox = due, 0, nil, outboxID{}
	t.add(m)
}

// cancel drops the named reminders. They must be among the known timers, or in the excerpt.
func (t *mutation) cancel(names []string) {
	if len(names) == 0 {
		return
	}
	named := map[string]bool{}
	for _, name := range names {
		named[name] = true
	}
	for _, e := range slices.Concat(t.queues[timed].entries, t.excerpt.entries) {
		if e.Reminder != "" && (named[e.Reminder] || named[driver.AllReminders]) {
			t.dropEntry(timed, e)
		}
	}
}

// list adds an entity that has stored something to its type's keys.
func (t *mutation) list() {
	if t.header.head() > 0 && t.mail.Listed == (hint.Ref{}) {
		t.owner, t.mail.Listed = true, t.newRef(hint.KeysClass+t.Ring.Type)
		t.hints = append(t.hints, t.hint(t.mail.Listed, driver.Position{}))
	}
}

// publish returns what the feed must learn: the given events, and which ones the header has pruned. An
// entity keeps its first feed, and so the order of its events.
func (t *mutation) publish(shard string, records []driver.Record) (u feedUpdate) {
	if !hasFeed(t.Ring.Type) {
		return u
	}
	m, feed := &t.mail, t.db.firstFeed(t.Ring.Type, shard)
	for _, r := range records {
		m.Feed, m.Kept, m.Published = cmp.Or(m.Feed, feed), cmp.Or(m.Kept, r.Seq), r.Seq
		u.Events = append(u.Events, event{Entity: t.ID, Seq: r.Seq, Name: r.Name, Data: r.Data, Checksum: r.Checksum})
	}
	if t.feedKeepsPruned() {
		u.Pruned, u.Former, m.Kept = cql.Span{First: m.Kept, Last: min(t.header.Pruned, m.Published)}, m.Former, 0
		if u.Pruned.Last < m.Published {
			m.Kept = u.Pruned.Last + 1
		}
	}
	t.owner, u.Shard = true, m.Feed
	return u
}

// openOutbox numbers the rows of a new outbox, which the caller stores. The previous one must be relayed,
// unless the caller joins the two.
func (t *mutation) openOutbox(rows []outboxRow) {
	if len(rows) == 0 {
		return
	}
	first := cmp.Or(t.old.mail.Staged.Outbox, max(t.mail.Outbox.Last+1, t.now.UnixMicro()))
	t.owner, t.mail.Outbox = true, cql.Span{First: first, Last: first + int64(len(rows)) - 1}
	for i := range rows {
		rows[i].from, rows[i].outbox, rows[i].number = t.partition, t.mail.Outbox, first+int64(i)
	}
	t.hints = append(t.hints, t.hint(t.newRef(hint.ReadyClass), driver.Position{Due: hint.OutboxDue, ID: t.now.UnixMicro()}))
}

func (t *mutation) storeOutbox(rows []outboxRow) {
	for _, r := range rows {
		t.changes = append(t.changes, t.Insert(outboxPart, cql.Row{Record: driver.Record{Seq: r.number, Data: cql.Encode(r)}}))
	}
}

// outboxHints returns the key of the outbox's hint among those of a mutation, if there is one.
func outboxHints(all []hint.Hint) (keys []hint.Key) {
	for _, h := range all {
		if h.Due == hint.OutboxDue {
			keys = append(keys, h.Key)
		}
	}
	return keys
}

// unstage deletes the rows of a large write that was not completed.
func (t *mutation) unstage() {
	t.owner, t.mail.Staged = true, staging{}
	t.changes = append(t.changes,
		t.Remove(`part = 'event' AND key = '' AND seq > ?`, t.header.Last),
		t.Remove(`part = 'outbox' AND key = '' AND seq > ?`, t.mail.Outbox.Last))
}

// setLanes completes the references to the new hints.
func (t *mutation) setLanes(p hint.Plan) {
	set := func(ref *hint.Ref) {
		if ref.Nonce == t.nonce {
			p.Place(ref)
		}
	}
	for _, entries := range t.moved {
		for i := range entries {
			set(&entries[i].Hint)
		}
	}
	for _, r := range t.indexed {
		for i := range r.Keys {
			set(&r.Keys[i].Hint)
		}
	}
	set(&t.mail.Listed)
	for i := range t.hints {
		set(&t.hints[i].Ref)
	}
	for _, rows := range t.added {
		for i := range rows {
			set(&rows[i].Hint)
		}
	}
}

// build completes the entity and the hints, and returns the statements.
func (t *mutation) build() ([]cql.Statement, error) {
	// A Store cannot read a partition without a header, and one side must not expire without the other.
	t.owner = t.owner || t.old.version == 0 || t.old.mail.Purged
	t.sender = t.sender || t.old.mail.Purged
	t.owner = t.owner || isReserved(t.old.version) // a new version ends the reservation
	for kind := range queueKinds {
		t.buildQueue(kind)
	}
	if t.owner {
		t.buildEntries()
		t.buildNames()
	}
	for i := range t.hints {
		h := &t.hints[i]
		h.Written = t.now.UnixMicro()
		if t.owner {
			h.Version = &t.old.version
		}
		if t.sender {
			h.Tail = &t.old.tail
		}
	}
	all := slices.Concat(t.buildHeaders(), t.changes)
	if bytes := cql.Sum(all, cql.StatementSize); len(all) > maxWriteRows || bytes > maxWriteBytes {
		return nil, fmt.Errorf("%w: a transaction of %d rows and %d bytes exceeds Cassandra's limit of %d and %d",
			store.ErrBadArgument, len(all), bytes, maxWriteRows, maxWriteBytes)
	}
	return all, nil
}

func (t *mutation) buildQueue(kind queueKind) {
	for _, e := range t.moved[kind] {
		t.changes = append(t.changes, cql.Statement{
			CQL:  `UPDATE ` + t.db.Records + ` SET name = ?` + cql.InPartition + ` AND part = ? AND key = ? AND seq = 0`,
			Args: append([]any{string(cql.Encode(e))}, t.Args(kind.part(), e.key)...),
		})
	}
	if len(t.added[kind])+len(t.removed[kind]) == 0 {
		return
	}
	var added []entry
	for _, m := range t.added[kind] {
		added, t.changes = append(added, m.entry), append(t.changes, t.insertMessage(kind, m))
	}
	known, beyond := t.queues[kind].split(t.removed[kind])
	q, excerpt := t.queues[kind].edited(known, added), t.excerpt.edited(beyond, added)
	gaps := excerpt.gaps(beyond)
	if len(known) > 0 {
		t.mail.Start[kind] = q.start()
	} else if len(gaps) > 0 && gaps[0].after == "" {
		t.mail.Start[kind] = excerpt.start()
	}
	for _, g := range append(gaps, q.gaps(known)...) {
		t.changes = append(t.changes, t.Remove(`part = ? AND key > ? AND key < ?`, kind.part(), g.after, g.before))
	}
	t.queues[kind] = q
}

// buildHeaders takes version and tail from the clock, so that a purged partition repeats neither. The
// condition includes mail because a claim does not write that: a read that is not serial can combine the
// claim's version with an older value.
func (t *mutation) buildHeaders() (all []cql.Statement) {
	ttl := 0
	if t.mail.Purged {
		ttl = cql.Seconds(driver.WriterTTL)
	}
	update := `UPDATE ` + t.db.Records + ` USING TTL ? SET `
	if t.owner {
		t.version, t.mailText = nextVersion(t.version, t.now), string(cql.Encode(t.mail))
		all = append(all, cql.Statement{
			CQL:  update + `version = ?, header = ?, mail = ?` + cql.InPartition + ` IF version = ? AND mail = ?`,
			Args: append([]any{ttl, t.version, cql.Encode(t.header), t.mailText}, t.Args(orNull(t.old.version), orNull(t.old.mailText))...),
		})
	}
	if t.sender {
		t.tail = t.nextID(t.tail)
		all = append(all, cql.Statement{
			CQL:  update + `tail = ?, inbox = ?` + cql.InPartition + ` IF tail = ?`,
			Args: append([]any{ttl, t.tail, cql.Encode(t.inbox)}, t.Args(orNull(t.old.tail))...),
		})
	}
	return append(all, t.Insert(cql.AnchorPart, cql.Row{TTL: ttl}))
}

func orNull[T comparable](v T) *T {
	var zero T
	if v == zero {
		return nil
	}
	return &v
}
