package cassandra

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/internal/storage/marker"
	"github.com/troupe-go/troupe/store"
)

// journal spreads a batch over its entities' partitions.
type journal struct {
	//lint:ignore U1000 batch.IsPerEntity finds its method
	perEntity
	db      *database
	headers headerCache
}

// perEntity keeps the embedded field out of the API.
type perEntity = batch.PerEntity

func newJournal(db *database) *journal { return &journal{db: db} }

func (j *journal) stream(r store.Ring, entity string) stream {
	return stream{partition{j.db, "entity", r, entity}, &j.headers}
}

// commitEach applies the writes of a batch side by side, and collects the refusals.
func commitEach(b store.Batch, apply func(*store.Write) error) error {
	if err := b.Check(); err != nil {
		return err
	}
	refused := store.Refusals{}
	for i, err := range each(len(b.Writes), func(i int) error { return apply(&b.Writes[i]) }) {
		if store.Refused(err) {
			refused[i] = err
		} else if err != nil {
			return err
		}
	}
	if len(refused) > 0 {
		return refused
	}
	return nil
}

// Load implements [store.Journal]. A query with an Epoch first fences out earlier owners.
func (j *journal) Load(ctx context.Context, r store.Ring, queries []store.Query) ([]store.History, error) {
	if err := store.CheckLoad(r, queries); err != nil {
		return nil, err
	}
	found := make([]store.History, len(queries))
	return found, cmp.Or(each(len(queries), func(i int) (err error) {
		found[i], err = j.stream(r, queries[i].Entity).load(ctx, queries[i])
		return err
	})...)
}

// Results implements [store.Journal].
func (j *journal) Results(ctx context.Context, r store.Ring, commands []store.CommandID) ([]store.Result, error) {
	return mapAll(commands, func(c store.CommandID) (store.Result, error) {
		if strings.HasPrefix(c.Key, marker.TracePrefix) {
			return j.stream(r, c.Entity).trace(ctx, c.Key)
		}
		var found row
		renewable := isOfKey(c.Key) // the latest result counts, and otherwise the earliest
		err := j.stream(r, c.Entity).eachRow(ctx, resultPart, c.Key, 0, !renewable, func(r row) bool {
			if !renewable || r.Seq >= found.Seq {
				found = r
			}
			return true
		})
		return store.Result{Key: found.key, Data: found.Data}, err
	})
}

// eachRow visits the rows of a key from a seq on, in the partition and then in the archive, to which rows move.
// With firstOnly, it reads one row of each table.
func (s stream) eachRow(ctx context.Context, part, key string, from int64, firstOnly bool, visit func(row) bool) error {
	ofKey := `key = ? AND seq >= ?`
	if firstOnly {
		ofKey += ` LIMIT 1`
	}
	err := scan(ctx, s.rows(`part = ? AND `+ofKey, part, key, from), visit)
	if err != nil {
		return err
	}
	return scan(ctx, s.archive().rows(part, resultBucket(key), ofKey, key, from), visit)
}

// ResultKeys implements [store.Journal].
func (j *journal) ResultKeys(ctx context.Context, r store.Ring, entity, after string, limit int) ([]string, error) {
	s, keys := j.stream(r, entity), map[string]bool{}
	collect := func(q *gocql.Query) error {
		return iterate(ctx, q, func(it *gocql.Iter) bool {
			var key string
			if len(keys) >= limit || !it.Scan(&key) {
				return false
			}
			keys[key] = true
			return true
		})
	}
	err := collect(j.db.session.Query(`SELECT key FROM `+j.db.records+inPartition+` AND part = 'result' AND key > ?`, s.args(after)...).Consistency(j.db.serial))
	var h entityHeader
	if err == nil {
		_, err = s.read(ctx, &h)
	}
	for bucket := int64(0); err == nil && h.HasArchive && bucket < resultBuckets; bucket++ {
		err = collect(j.db.session.Query(`SELECT key FROM `+j.db.archive[resultPart].inBucket()+` AND key > ?`, s.archive().args(resultPart, bucket, after)...))
	}
	return slices.Collect(maps.Keys(keys)), err
}

// ExpireResults deletes nothing: Cassandra expires results by their TTL.
func (*journal) ExpireResults(context.Context, int) (int, error) { return 0, nil }

// ShardEvents is not supported.
func (*journal) ShardEvents(context.Context, store.Shard, int64, int) ([]store.ShardEvent, error) {
	return nil, unsupported("order of events across entities")
}

// A headerCache saves the read before a write. A stale entry only makes a condition fail.
type headerCache = cache[partition, versioned[entityHeader]]
