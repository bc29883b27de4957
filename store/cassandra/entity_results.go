package cassandra

import (
	"context"
	"maps"
	"slices"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// results reads the stored results, without waiting for the messages of their commits.
func (s *entities) results(ctx context.Context, r driver.TypeID, commands []driver.ResultQuery) ([]driver.Result, error) {
	return cql.MapAll(commands, func(c driver.ResultQuery) (driver.Result, error) {
		if c.TraceAt != 0 {
			return s.stream(s.partition(r, c.Entity)).trace(ctx, c.Key, c.TraceAt)
		}
		var found cql.Row
		renewable := isOfKey(c.Key) // the latest result counts, and otherwise the earliest
		err := s.stream(s.partition(r, c.Entity)).eachRow(ctx, resultPart, c.Key, 0, !renewable, func(r cql.Row) bool {
			if !renewable || r.Seq >= found.Seq {
				found = r
			}
			return true
		})
		return driver.Result{Key: found.Key, Data: found.Data}, err
	})
}

// eachRow visits the rows of a key from a seq on, in the partition and then in the archive, to which rows move.
// With firstOnly, it reads one row of each table.
func (s stream) eachRow(ctx context.Context, part, key string, from int64, firstOnly bool, visit func(cql.Row) bool) error {
	ofKey := `key = ? AND seq >= ?`
	if firstOnly {
		ofKey += ` LIMIT 1`
	}
	err := cql.Scan(ctx, s.Rows(`part = ? AND `+ofKey, part, key, from), visit)
	if err != nil {
		return err
	}
	return cql.Scan(ctx, s.archive().rows(part, resultBucket(key), ofKey, key, from), visit)
}

// resultKeys returns up to limit keys of results that are greater than after.
func (s stream) resultKeys(ctx context.Context, after string, limit int) ([]string, error) {
	keys := map[string]bool{}
	collect := func(q *gocql.Query) error {
		return cql.Iterate(ctx, q, func(it *gocql.Iter) bool {
			var key string
			if len(keys) >= limit || !it.Scan(&key) {
				return false
			}
			keys[key] = true
			return true
		})
	}
	err := collect(s.db.Session.Query(`SELECT key FROM `+s.db.Records+cql.InPartition+` AND part = 'result' AND key > ?`, s.Args(after)...).Consistency(s.db.Serial))
	var h entityHeader
	if err == nil {
		_, err = s.Read(ctx, &h)
	}
	for bucket := int64(0); err == nil && h.HasArchive && bucket < resultBuckets; bucket++ {
		err = collect(s.db.Session.Query(`SELECT key FROM `+s.db.archive[resultPart].inBucket()+` AND key > ?`, s.archive().args(resultPart, bucket, after)...))
	}
	return slices.Collect(maps.Keys(keys)), err
}
