package cassandra

import (
	"cmp"
	"context"
	"hash/crc32"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// These numbers are part of the stored format.
const (
	bucketEvents  = 256
	resultBuckets = 16
)

// afterAllClocks is a timestamp that wins against every write with a current time.
const afterAllClocks = 1 << 62

// An archived event has the timestamp of its commit minus archiveShift, which is about 32 years. It thereby keeps its
// time, and yet loses against every deletion, whatever the clocks. Releases up to 0.10.0 archive with the timestamp 1.
const archiveShift = 1e15

// An archiveTable is troupe_archive or troupe_results.
type archiveTable struct {
	name   string
	bucket gate // the name of that column
}

// inBucket returns the table's name, and the condition that selects a partition.
func (t archiveTable) inBucket() string {
	return t.name + ` WHERE cluster = ? AND type = ? AND id = ? AND part = ? AND ` + string(t.bucket) + ` = ?`
}

func eventBucket(seq int64) int64 { return (seq - 1) / bucketEvents }

func resultBucket(key string) int64 { return int64(crc32.ChecksumIEEE([]byte(key)) % resultBuckets) }

// An archive holds an entity's older events and results in buckets. Its rows are immutable, so
// writing them needs no fence.
type archive struct{ of partition }

func (a archive) args(part string, bucket int64, more ...any) []any {
	return append([]any{a.of.Ring.Cluster, a.of.Ring.Type, a.of.ID, part, bucket}, more...)
}

func (a archive) rows(part string, bucket int64, where string, args ...any) *gocql.Query {
	return a.of.db.Session.Query(cql.SelectRows+a.of.db.archive[part].inBucket()+` AND `+where, a.args(part, bucket, args...)...)
}

// eventTime returns when an event was committed, given its timestamp in the archive, or 0 if that is unknown.
func eventTime(archived int64) int64 {
	if archived <= 1 {
		return 0
	}
	return archived + archiveShift
}

// copyRows copies the partition's events, results and traces here. It updates h and returns the changes
// that complete the move.
func (a archive) copyRows(ctx context.Context, h *entityHeader) (changes []cql.Statement, err error) {
	for _, part := range []string{eventPart, resultPart, tracePart} {
		if err := a.copyPart(ctx, part, h.Last); err != nil {
			return nil, err
		}
		changes = append(changes, a.of.Remove(`part = ?`, part))
	}
	h.Archived, h.Rows, h.Bytes, h.HasArchive = h.Last, 0, 0, true
	return changes, nil
}

// insert gives an event a low timestamp, so that a late copy cannot undo a deletion. A result gets the current
// time, because compaction drops an expired row only if the partition's rows in all other files are newer.
// A trace gets the expiry of its result, so that one deletion removes all up to a time.
func (a archive) insert(part string, bucket int64, r cql.Row) cql.Statement {
	stamp := max(r.Written-archiveShift, 1)
	switch part {
	case resultPart:
		stamp = time.Now().UnixMicro()
	case tracePart:
		stamp = r.Seq
	}
	table := a.of.db.archive[part]
	return cql.Statement{
		CQL: `INSERT INTO ` + table.name + ` (cluster, type, id, part, ` + string(table.bucket) + `, key, seq, name, data, checksum)
		VALUES (?,?,?,?,?,?,?,?,?,?) USING TTL ? AND TIMESTAMP ?`,
		Args: a.args(part, bucket, r.Key, r.Seq, r.Name, cql.NotNull(r.Data), int64(r.Checksum), r.TTL, stamp),
	}
}

// deleteID deletes the exact ID that the commits up to a number have stored. Later commits have higher numbers, so
// its timestamp can exceed that of any copy.
func (a archive) deleteID(ctx context.Context, commits int64) error {
	db := a.of.db
	return cql.Unknown(db.Session.Query(`DELETE FROM `+db.archive[resultPart].inBucket()+` AND key = ? AND seq <= ?`,
		a.args(resultPart, resultBucket(driver.IDResult), driver.IDResult, commits)...).WithTimestamp(afterAllClocks).ExecContext(ctx))
}

func (a archive) copyPart(ctx context.Context, part string, lastEvent int64) error {
	db := a.of.db
	var batches []*gocql.Batch
	open, size := map[int64]*gocql.Batch{}, 0
	err := cql.Scan(ctx, a.of.Rows(`part = ?`, part), func(r cql.Row) bool {
		bucket := eventBucket(r.Seq)
		if part != eventPart {
			bucket = resultBucket(r.Key)
		} else if r.Seq > lastEvent {
			return false
		}
		if size += len(r.Data); size > archiveBytes {
			open, size = map[int64]*gocql.Batch{}, len(r.Data)
		}
		if open[bucket] == nil {
			open[bucket] = db.Session.Batch(gocql.UnloggedBatch)
			batches = append(batches, open[bucket])
		}
		insert := a.insert(part, bucket, r)
		open[bucket].Query(insert.CQL, insert.Args...)
		return true
	})
	if err != nil {
		return err
	}
	return cql.Unknown(cmp.Or(cql.Each(len(batches), func(i int) error { return batches[i].ExecContext(ctx) })...))
}

// deleteEvents deletes a range of events. It does nothing if last is 0.
func (a archive) deleteEvents(ctx context.Context, first, last int64) error {
	if last == 0 {
		return nil
	}
	db, from := a.of.db, eventBucket(first)
	return cql.Unknown(cmp.Or(cql.Each(int(eventBucket(last)-from+1), func(i int) error {
		return db.Session.Query(`DELETE FROM `+db.archive[eventPart].inBucket()+` AND key = '' AND seq <= ?`, a.args(eventPart, from+int64(i), last)...).ExecContext(ctx)
	})...))
}
