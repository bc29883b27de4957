//go:build acceptance

package cassandra

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/storage/optional"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

// A Session runs a test's own statements, in which $keyspace stands for the store's keyspace.
type Session struct {
	*gocql.Session
	keyspace string
}

func (s *Store) Session() Session { return Session{s.db.Session, s.db.Keyspace} }

func (s Session) Expand(statement string) string {
	return strings.ReplaceAll(statement, "$keyspace", s.keyspace)
}

func (s Session) Query(statement string, values ...any) *gocql.Query {
	return s.Session.Query(s.Expand(statement), values...)
}

// ShiftClock adds a number of nanoseconds to the server's time.
func (s *Store) ShiftClock(by *atomic.Int64) {
	now := s.db.Now
	s.db.Now = func(ctx context.Context) (time.Time, error) {
		t, err := now(ctx)
		return t.Add(time.Duration(by.Load())), err
	}
}

// StopClock replaces the server's time, so that no lease expires because the machine is busy.
func (s *Store) StopClock(at time.Time) {
	s.db.Now = func(context.Context) (time.Time, error) { return at, nil }
}

// TrimOften deletes old traces at every move to the archive.
func (s *Store) TrimOften() { s.db.trimEvery = 0 }

// FenceEarly lets a scan refuse a paused writer without waiting for its request's timeout.
func (s *Store) FenceEarly() { s.scanner.settler.fenceAfter = 0 }

func (s *Store) SetLaneCapacity(hints int) {
	s.changeCollector(func(c *collector) { c.lanes.Capacity = hints })
}

// CollectEarly shortens the wait that only a slow scan needs.
func (s *Store) CollectEarly() {
	s.changeCollector(func(c *collector) { c.waits.retired = time.Second })
}

// AuditOften confirms all hints of an index every second.
func (s *Store) AuditOften() {
	s.changeCollector(func(c *collector) { c.waits.audit, c.waits.retired = time.Second, 0 })
}

func (s *Store) changeCollector(change func(*collector)) {
	s.stopCollector()
	change(s.collector)
	s.stopCollector = cql.Background(s.collector.run)
}

// ExpireFeedHeaders treats every cached header of a feed as old.
func (s *Store) ExpireFeedHeaders() { s.retention.feeds.headerLife = 0 }

func (s *Store) Reserved(ctx context.Context, r driver.TypeID, key string) (bool, error) {
	version, err := s.inbox.entities.partition(r, key).Read(ctx, new(entityHeader))
	return isReserved(version), err
}

const ErasedStamp = hint.FixedStamp + int64(hint.StageErased)

// SettlePatiently lets a scan settle all that it finds, however busy the machine is.
func (s *Store) SettlePatiently() { s.scanner.settler.timeout = time.Minute }

// KeepRetiredLanes undoes the part of CollectEarly that a slow scan would notice.
func (s *Store) KeepRetiredLanes() {
	s.changeCollector(func(c *collector) { c.waits.retired = defaultWaits.retired })
}

func (s *Store) Claimed(ctx context.Context, r driver.TypeID, k driver.UniqueKey) (bool, error) {
	c, err := uniqueKeys{s.inbox.entities, r}.read(ctx, k, s.db.Serial)
	return c.nonce != 0, err
}

func (s *Store) Expires(ctx context.Context, r driver.TypeID, key string) bool {
	_, ttl, _ := s.inbox.entities.stream(s.inbox.entities.partition(r, key)).readHeader(ctx)
	return ttl > 0
}

// DeferFeeds subscribes as a node does.
func (s *Store) DeferFeeds(ctx context.Context, r driver.TypeID, published func(feed string)) {
	s.journal.relay.publisher.Subscribe(r, optional.FeedSubscriber{
		Lifetime: ctx, Failed: func(string, int, error) {}, Published: published,
	})
}

// CommitBasic stores a write as the basic mode of releases up to 0.12.0 did: without listing its entity, publishing its
// events or cancelling its reminders. It never moves rows to the archive.
func (s *Store) CommitBasic(ctx context.Context, w driver.Write) error {
	p := s.inbox.entities.partition(w.TypeID(), w.Entity)
	_, err := cql.Update(ctx, p.Partition, func(h *entityHeader) ([]cql.Statement, error) {
		if err := w.Admit(w.Ownership.Epoch, h.head()); err != nil {
			return nil, err
		}
		return h.apply(p, &w, "basic", strconv.FormatInt(h.Commits, 10)), nil
	})
	return err
}

// DropExtension leaves only the tables of the basic mode.
func (s *Store) DropExtension() (err error) {
	for table := range strings.FieldsSeq("heads positions feed receipts lanes index ready") {
		err = errors.Join(err, s.db.Session.Query(`DROP TABLE `+s.db.Prefix+table).Exec())
	}
	return err
}
