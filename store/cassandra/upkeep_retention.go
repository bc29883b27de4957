package cassandra

import (
	"context"
	"math"
	"sync"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	releasePage  = 256
	releaseSkips = 50_000 // hints of a lane that a call passes over, because projections lag
	// releaseBuckets is how many buckets a call passes before it shortens their hint. After a timeout, the
	// next call continues there.
	releaseBuckets = 16
)

// retention deletes pruned events from the feeds once all projections have read them.
type retention struct {
	hints       *hint.Table
	feeds       *feeds
	projections projections
	scanner     *scanner
	resume      *cql.Cache[hint.Lane, int64] // the ID at which the next call continues
}

// ReleaseEvents implements [driver.Projections]. Every pruned event stays in its feed until then, even if no
// projection needs it. It first relays the outboxes that crashes have left, because a program without
// durable messages never calls Pending.
func (s retention) ReleaseEvents(ctx context.Context, r driver.TypeID, limit int) (int, error) {
	err := s.scanner.finishOutboxes(ctx, r.Cluster)
	if err != nil {
		return 0, err
	}
	all, err := s.hints.Lanes.List(ctx, r.Cluster, hint.PrunedClass+r.Type)
	call := &release{retention: s, ring: r, left: limit}
	for _, l := range cql.Sample(all, len(all)) { // in random order, so that nodes share the work
		if err != nil || call.left <= 0 {
			break
		}
		err = call.lane(ctx, l)
	}
	return limit - call.left, err
}

// A release is one call of ReleaseEvents.
type release struct {
	retention
	ring    driver.TypeID
	skipped int

	mu      sync.Mutex
	left    int             // events that it may still delete
	lagging map[string]bool // shards in which an older hint has unread events
}

// lane continues where the last call has stopped, so that the hints of a lagging shard hide no others.
func (r *release) lane(ctx context.Context, l hint.Source) error {
	r.lagging, r.skipped = map[string]bool{}, 0
	stopped := false
	selected := hint.Where(`due = 0 AND id >= ?`, r.resume.Get(l.Lane))
	err := r.hints.ScanLanes(ctx, []hint.Source{l}, selected, min(r.left+1, releasePage), func(found []hint.Hint) (bool, error) {
		r.resume.Put(l.Lane, found[0].ID)
		err := r.page(ctx, found)
		stopped = r.left <= 0 || r.skipped >= releaseSkips
		return !stopped, err
	})
	if err == nil && !stopped {
		r.resume.Put(l.Lane, 0)
	}
	return err
}

// page reads the offsets after the hints, so that it sees each projection that is older than the pruning.
func (r *release) page(ctx context.Context, found []hint.Hint) error {
	var due []hint.Hint
	for _, h := range found {
		if r.lagging[h.Pruned.Shard] {
			r.skipped++
		} else {
			due = append(due, h)
		}
	}
	if len(due) == 0 {
		return nil
	}
	readers, err := r.readers(ctx)
	if err != nil {
		return err
	}
	return cql.ForAll(due, func(h hint.Hint) error {
		read := int64(math.MaxInt64)
		for _, offsets := range readers {
			read = min(read, offsets[h.Pruned.Shard].Position)
		}
		return r.erase(ctx, h, read)
	})
}

// readers returns the offsets of the projections for which events are retained.
func (r *release) readers(ctx context.Context) ([]map[string]driver.Offset, error) {
	all, err := r.projections.registered(ctx, r.ring.Cluster)
	if err != nil {
		return nil, err
	}
	var ids []driver.ProjectionID
	for _, p := range all {
		if p.Type == r.ring.Type && p.Mode != driver.ProjectionRetired {
			ids = append(ids, p.ProjectionID)
		}
	}
	return cql.MapAll(ids, func(id driver.ProjectionID) (map[string]driver.Offset, error) { return r.projections.saved(ctx, id) })
}

// erase deletes a hint's events up to a position, and the hint once none is left.
func (r *release) erase(ctx context.Context, h hint.Hint, read int64) error {
	if err := r.feeds.flush(ctx, r.feeds.partition(r.ring, h.Pruned.Shard), h.Pruned.Head); err != nil {
		return err
	}
	for bucket := feedBucket(h.Pruned.Seqs.First); bucket <= feedBucket(h.Pruned.Seqs.Last); bucket++ {
		if bucket-feedBucket(h.Pruned.Seqs.First) == releaseBuckets {
			h.Pruned.Seqs.First = bucket*feedBucketRows + 1
			err := r.hints.Rewrite(ctx, h)
			if err != nil {
				return err
			}
		}
		complete, err := r.eraseBucket(ctx, h, bucket, read)
		if err != nil || !complete {
			return err
		}
	}
	r.hints.Remove(ctx, h.Key)
	return nil
}

func (r *release) eraseBucket(ctx context.Context, h hint.Hint, bucket, read int64) (complete bool, err error) {
	db := r.feeds.db
	from := ` FROM ` + db.Prefix + `positions` + inPositionBucket + ` AND seq >= ? AND seq <= ?`
	upTo := func(seq int64) []any { return []any{h.Cluster, h.Type, h.EntityKey, bucket, h.Pruned.Seqs.First, seq} }
	it := db.Session.Query(`SELECT seq, position`+from, upTo(h.Pruned.Seqs.Last)...).IterContext(ctx)
	var copies []cql.PlainWrite
	var seq, position, last int64
	for complete = true; complete && it.Scan(&seq, &position); {
		complete = r.admit(h.Pruned.Shard, position <= read)
		if complete {
			last = seq
			copies = append(copies, cql.Plain(4, `DELETE FROM `+db.Prefix+`feed`+inFeedBucket+` AND position = ?`,
				h.Cluster, h.Type, h.Pruned.Shard, feedBucket(position), position))
		}
	}
	err = it.Close()
	if err != nil || len(copies) == 0 {
		return complete, cql.Unknown(err)
	}
	if err := cql.WritePlain(ctx, db.DB, copies...); err != nil {
		return false, err
	}
	return complete, cql.WritePlain(ctx, db.DB, cql.Plain(4, `DELETE`+from, upTo(last)...))
}

// admit reports whether to delete an event, and counts it.
func (r *release) admit(shard string, read bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !read {
		r.lagging[shard] = true
	}
	if !read || r.left <= 0 {
		return false
	}
	r.left--
	return true
}
