package cassandra

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/storage/marker"
	"github.com/troupe-go/troupe/internal/storage/storecopy"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

// copiedResultGrace is how much longer a copied result is stored than in the source. A message that has waited for
// less than an hour is not checked against the traces, so this must be more than that.
const copiedResultGrace = 24 * time.Hour

// entityRules convert the rows of one entity, in this order.
var entityRules = []struct {
	storecopy.Scan
	convert func(*copiedEntity, storecopy.Fields)
}{
	{storecopy.ByEntity("journal_retained", "seq"), (*copiedEntity).retainedEvent},
	{storecopy.ByEntity("journal_events", "seq"), (*copiedEntity).event},
	{storecopy.ByEntity("journal_snapshots"), (*copiedEntity).snapshot},
	{storecopy.ByEntity("journal_index_entries", "name", "key"), (*copiedEntity).indexEntry},
	{storecopy.ByEntity("journal_results"), (*copiedEntity).result},
	{storecopy.ByEntity("inbox_messages"), (*copiedEntity).message},
	{storecopy.ByEntity("inbox_dead_letters"), (*copiedEntity).deadLetter},
}

func (c *converter) convertEntities(ctx context.Context, from storecopy.Reader, advance func() error) error {
	var scans []storecopy.Scan
	for _, rule := range entityRules {
		scans = append(scans, rule.Scan)
	}
	var current storecopy.Entity
	var e *copiedEntity
	err := storecopy.Merge(ctx, from, scans, func(rule int, of storecopy.Entity, f storecopy.Fields) error {
		if of.Type == marker.Owner { // only a running transaction asks for a shared marker
			return advance()
		}
		if e == nil || of != current {
			e.finish()
			current, e = of, c.newEntity(of)
		}
		entityRules[rule].convert(e, f)
		return advance()
	})
	e.finish()
	return err
}

// A copiedEntity writes each row as it arrives, and holds only the headers and one index row. So an entity may have any size.
type copiedEntity struct {
	entity
	from *converter
	out  *bulkWriter
	now  time.Time

	exists   bool                // it has more than retained events
	retained []hint.PrunedEvents // by feed, oldest first
	kept     []hint.PrunedEvents // its other events, likewise
	index    indexRow            // the entries that are not written yet
}

func (c *converter) newEntity(of storecopy.Entity) *copiedEntity {
	e := &copiedEntity{from: c, out: c.out, now: time.Now()}
	e.partition = c.db.partition("entity", driver.TypeID{Cluster: of.Cluster, Type: of.Type}, of.Key)
	e.version, e.header.Commits = nextVersion(0, e.now), e.now.UnixMicro()
	return e
}

func (e *copiedEntity) record(s cql.Statement) {
	e.exists = true
	e.out.record(s)
}

func (e *copiedEntity) archive(part string, bucket int64, r cql.Row) {
	e.exists = true
	e.out.write(cql.PlainWrite{Statement: archive{e.partition}.insert(part, bucket, r), KeyColumns: 5})
}

func (e *copiedEntity) newRef(class string) hint.Ref { return e.out.newRef(e.Ring.Cluster, class) }

func (e *copiedEntity) writeHint(h hint.Hint) {
	h.Written = e.now.UnixMicro()
	e.out.hint(h)
}

// locate stores where a feed has an event, so that it can be erased there. It returns the extended ranges.
func (e *copiedEntity) locate(ranges []hint.PrunedEvents, f storecopy.Fields) []hint.PrunedEvents {
	if !hasFeed(e.Ring.Type) {
		return nil
	}
	feed, seq, position := e.from.shards[f.Int("shard")].ID, f.Int("seq"), f.Int("position")
	e.out.write(insertPosition(e.db, e.Ring, e.ID, seq, position))
	e.mail.Feed = e.db.firstFeed(e.Ring.Type, feed)
	if len(ranges) == 0 || ranges[len(ranges)-1].Shard != feed {
		ranges = append(ranges, hint.PrunedEvents{Shard: feed, Seqs: cql.Span{First: seq}})
	}
	last := &ranges[len(ranges)-1]
	last.Head, last.Seqs.Last = position, seq
	return ranges
}

func (e *copiedEntity) retainedEvent(f storecopy.Fields) { e.retained = e.locate(e.retained, f) }

// event goes to the archive at once, which a load reads with as many requests as the partition.
func (e *copiedEntity) event(f storecopy.Fields) {
	h, r := &e.header, recordOf(f)
	if h.Last == 0 {
		h.Pruned = r.Seq - 1
	}
	h.Last, h.Archived, h.Largest = r.Seq, r.Seq, max(h.Largest, len(r.Data))
	e.archive(eventPart, eventBucket(r.Seq), cql.Row{Record: r, Written: f.Time("written").UnixMicro()})
	e.kept = e.locate(e.kept, f)
}

func (e *copiedEntity) snapshot(f storecopy.Fields) {
	r := recordOf(f)
	e.header.Snapshot, e.header.Origin, e.mail.Origin = r.Seq, f.Int("origin"), f.Int("origin")
	r.Seq = 0 // the header has it
	e.record(e.Insert(snapshotPart, cql.Row{Record: r}))
}

// indexEntry uses the lasting class, to which the collector would otherwise move each hint by a transaction.
func (e *copiedEntity) indexEntry(f storecopy.Fields) {
	name := f.Text("name")
	if name != e.index.index {
		e.finishIndex()
		e.index = indexRow{index: name, Unique: f.Bool("is_unique"), Value: f.Blob("value")}
	}
	k := indexKey{f.Blob("key"), e.newRef(indexClass(hint.LastingClass, e.Ring.Type, name))}
	e.index.Keys = append(e.index.Keys, k)
	e.writeHint(e.entryHint(e.index, k))
	if e.index.Unique { // as if the commit that gave the entity its version had taken the key
		claim := uniquePartition(e.db, e.Ring, driver.UniqueKey{Index: name, Key: string(k.Key)})
		e.out.header(claim.Partition, keyClaim{Entity: e.ID, Version: e.version - 1})
	}
}

func (e *copiedEntity) finishIndex() {
	if len(e.index.Keys) > 0 {
		e.record(e.Insert(outboxPart, cql.Row{Record: driver.Record{Data: cql.Encode(e.index)}, Key: indexPrefix + e.index.index}))
	}
}

// result translates between two ways of keeping a key for a waiting message. A SQL store keeps the result beyond its
// expiry, and this store keeps a trace. The trace has the true expiry, so the key can be used again from then on.
func (e *copiedEntity) result(f storecopy.Fields) {
	expiry := f.Time("expires").Add(-time.Duration(f.Int("kept_s")) * time.Second)
	left := min(expiry.Sub(e.now), maxTraceTTL)
	r := driver.Result{Key: f.Text("key"), Data: f.Blob("data"), TTL: max(left, 0) + copiedResultGrace}
	commit, storedUntil := e.header.Commits, e.now.Add(r.TTL)
	if key, isKept := strings.CutPrefix(r.Key, "fpr:"); isKept {
		// This is the form of a fingerprint that a SQL store can keep. The hashed form may exist too, and gets the later rows.
		r.Key = fmt.Sprintf("fingerprint:%x", sha256.Sum256([]byte(marker.KeyPrefix+key)))
		commit, storedUntil = commit-1, storedUntil.Add(-time.Microsecond)
	}
	e.keyedRow(resultPart, cql.Row{Record: driver.Record{Seq: commit, Data: r.Data}, Key: r.Key, TTL: cql.Seconds(r.TTL)})
	if trace, needed := traceOf(r, storedUntil, e.now.Add(left)); needed {
		e.keyedRow(tracePart, trace)
		e.mail.Trimmed = e.now.UnixMicro()
	}
}

// keyedRow fills the partition first. An entity without HasArchive is cheaper to load and to purge.
func (e *copiedEntity) keyedRow(part string, r cql.Row) {
	h := &e.header
	if h.full() {
		h.HasArchive = true
		e.archive(part, resultBucket(r.Key), r)
		return
	}
	h.Rows, h.Bytes = h.Rows+1, h.Bytes+len(r.Data)
	e.record(e.Insert(part, r))
}

// messageOf keeps the ID, which is below all that this store assigns. So the order of the messages stays.
func messageOf(f storecopy.Fields) message {
	return message{
		Due: f.Int("due"), ID: f.Int("id"), Type: f.Text("type"), Entity: f.Blob("recipient"), Sent: f.Int("sent"), Key: f.Blob("key"),
		ReplyTo: f.Text("reply_to"), Reminder: f.Text("reminder"), Repeat: f.Text("repeat"), Metadata: []byte(f.Text("metadata")),
		Data: f.Blob("data"), Attempts: int(f.Int("attempts")), Error: []byte(f.Text("error")),
	}
}

// message writes no name row for a reminder. The first commit that cancels one adds them; see buildNames.
func (e *copiedEntity) message(f storecopy.Fields) {
	m := messageOf(f)
	if m.Due == 0 {
		e.tail, e.inbox.Largest = max(e.tail, m.ID), max(e.inbox.Largest, m.size())
		e.inbox.Added.add(len(m.Data))
		e.enqueue(immediate, 0, m)
		return
	}
	e.mail.Timers, e.mail.Largest = e.mail.Timers+1, max(e.mail.Largest, m.size())
	e.enqueue(timed, m.Due, m)
}

func (e *copiedEntity) deadLetter(f storecopy.Fields) {
	m := messageOf(f)
	e.from.clusters[e.Ring.Cluster] = true
	e.mail.Dead, e.mail.Largest = e.mail.Dead+1, max(e.mail.Largest, m.size())
	e.enqueue(dead, 0, m)
}

func (e *copiedEntity) enqueue(kind queueKind, due int64, m message) {
	stored := newMessageRow(due, m, e.newRef(classOf(kind, due, e.now)))
	e.record(e.insertMessage(kind, stored))
	e.writeHint(e.messageHint(stored))
}

// finish writes the headers. It does nothing if e is nil.
func (e *copiedEntity) finish() {
	if e == nil {
		return
	}
	e.finishIndex()
	for _, events := range e.retained {
		h := e.hint(e.newRef(hint.PrunedClass+e.Ring.Type), driver.Position{ID: events.Head})
		h.Pruned = events
		e.writeHint(h)
	}
	if !e.exists {
		return
	}
	e.describeFeeds()
	if e.header.head() > 0 {
		e.mail.Listed = e.newRef(hint.KeysClass + e.Ring.Type)
		e.writeHint(e.hint(e.mail.Listed, driver.Position{}))
	}
	var tail, inbox any = gocql.UnsetValue, gocql.UnsetValue
	if e.tail != 0 {
		tail, inbox = e.tail, cql.Encode(e.inbox)
	}
	e.record(e.Insert(cql.AnchorPart, cql.Row{}))
	e.out.staticColumns(e.partition.Partition, e.version, e.header, cql.Encode(e.mail), tail, inbox)
}

// describeFeeds notes that all events are published, and which are in other feeds than the next ones will be.
func (e *copiedEntity) describeFeeds() {
	if len(e.kept) == 0 {
		return
	}
	e.mail.Kept, e.mail.Published, e.mail.Former = e.header.Pruned+1, e.header.Last, e.kept
	if last := len(e.kept) - 1; e.kept[last].Shard == e.mail.Feed {
		e.mail.Former = e.kept[:last]
	}
	if len(e.mail.Former) > 0 {
		e.from.gate = openSince011
	}
}
