//go:build acceptance

package cassandra

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/storage/optional"
	"github.com/troupe-go/troupe/store"
)

// A Session runs a test's own statements, in which $keyspace stands for the store's keyspace.
type Session struct {
	*gocql.Session
	keyspace string
}

func (s *Store) Session() Session { return Session{s.db.session, s.db.keyspace} }

func (s Session) Expand(statement string) string {
	return strings.ReplaceAll(statement, "$keyspace", s.keyspace)
}

func (s Session) Query(statement string, values ...any) *gocql.Query {
	return s.Session.Query(s.Expand(statement), values...)
}

// ShiftClock adds a number of nanoseconds to the server's time.
func (s *Store) ShiftClock(by *atomic.Int64) {
	now := s.db.now
	s.db.now = func(ctx context.Context) (time.Time, error) {
		t, err := now(ctx)
		return t.Add(time.Duration(by.Load())), err
	}
}

// StopClock replaces the server's time, so that no lease expires because the machine is busy.
func (s *Store) StopClock(at time.Time) {
	s.db.now = func(context.Context) (time.Time, error) { return at, nil }
}

// TrimOften deletes old traces at every move to the archive.
func (f *Full) TrimOften() { f.Store.db.trimEvery = 0 }

// FenceEarly lets a scan refuse a paused writer without waiting for its request's timeout.
func (f *Full) FenceEarly() { f.scanner.settler.fenceAfter = 0 }

func (f *Full) SetLaneCapacity(hints int) {
	f.changeCollector(func(c *collector) { c.lanes.capacity = hints })
}

// CollectEarly shortens the waits that only a paused node of release 0.4.0 or a slow scan needs.
func (f *Full) CollectEarly() {
	f.changeCollector(func(c *collector) { c.waits.fixedDraining, c.waits.retired = c.waits.draining, time.Second })
}

// AuditOften confirms all hints of an index every second.
func (f *Full) AuditOften() {
	f.changeCollector(func(c *collector) { c.waits.audit, c.waits.retired = time.Second, 0 })
}

func (f *Full) changeCollector(change func(*collector)) {
	(*f.stopCollector)()
	change(f.collector)
	*f.stopCollector = background(f.collector.run)
}

// ExpireFeedHeaders treats every cached header of a feed as old.
func (f *Full) ExpireFeedHeaders() { f.retention.feeds.headerLife = 0 }

func (f *Full) Reserved(ctx context.Context, r store.Ring, key string) (bool, error) {
	version, err := f.inbox.entities.partition(r, key).read(ctx, new(entityHeader))
	return isReserved(version), err
}

const ErasedStamp = fixedStamp + int64(stageErased)

// SettlePatiently lets a scan settle all that it finds, however busy the machine is.
func (f *Full) SettlePatiently() { f.scanner.settler.timeout = time.Minute }

// KeepRetiredLanes undoes the part of CollectEarly that a slow scan would notice.
func (f *Full) KeepRetiredLanes() {
	f.changeCollector(func(c *collector) { c.waits.retired = defaultWaits.retired })
}

func (f *Full) Claimed(ctx context.Context, r store.Ring, k store.UniqueKey) (bool, error) {
	c, err := uniqueKeys{f.inbox.entities, r}.read(ctx, k, f.Store.db.serial)
	return c.nonce != 0, err
}

func (f *Full) Expires(ctx context.Context, r store.Ring, key string) bool {
	_, ttl, _ := f.inbox.entities.journal.stream(r, key).readHeader(ctx)
	return ttl > 0
}

// DeferFeeds subscribes as a node does.
func (f *Full) DeferFeeds(ctx context.Context, r store.Ring, published func(feed string)) {
	f.fullJournal.relay.publisher.Subscribe(r, optional.FeedSubscriber{
		Lifetime: ctx, Failed: func(string, int, error) {}, Published: published,
	})
}
