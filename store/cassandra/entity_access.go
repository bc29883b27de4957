package cassandra

import (
	"cmp"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

// queuePage bounds the rows of one response, and with them the tombstones between the rows.
const queuePage = 90

// entities reads the partitions of entities and runs transactions on them.
type entities struct {
	db    *database
	hints *hint.Table
	cache cql.Cache[partition, entity] // a stale entry only makes a condition fail

	lastWasNew cql.Cache[driver.TypeID, bool] // see journal.load

	uncertain    cql.Cache[commitID, []hint.Key]     // what a commit with an unknown outcome makes false
	reservations cql.Cache[entityVersion, time.Time] // when this process first waited for each

	uncertainEntries cql.Cache[commitID, []hint.Hint]    // what a commit with an unknown outcome adds to indexes, or removes
	awaitedClaims    cql.Cache[entityVersion, time.Time] // like reservations
}

func (s *entities) partition(r driver.TypeID, key string) partition {
	return s.db.partition("entity", r, key)
}

func (s *entities) recipient(cluster, typ, id string) partition {
	return s.partition(driver.TypeID{Cluster: cluster, Type: typ}, store.EntityKey(id))
}

func (s *entities) stream(p partition) stream { return stream{s.partition(p.Ring, p.ID)} }

// read is peek that waits until the entity has no prepared write.
func (s *entities) read(ctx context.Context, p partition, level gocql.Consistency) (entity, error) {
	for {
		e, err := s.peek(ctx, p, level)
		if err != nil || !e.header.isPrepared() {
			return e, err
		}
		if err := s.db.awaitPrepared(ctx, p, e.header.prepared); err != nil {
			return e, err
		}
	}
}

// peek returns an entity's headers, and what the cache knows of its queues. At QUORUM they may be those
// of a transaction whose rows have not reached a quorum yet, so rows are read serially.
func (s *entities) peek(ctx context.Context, p partition, level gocql.Consistency) (entity, error) {
	e := entity{partition: p}
	var header, inbox []byte
	var ttl int
	err := s.db.Session.Query(`SELECT DISTINCT version, header, mail, tail, inbox, TTL(version) FROM `+s.db.Records+cql.InPartition, p.Args()...).
		Consistency(level).ScanContext(ctx, &e.version, &header, &e.mailText, &e.tail, &inbox, &ttl)
	if err != nil && !errors.Is(err, gocql.ErrNotFound) {
		return e, cql.Unknown(err)
	}
	if isReserved(e.version) && level != s.db.Serial { // it was written alone, so the header may be older
		return s.peek(ctx, p, s.db.Serial)
	}
	err = cmp.Or(cql.Decode(header, &e.header), cql.Decode([]byte(e.mailText), &e.mail), cql.Decode(inbox, &e.inbox))
	e.mail.Purged = e.mail.Purged || ttl > 0 // a claim from before the column existed
	if cached := s.cache.Get(p); cached.version == e.version && cached.mailText == e.mailText {
		e.queues = cached.queues
	}
	e.learn(timed, queue{})
	e.learn(dead, queue{})
	return e, err
}

func (s *entities) cachedOrRead(ctx context.Context, p partition) (entity, error) {
	if e := s.cache.Get(p); e.version != 0 && !e.header.isPrepared() {
		return e, nil
	}
	return s.read(ctx, p, s.db.Quorum)
}

func (s *entities) remember(e entity) {
	e.contention = contention{}
	if e.version >= s.cache.Get(e.partition).version {
		items := len(e.inbox.Receipts.Last) + cql.Sum(e.queues[:], func(q queue) int { return len(q.entries) })
		s.cache.PutWeighted(e.partition, e, 1+items/4)
	}
}

// readEntries extends what e knows of a queue to the rows up to a key. Once it has taken longer than limit, it
// stops after the current page.
func (s *entities) readEntries(ctx context.Context, e *entity, kind queueKind, upTo string, limit time.Duration) (complete bool, err error) {
	q, began := e.queues[kind], time.Now()
	if upTo <= q.known {
		return true, nil
	}
	q.entries = slices.Clone(q.entries)
	from := max(q.known+"0", e.mail.Start[kind])
	rows := e.entryRows(kind, `key >= ? AND key <= ?`, from, upTo).Consistency(s.db.Serial).PageSize(queuePage).Prefetch(0)
	var text []byte
	var damaged error
	complete = true
	err = cql.Iterate(ctx, rows, func(it *gocql.Iter) bool {
		var one entry
		if !it.Scan(&one.key, &text) {
			return false
		}
		damaged = cql.Decode(text, &one)
		q.entries, q.known = append(q.entries, one), one.key
		complete = !it.WillSwitchPage() || time.Since(began) < limit
		return complete && damaged == nil
	})
	if damaged != nil {
		return false, damaged
	}
	e.learn(kind, q)
	s.remember(*e) // after a timeout, the next call continues here
	return complete, err
}

// readEntriesToChange is readEntries before a transaction. A long read reserves the entity and keeps it reserved,
// since it would otherwise lose against every writer. It returns errChanged if it has already lost.
func (s *entities) readEntriesToChange(ctx context.Context, e *entity, kind queueKind, upTo string) error {
	for {
		complete, err := s.readEntries(ctx, e, kind, upTo, renewAfter)
		if complete || err != nil {
			return err
		}
		if err := s.renewReservation(ctx, e); err != nil {
			return err
		}
	}
}

// readMessages passes the messages of a queue to yield until it returns false. e learns their entries.
func (s *entities) readMessages(ctx context.Context, e *entity, kind queueKind, yield func(messageRow) bool) error {
	limit, largest := e.count(kind), e.mail.Largest
	if limit <= 0 {
		return nil
	}
	if kind == immediate {
		limit, largest = math.MaxInt32, e.inbox.Largest
	}
	var seen queue
	var damaged error
	q := e.Rows(`part = ? AND key >= ? LIMIT ?`, kind.part(), e.mail.Start[kind], limit)
	err := cql.Scan(ctx, q.PageSize(min(queuePage, max(1, cql.PageSize(4*largest)))).Prefetch(0), func(r cql.Row) bool {
		var m messageRow
		m, damaged = toMessageRow(r)
		seen = queue{append(seen.entries, m.entry), m.key}
		return damaged == nil && yield(m)
	})
	if damaged == nil {
		e.learn(kind, seen)
	}
	return cmp.Or(err, damaged)
}

// message returns nil if there is none at the position.
func (s *entities) message(ctx context.Context, p partition, kind queueKind, at driver.Position, level gocql.Consistency) (*messageRow, error) {
	return p.messageAt(ctx, kind, rowKey(at), level)
}

func (p partition) messageAt(ctx context.Context, kind queueKind, key string, level gocql.Consistency) (*messageRow, error) {
	r, ok, err := cql.First(ctx, p.Rows(`part = ? AND key = ? AND seq = 0`, kind.part(), key).Consistency(level))
	if err != nil || !ok {
		return nil, err
	}
	m, err := toMessageRow(r)
	return &m, err
}

// referents returns what exists at the positions of some hints of one target.
func (s *entities) referents(ctx context.Context, group []hint.Hint) (map[hint.Place]entry, error) {
	stored := map[hint.Place]entry{}
	if len(group) == 0 || group[0].Due == hint.OutboxDue {
		return stored, nil
	}
	p, kind := s.partition(group[0].Ring(), group[0].EntityKey), targetOf(group[0]).kind
	if kind == indexTarget {
		r, err := p.indexRow(ctx, group[0].Index, s.db.Quorum)
		for _, k := range r.Keys {
			stored[hint.Place{IndexKey: string(k.Key)}] = entry{Hint: k.Hint}
		}
		return stored, err
	}
	if kind == keyTarget {
		e, err := s.read(ctx, p, s.db.Quorum)
		if e.mail.Listed != (hint.Ref{}) {
			stored[hint.Place{}] = entry{Hint: e.mail.Listed}
		}
		return stored, err
	}
	for some := range slices.Chunk(group, queuePage) {
		var keys []string
		for _, h := range some {
			keys = append(keys, rowKey(h.Position))
		}
		entries, err := readEntryRows(ctx, p.entryRows(kind, `key IN ? AND seq = 0`, keys))
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			stored[hint.Place{Position: e.position()}] = e
		}
	}
	return stored, nil
}

// entryRows is a read at QUORUM.
func (p partition) entryRows(kind queueKind, where string, args ...any) *gocql.Query {
	return p.db.Session.Query(`SELECT key, name FROM `+p.db.Records+cql.InPartition+` AND part = ? AND `+where, append(p.Args(kind.part()), args...)...)
}

func readEntryRows(ctx context.Context, q *gocql.Query) (all []entry, err error) {
	it := q.IterContext(ctx)
	var key string
	for text := []byte(nil); err == nil && it.Scan(&key, &text); {
		one := entry{key: key}
		err = cql.Decode(text, &one)
		all = append(all, one)
	}
	return all, cmp.Or(cql.Unknown(it.Close()), err)
}

// take returns a message, or nil, and drops it in a transaction of change.
func (s *entities) take(ctx context.Context, t *mutation, kind queueKind, at driver.Position) (*messageRow, error) {
	m, err := s.message(ctx, t.partition, kind, at, s.db.Quorum)
	if err != nil || m == nil {
		return nil, err
	}
	if err := s.extend(ctx, t, kind, m.key); err != nil {
		return nil, err
	}
	t.owner = true // if the entry is missing, the version has changed and the transaction starts over
	t.drop(kind, at)
	return m, nil
}

// extend is readEntriesToChange within a transaction.
func (s *entities) extend(ctx context.Context, t *mutation, kind queueKind, upTo string) error {
	err := s.readEntriesToChange(ctx, &t.old, kind, upTo)
	t.queues, t.version = t.old.queues, t.old.version
	return err
}

// cancel drops the named reminders in a transaction of change.
func (s *entities) cancel(ctx context.Context, t *mutation, names ...string) (err error) {
	t.excerpt, err = s.readNamed(ctx, &t.old, names)
	t.queues, t.version = t.old.queues, t.old.version
	t.cancel(names)
	return err
}

func toMessageRow(r cql.Row) (messageRow, error) {
	m := messageRow{entry: entry{key: r.Key}}
	err := cmp.Or(cql.Decode([]byte(r.Name), &m.entry), cql.Decode(r.Data, &m.body))
	return m, err
}

func begin(e entity) *mutation { return newMutation(e, time.Now(), newNonce()) }

func newNonce() int64 { return 1 + rand.Int64N(math.MaxInt64) }

// run writes the hints, the claims and then the transaction. If that was applied, the caller removes t.obsolete.
// After an error the new hints must stay, because it may still apply.
func (s *entities) run(ctx context.Context, t *mutation) (applied bool, err error) {
	changed, err := s.awaitReservation(ctx, &t.old)
	if changed || err != nil {
		return false, err
	}
	statements, err := s.prepare(ctx, t)
	if err == nil && len(t.claims) > 0 {
		err = uniqueKeys{s, t.Ring}.claimAll(ctx, &t.old, t.claims)
	}
	if err == nil {
		applied, err = s.db.Transact(ctx, statements...)
	}
	switch {
	case err != nil && !errors.Is(err, cql.ErrChanged):
		return false, err
	case !applied:
		s.retract(ctx, t.hints)
	case t.owner:
		s.remember(t.entity)
		s.retract(ctx, t.unindexed)
	}
	return applied, nil
}

// prepare builds a transaction and writes what must precede it.
func (s *entities) prepare(ctx context.Context, t *mutation) (_ []cql.Statement, err error) {
	lanes, err := s.hints.Plan(ctx, t.hints)
	if err != nil {
		return nil, err
	}
	t.setLanes(lanes)
	statements, err := t.build()
	if err != nil {
		return nil, err
	}
	written := make(chan error, 1)
	go func() { written <- cql.WritePlain(ctx, s.db.DB, t.before...) }()
	err = s.hints.Add(ctx, lanes, t.hints)
	return statements, cmp.Or(err, <-written)
}

// change reads an entity serially and lets edit build a transaction, until one applies or changes nothing.
func (s *entities) change(ctx context.Context, p partition, edit func(*mutation) error) error {
	e, err := s.read(ctx, p, s.db.Serial)
	for err == nil {
		t := begin(e)
		err = edit(t)
		e = t.old
		if errors.Is(err, cql.ErrChanged) {
			e, err = s.readAfterConflict(ctx, e, s.db.Serial)
			continue
		}
		if err != nil || !t.owner && !t.sender {
			s.endReservation(ctx, e)
			return err
		}
		var applied bool
		applied, err = s.run(ctx, t)
		if applied {
			s.hints.Remove(ctx, t.obsolete...)
		}
		if applied || err != nil {
			return err
		}
		cql.BackOff(ctx, e.conflicts)
		e, err = s.readAfterConflict(ctx, e, s.db.Serial)
	}
	return err
}

// advance runs a transaction that drops no message, and returns the entity afterwards, applied or not.
func (s *entities) advance(ctx context.Context, t *mutation) (entity, error) {
	applied, err := s.run(ctx, t)
	if applied || err != nil {
		return t.entity, err
	}
	return s.readAfterConflict(ctx, t.old, s.db.Serial)
}

// sweep deletes the archived events that the last commit has pruned.
func (s *entities) sweep(ctx context.Context, e *entity) error {
	pruned := e.header.Sweep
	err := (archive{e.partition}).deleteEvents(ctx, pruned[0], pruned[1])
	if err != nil || pruned[1] == 0 {
		return err
	}
	e.header.Sweep = [2]int64{}
	s.remember(*e)
	return nil
}

// readWithoutOrphans is a read at QUORUM that first cancels the reminders of an entity that was deleted in
// the basic mode (see open_conversion.go). They would bring it back.
func (s *entities) readWithoutOrphans(ctx context.Context, p partition) (entity, error) {
	e, err := s.read(ctx, p, s.db.Quorum)
	if err != nil || !e.hasOrphans() {
		return e, err
	}
	err = s.change(ctx, p, func(t *mutation) error {
		if !t.hasOrphans() {
			return nil
		}
		err := s.cancel(ctx, t, driver.AllReminders)
		t.owner, t.mail.Origin = true, t.header.Origin
		return err
	})
	if err != nil {
		return e, err
	}
	return s.read(ctx, p, s.db.Quorum)
}

type commitID struct {
	partition
	digest string
}
