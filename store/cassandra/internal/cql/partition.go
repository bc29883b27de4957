package cql

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/storage/lease"
	"github.com/troupe-go/troupe/store/driver"
)

// A Partition of troupe_records has a JSON header, rows, and a version on which every change to either
// is conditional. Kind, Ring and ID are its key.
type Partition struct {
	DB   *DB
	Kind string        // what it holds, such as "entity" or "lease"
	Ring driver.TypeID // the cluster and the type; either may be empty
	ID   string
}

// A Row belongs to one part of a partition, such as its events.
type Row struct {
	driver.Record
	Key     string
	TTL     int   // seconds; 0 for none
	Written int64 // Unix microseconds; set only in a row that was read
}

// A Statement is one CQL statement with the values of its placeholders.
type Statement struct {
	CQL  string
	Args []any
}

const (
	// InPartition selects one partition; see [Partition.Args].
	InPartition = ` WHERE kind = ? AND cluster = ? AND type = ? AND id = ?`
	// SelectRows, followed by a table, selects the columns that [Scan] reads.
	SelectRows = `SELECT key, seq, name, data, checksum, TTL(checksum), WRITETIME(checksum) FROM `
)

// Args returns the values for [InPartition], followed by more.
func (p Partition) Args(more ...any) []any {
	return append([]any{p.Kind, p.Ring.Cluster, p.Ring.Type, p.ID}, more...)
}

// Insert returns the statement that writes a row to a part.
func (p Partition) Insert(part string, r Row) Statement {
	return Statement{
		`INSERT INTO ` + p.DB.Records + ` (kind, cluster, type, id, part, key, seq, name, data, checksum) VALUES (?,?,?,?,?,?,?,?,?,?) USING TTL ?`,
		p.Args(part, r.Key, r.Seq, r.Name, NotNull(r.Data), int64(r.Checksum), r.TTL),
	}
}

// Remove returns the statement that deletes the rows that a condition selects.
func (p Partition) Remove(where string, args ...any) Statement {
	return Statement{`DELETE FROM ` + p.DB.Records + InPartition + ` AND ` + where, p.Args(args...)}
}

// Rows returns a serial read of the rows that a condition selects. Such a read first completes any
// transaction whose outcome is still open, so it never shows a part of one.
func (p Partition) Rows(where string, args ...any) *gocql.Query {
	return p.DB.Session.Query(SelectRows+p.DB.Records+InPartition+` AND `+where, p.Args(args...)...).Consistency(p.DB.Serial)
}

// Scan calls yield for each row until it returns false.
func Scan(ctx context.Context, q *gocql.Query, yield func(Row) bool) error {
	return Iterate(ctx, q, func(it *gocql.Iter) bool {
		var r Row
		return it.Scan(&r.Key, &r.Seq, &r.Name, &r.Data, &r.Checksum, &r.TTL, &r.Written) && yield(r)
	})
}

// First returns the first row of a query, if it has one.
func First(ctx context.Context, q *gocql.Query) (found Row, ok bool, err error) {
	err = Scan(ctx, q, func(r Row) bool { found, ok = r, true; return false })
	return found, ok, err
}

// Read decodes the header and returns its version, which is 0 if the partition does not exist.
func (p Partition) Read(ctx context.Context, header any) (version int64, err error) {
	return p.ReadAt(ctx, p.DB.Serial, header)
}

// ReadAt is Read at a consistency level. A level that is not serial is cheaper, but may miss a
// transaction whose outcome is still open.
func (p Partition) ReadAt(ctx context.Context, level gocql.Consistency, header any) (version int64, err error) {
	if err := p.DB.Stopped(); err != nil {
		return 0, err
	}
	var text []byte
	err = p.DB.Session.Query(`SELECT DISTINCT version, header FROM `+p.DB.Records+InPartition, p.Args()...).
		Consistency(level).ScanContext(ctx, &version, &text)
	if errors.Is(err, gocql.ErrNotFound) || err == nil && len(text) == 0 { // the header may expire before the rows
		return 0, nil
	} else if err == nil {
		err = json.Unmarshal(text, header)
	}
	return version, Unknown(err)
}

// Swap stores the header and applies the changes in one transaction, if the partition is still at the
// version. After an error, the transaction may have been applied.
func (p Partition) Swap(ctx context.Context, version int64, header any, changes []Statement) (applied bool, err error) {
	if err := p.DB.Stopped(); err != nil {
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
	b := p.DB.Session.Batch(gocql.UnloggedBatch)
	table := p.DB.Records
	if p.Kind == "lease" && strings.HasPrefix(p.ID, lease.JoinPrefix) {
		table += fmt.Sprint(" USING TTL ", int(lease.KeepJoins.Seconds()))
	}
	b.Query(`UPDATE `+table+` SET version = ?, header = ?`+InPartition+` IF version = ?`, append([]any{version + 1, text}, p.Args(expected)...)...)
	if len(changes) > 0 {
		anchor := p.Insert(AnchorPart, Row{})
		b.Query(anchor.CQL, anchor.Args...)
	}
	for _, s := range changes {
		b.Query(s.CQL, s.Args...)
	}
	applied, it, err := b.MapExecCASContext(ctx, map[string]any{})
	if err == nil {
		err = it.Close()
	}
	return applied && err == nil, Unknown(err)
}

// ErrUnchanged ends an update successfully without a write.
var ErrUnchanged = errors.New("unchanged")

// A Versioned is a header as it was read or written.
type Versioned[H any] struct {
	Version int64
	Header  H
}

// Update reads the header, lets change edit it, and writes it. It starts over after a concurrent
// write.
func Update[H any](ctx context.Context, p Partition, change func(*H) ([]Statement, error)) (Versioned[H], error) {
	for backoff := 2 * time.Millisecond; ; backoff = timing.Double(backoff, 100*time.Millisecond) {
		var v Versioned[H]
		var err error
		if v.Version, err = p.Read(ctx, &v.Header); err != nil {
			return v, err
		}
		changes, err := change(&v.Header)
		if errors.Is(err, ErrUnchanged) {
			return v, nil
		} else if err != nil {
			return v, err
		}
		if applied, err := p.Swap(ctx, v.Version, v.Header, changes); applied || err != nil {
			v.Version++
			return v, err
		}
		wake.Sleep(ctx, rand.N(backoff))
	}
}

// UpdateAt is update for a header without rows that depends on the server's clock.
func UpdateAt[H any](ctx context.Context, p Partition, change func(h *H, now time.Time) error) error {
	_, err := Update(ctx, p, func(h *H) ([]Statement, error) {
		now, err := p.DB.Now(ctx)
		if err != nil {
			return nil, err
		}
		return nil, change(h, now)
	})
	return err
}

// AnchorPart has one empty row, which sorts first. To read a static column Cassandra looks for the first
// live row, and would otherwise pass every deleted message. With Paxos v2, a transaction also fails while a
// replica has missed the deletion of that row.
const AnchorPart = "anchor"
