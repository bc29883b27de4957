package cassandra

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/storage/lease"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

type database struct {
	session  *gocql.Session
	keyspace string
	created  string                // see startup.Database.Created
	refusal  atomic.Pointer[error] // set once this store must no longer decide anything
	serial   gocql.Consistency
	quorum   gocql.Consistency
	prefix   string                                   // of all table names
	records  string                                   // a table name
	archive  map[string]archiveTable                  // by part
	now      func(context.Context) (time.Time, error) // the server's clock

	close         func()                                              // stops the background work, and closes the session
	feedCounts    map[string]int                                      // by type, from the URL
	trimEvery     time.Duration                                       // see trimTraces
	awaitPrepared func(context.Context, partition, preparation) error // see resolver.await
}

func newDatabase(s *gocql.Session, keyspace string, quorum, serial gocql.Consistency) *database {
	prefix := `"` + keyspace + `".troupe_`
	events, results := archiveTable{prefix + "archive", openToAll}, archiveTable{prefix + "results", openToAll}
	return &database{
		session: s, keyspace: keyspace, quorum: quorum, serial: serial, prefix: prefix, records: prefix + "records",
		archive: map[string]archiveTable{eventPart: events, resultPart: results, tracePart: events}, trimEvery: 24 * time.Hour,
		now: func(ctx context.Context) (t time.Time, err error) {
			err = s.Query(`SELECT toTimestamp(now()) FROM system.local WHERE key = 'local'`).ScanContext(ctx, &t)
			return t, unknown(err)
		},
	}
}

// stopped returns the reason why transactions and reads of headers fail, or nil.
func (db *database) stopped() error {
	if reason := db.refusal.Load(); reason != nil {
		return unknown(errors.New((*reason).Error())) // not a refusal, which would drop the request
	}
	return nil
}

func unknown(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: cassandra: %w", store.ErrUnknown, err)
}

// A partition of the records table has a JSON header, rows, and a version on which every change to
// either is conditional.
type partition struct {
	db   *database
	kind string
	ring driver.TypeID
	id   string
}

// A row belongs to one part of a partition, such as its events.
type row struct {
	driver.Record
	key     string
	ttl     int   // seconds; 0 for none
	written int64 // Unix microseconds; set only in a row that was read
}

type statement struct {
	cql  string
	args []any
}

const (
	inPartition = ` WHERE kind = ? AND cluster = ? AND type = ? AND id = ?`
	selectRows  = `SELECT key, seq, name, data, checksum, TTL(checksum), WRITETIME(checksum) FROM `
)

func (p partition) args(more ...any) []any {
	return append([]any{p.kind, p.ring.Cluster, p.ring.Type, p.id}, more...)
}

func (p partition) insert(part string, r row) statement {
	return statement{
		`INSERT INTO ` + p.db.records + ` (kind, cluster, type, id, part, key, seq, name, data, checksum) VALUES (?,?,?,?,?,?,?,?,?,?) USING TTL ?`,
		p.args(part, r.key, r.Seq, r.Name, notNull(r.Data), int64(r.Checksum), r.ttl),
	}
}

// notNull avoids the tombstone that a null value is stored as.
func notNull(b []byte) []byte {
	if b == nil {
		return []byte{}
	}
	return b
}

func (p partition) remove(where string, args ...any) statement {
	return statement{`DELETE FROM ` + p.db.records + inPartition + ` AND ` + where, p.args(args...)}
}

// rows is a serial read: it completes any transaction whose outcome is still open.
func (p partition) rows(where string, args ...any) *gocql.Query {
	return p.db.session.Query(selectRows+p.db.records+inPartition+` AND `+where, p.args(args...)...).Consistency(p.db.serial)
}

// scan calls yield for each row until it returns false.
func scan(ctx context.Context, q *gocql.Query, yield func(row) bool) error {
	return iterate(ctx, q, func(it *gocql.Iter) bool {
		var r row
		return it.Scan(&r.key, &r.Seq, &r.Name, &r.Data, &r.Checksum, &r.ttl, &r.written) && yield(r)
	})
}

func first(ctx context.Context, q *gocql.Query) (found row, ok bool, err error) {
	err = scan(ctx, q, func(r row) bool { found, ok = r, true; return false })
	return found, ok, err
}

// pageSize bounds the bytes of one response, given the size of the largest value.
func pageSize(largest int) int { return min(driver.MaxPage, 4*driver.PageBytes/max(1, largest)) }

// read decodes the header and returns its version, which is 0 if the partition does not exist.
func (p partition) read(ctx context.Context, header any) (version int64, err error) {
	return p.readAt(ctx, p.db.serial, header)
}

func (p partition) readAt(ctx context.Context, level gocql.Consistency, header any) (version int64, err error) {
	if err := p.db.stopped(); err != nil {
		return 0, err
	}
	var text []byte
	err = p.db.session.Query(`SELECT DISTINCT version, header FROM `+p.db.records+inPartition, p.args()...).
		Consistency(level).ScanContext(ctx, &version, &text)
	if errors.Is(err, gocql.ErrNotFound) || err == nil && len(text) == 0 { // the header may expire before the rows
		return 0, nil
	} else if err == nil {
		err = json.Unmarshal(text, header)
	}
	return version, unknown(err)
}

// swap stores the header and applies the changes if the partition is still at the version.
func (p partition) swap(ctx context.Context, version int64, header any, changes []statement) (applied bool, err error) {
	if err := p.db.stopped(); err != nil {
		return false, err
	}
	text, err := json.Marshal(header)
	if err != nil {
		return false, err
	}
	var expected *int64
	if version > 0 {
		expected = &version
	}
	b := p.db.session.Batch(gocql.UnloggedBatch)
	table := p.db.records
	if p.kind == "lease" && strings.HasPrefix(p.id, lease.JoinPrefix) {
		table += fmt.Sprint(" USING TTL ", int(lease.KeepJoins.Seconds()))
	}
	b.Query(`UPDATE `+table+` SET version = ?, header = ?`+inPartition+` IF version = ?`, append([]any{version + 1, text}, p.args(expected)...)...)
	if len(changes) > 0 {
		anchor := p.insert(anchorPart, row{})
		b.Query(anchor.cql, anchor.args...)
	}
	for _, s := range changes {
		b.Query(s.cql, s.args...)
	}
	applied, it, err := b.MapExecCASContext(ctx, map[string]any{})
	if err == nil {
		err = it.Close()
	}
	return applied && err == nil, unknown(err)
}

// errUnchanged ends an update successfully without a write.
var errUnchanged = errors.New("unchanged")

// A versioned is a header as it was read or written.
type versioned[H any] struct {
	version int64
	header  H
}

// update reads the header, lets change edit it, and writes it. It starts over after a concurrent
// write.
func update[H any](ctx context.Context, p partition, change func(*H) ([]statement, error)) (versioned[H], error) {
	for backoff := 2 * time.Millisecond; ; backoff = timing.Double(backoff, 100*time.Millisecond) {
		var v versioned[H]
		var err error
		if v.version, err = p.read(ctx, &v.header); err != nil {
			return v, err
		}
		changes, err := change(&v.header)
		if errors.Is(err, errUnchanged) {
			return v, nil
		} else if err != nil {
			return v, err
		}
		if applied, err := p.swap(ctx, v.version, v.header, changes); applied || err != nil {
			v.version++
			return v, err
		}
		wake.Sleep(ctx, rand.N(backoff))
	}
}

// updateAt is update for a header without rows that depends on the server's clock.
func updateAt[H any](ctx context.Context, p partition, change func(h *H, now time.Time) error) error {
	_, err := update(ctx, p, func(h *H) ([]statement, error) {
		now, err := p.db.now(ctx)
		if err != nil {
			return nil, err
		}
		return nil, change(h, now)
	})
	return err
}

// each calls f for 0 to n-1, a bounded number at a time, and returns the errors by index.
func each(n int, f func(i int) error) []error {
	const workers = 64
	errs := make([]error, n)
	var next atomic.Int64
	var all sync.WaitGroup
	for range min(n, workers) {
		all.Go(func() {
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				errs[i] = f(i)
			}
		})
	}
	all.Wait()
	return errs
}
