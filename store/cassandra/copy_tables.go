package cassandra

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/internal/storage/lease"
	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	"github.com/troupe-go/troupe/internal/storage/storecopy"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra/internal/coordination"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// tableRules convert the rows that belong to no entity, and put the events into the feeds. A table follows those that
// it refers to. The other tables are in entityRules.
var tableRules = []struct {
	storecopy.Scan
	convert func(*converter, storecopy.Fields)
}{
	{storecopy.Sorted("clusters"), (*converter).cluster},
	{storecopy.Sorted("leases"), (*converter).lease},
	{storecopy.Sorted("rings"), (*converter).ring},
	{storecopy.Sorted("locks"), (*converter).lock},
	{storecopy.Sorted("shards"), (*converter).shard},
	{storecopy.Sorted("state", "shard", "key"), (*converter).stateEntry},
	{storecopy.Sorted("projections"), (*converter).projection},
	{storecopy.Sorted("projection_offsets", "projection", "shard"), (*converter).offset},
	{storecopy.Sorted("journal_floors"), (*converter).floor},
	{storecopy.Sorted("journal_retained", "shard", "position"), (*converter).feedEvent},
	{storecopy.Sorted("journal_events", "shard", "position"), (*converter).feedEvent},
}

// A converter turns the rows of a SQL store into this store's. It remembers something for each type, shard and
// projection, and nothing for each entity.
type converter struct {
	db   *database
	out  *bulkWriter
	gate gate // that the rows so far need

	// By the IDs of the source's rows:
	rings       map[int64]copiedRing
	shards      map[int64]*copiedShard
	projections map[int64]partition

	terms           map[driver.TypeID]uint64 // the highest in any table
	projectionNames map[string][]string      // by cluster
	clusters        map[string]bool          // those that may have had dead letters
}

type copiedRing struct {
	driver.TypeID
	token store.Token
}

type copiedShard struct {
	partition // of its state
	header    coordination.ShardHeader
	feed      feedHeader
}

func (s *copiedShard) feedPartition() partition { return s.db.partition("feed", s.Ring, s.ID) }

func newConverter(db *database, out *bulkWriter) *converter {
	return &converter{
		db: db, out: out, gate: openToAll,
		rings: map[int64]copiedRing{}, shards: map[int64]*copiedShard{}, projections: map[int64]partition{},
		terms: map[driver.TypeID]uint64{}, projectionNames: map[string][]string{}, clusters: map[string]bool{},
	}
}

// convertAll reads the events twice, by feed and by entity, so that each pass writes whole partitions.
func (c *converter) convertAll(ctx context.Context, m storecopy.Move, counted storecopy.Report) error {
	want, read := counted.Rows+counted.Tables["journal_events"]+counted.Tables["journal_retained"], int64(0)
	tick := m.Counter(storecopy.Copied, want)
	advance := func() error {
		read++
		tick()
		return context.Cause(ctx)
	}
	for _, rule := range tableRules {
		err := m.From.Scan(ctx, rule.Scan, func(row storecopy.Row) error {
			rule.convert(c, storecopy.Fields{Table: &rule.Table, Row: row})
			return advance()
		})
		if err != nil {
			return fmt.Errorf("read table %s: %w", rule.Name, err)
		}
	}
	if err := c.convertEntities(ctx, m.From, advance); err != nil {
		return err
	}
	if read != want {
		return fmt.Errorf("the source is damaged: it counts %d rows, and its indexes return %d", want, read)
	}
	lastLetter, err := m.From.LastID(ctx, storecopy.Sorted("inbox_dead_letters").Table)
	if err != nil {
		return fmt.Errorf("read the last ID of a dead letter: %w", err)
	}
	c.writeCounters(lastLetter)
	c.writeShards()
	return nil
}

func ringOf(f storecopy.Fields) driver.TypeID {
	return driver.TypeID{Cluster: f.Text("cluster"), Type: f.Text("type")}
}

func epochOf(f storecopy.Fields) driver.Epoch {
	return driver.Epoch{Term: uint64(f.Int("term")), N: uint64(f.Int("n"))}
}

func recordOf(f storecopy.Fields) driver.Record {
	return driver.Record{Seq: f.Int("seq"), Name: f.Text("name"), Data: f.Blob("data"), Checksum: uint32(f.Int("checksum"))}
}

func (c *converter) cluster(f storecopy.Fields) {
	c.clusters[f.Text("name")] = true
	h := coordination.ClusterHeader{ID: f.Text("id"), Until: f.Time("until"), Generation: driver.Generation(f.Int("generation")), Nodes: map[string]coordination.Registration{}}
	c.out.header(c.db.partition("cluster", driver.TypeID{Cluster: f.Text("name")}, "").Partition, h)
}

func (c *converter) lease(f storecopy.Fields) {
	key := f.Text("name")
	if strings.HasPrefix(key, lease.JoinPrefix) { // its name is never used again
		return
	}
	if len(key) == coordination.SQLLeaseKey {
		c.gate = openSince011
	}
	c.out.header(coordination.LeasePartition(c.db.DB, key), coordination.LeaseHeader{Owner: f.Text("owner"), Token: store.Token(f.Int("token")), Until: f.Time("until")})
}

func (c *converter) noteTerm(r driver.TypeID, f storecopy.Fields) {
	c.terms[r] = max(c.terms[r], uint64(f.Int("term")))
}

func (c *converter) ring(f storecopy.Fields) {
	c.rings[f.Int("id")] = copiedRing{ringOf(f), store.Token(f.Int("token"))}
	c.noteTerm(ringOf(f), f)
}

// lock keeps only the term. The first ring lease raises that, so every later lock has a higher epoch.
func (c *converter) lock(f storecopy.Fields) { c.noteTerm(c.rings[f.Int("ring")].TypeID, f) }

func (c *converter) shard(f storecopy.Fields) {
	c.shards[f.Int("id")] = &copiedShard{
		partition: partition{coordination.ShardPartition(c.db.DB, ringOf(f).Shard(f.Text("shard"))), c.db},
		header:    coordination.ShardHeader{Fence: driver.Fence{Epoch: epochOf(f), Deleted: store.Revision(f.Int("deleted"))}},
		feed:      feedHeader{Head: f.Int("position_floor")},
	}
	c.noteTerm(ringOf(f), f)
}

func (c *converter) stateEntry(f storecopy.Fields) {
	s := c.shards[f.Int("shard")]
	e := driver.Entry{Key: f.Text("key"), Value: f.Blob("value"), Revision: store.Revision(f.Int("revision")), Epoch: epochOf(f)}
	s.header.Largest = max(s.header.Largest, len(e.Value))
	c.out.record(coordination.InsertEntry(s.Partition, e))
}

func (c *converter) projection(f storecopy.Fields) {
	id := driver.ProjectionID{Cluster: f.Text("cluster"), Name: f.Text("name")}
	p := projections{db: c.db}.partition(id)
	c.projections[f.Int("id")] = p
	c.projectionNames[id.Cluster] = append(c.projectionNames[id.Cluster], id.Name)
	c.out.record(p.Insert(cql.AnchorPart, cql.Row{}))
	c.out.header(p.Partition, projectionHeader{
		Type: f.Text("type"), Workers: int(f.Int("workers")), Mode: driver.ProjectionMode(f.Text("mode")),
		Generation: f.Int("generation"), Resetting: f.Bool("resetting"),
	})
}

func (c *converter) offset(f storecopy.Fields) {
	o := driver.Offset{Shard: c.shards[f.Int("shard")].ID, Position: f.Int("position"), Failure: f.Text("failure")}
	c.out.record(c.projections[f.Int("projection")].insertOffset(o))
}

func (c *converter) floor(f storecopy.Fields) {
	c.out.write(heads{c.db, ringOf(f)}.insertion(purgeFloor, f.Int("seq"), f.Int("seq")))
}

// feedEvent keeps an event's shard, position and time. So all offsets stay valid, also those in a read model's database.
func (c *converter) feedEvent(f storecopy.Fields) {
	s, r, position := c.shards[f.Int("shard")], recordOf(f), f.Int("position")
	if !hasFeed(s.Ring.Type) {
		return
	}
	e := event{f.Text("entity"), r.Seq, r.Name, r.Data, r.Checksum, f.Time("written").UnixMicro()}
	s.feed.Head, s.feed.Largest = max(s.feed.Head, position), max(s.feed.Largest, e.size())
	c.out.write(insertIntoFeed(s.feedPartition(), position, e))
}

// writeCounters continues the numbers that other systems or operators may hold.
func (c *converter) writeCounters(lastLetter int64) {
	for r, term := range c.terms {
		c.out.header(c.db.partition("term", r, "").Partition, term)
	}
	for _, r := range c.rings {
		c.out.header(coordination.RingPartition(c.db.DB, r.TypeID), coordination.RingHeader{Term: c.terms[r.TypeID], Token: r.token})
	}
	for cluster := range c.clusters {
		c.out.header(c.db.partition("dead letters", driver.TypeID{Cluster: cluster}, "").Partition, lastLetter)
	}
	for cluster, names := range c.projectionNames {
		slices.Sort(names)
		c.out.header(projections{db: c.db}.names(cluster).Partition, names)
	}
}

func (c *converter) writeShards() {
	for _, s := range c.shards {
		c.out.header(s.Partition, s.header)
		c.out.record(s.Insert(cql.AnchorPart, cql.Row{}))
		if s.feed.Head > 0 && hasFeed(s.Ring.Type) {
			c.out.header(s.feedPartition().Partition, s.feed)
			c.out.write(heads{c.db, s.Ring}.insertion(s.ID, s.feed.Head, s.feed.Head))
		}
	}
}

// cutBeforeSharedFeeds covers the types whose entities go on in the feeds of feeds=TYPE:N. As after resharding, a
// projection reads all copied events of such a type before any later one, which keeps each entity's events in order.
func (c *converter) cutBeforeSharedFeeds(ctx context.Context, db driver.State) error {
	const lastGeneration = 999_998 // this cut follows all others, and no later one is written on Cassandra
	ends, shards := map[driver.TypeID][]driver.Offset{}, map[driver.TypeID]int{}
	for _, s := range c.shards {
		number, err := strconv.Atoi(s.ID)
		if isShared := err == nil && c.db.feedCounts[s.Ring.Type] > 0; isShared && s.feed.Head > 0 && hasFeed(s.Ring.Type) {
			ends[s.Ring] = append(ends[s.Ring], driver.Offset{Shard: s.ID, Head: s.feed.Head})
			shards[s.Ring] = max(shards[s.Ring], number+1, -number)
		}
	}
	for r, last := range ends {
		if err := shardlayout.WriteCut(ctx, db, r, shardlayout.Record{Shards: shards[r], Generation: lastGeneration}, last); err != nil {
			return fmt.Errorf("store the last event positions of type %s: %w", r.Type, err)
		}
	}
	return nil
}
