//go:build acceptance

package cassandra_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

type queryObserver func(gocql.ObservedQuery)

func (o queryObserver) ObserveQuery(_ context.Context, q gocql.ObservedQuery) { o(q) }

// longPrunedRange can only succeed if every call of ReleaseEvents advances. The range is what KeepEvents
// has pruned in the basic mode.
func (k keyspace) longPrunedRange(t *testing.T) {
	const pruned, readsPerCall = 20_000, 50
	f := newFixture(t, k.open(t))
	f.commit(write(f.owner, "a", 0, 1))
	w := write(f.owner, "a", pruned, 1)
	w.After, w.Prune, w.Snapshot = 1, pruned, &driver.Snapshot{Record: driver.Record{Seq: pruned, Name: "s"}}
	must(0, f.db.CommitBasic(t.Context(), w))
	f.commit(write(f.owner, "a", pruned+1, 1))
	for range 5 {
		ctx, timeOut := context.WithCancel(t.Context())
		var reads atomic.Int32
		db := k.openWith(t, func(c *gocql.ClusterConfig) {
			c.QueryObserver = queryObserver(func(q gocql.ObservedQuery) {
				if strings.Contains(q.Statement, "troupe_positions") {
					reads.Add(1)
				}
				if reads.Load() == readsPerCall {
					timeOut()
				}
			})
		})
		_, err := db.ReleaseEvents(ctx, f.ring, 100)
		timeOut()
		if err == nil {
			break
		}
	}
	f.equal("events and hints", []int{len(f.feed()), f.hints("pruned t", "")}, "[2 0]")
}

// stuckProjection has more unread prunings of one shard in a lane than a call passes over.
func (k keyspace) stuckProjection(t *testing.T) {
	f, ctx := newFixture(t, k.open(t)), t.Context()
	reader := driver.ProjectionID{Cluster: f.ring.Cluster, Name: "p"}
	must(0, f.db.RegisterProjection(ctx, driver.Projection{ProjectionID: reader, Type: "t", Workers: 1}))
	stuck := driver.Ownership{Shard: f.ring.Shard("stuck"), Epoch: f.owner.Epoch}
	must(0, f.db.Claim(ctx, stuck))
	for id, owner := range map[string]driver.Ownership{"unread": stuck, "erased": f.owner} {
		f.commit(write(owner, id, 0, 1))
		deletion := f.state(id, 1)
		deletion.Ownership, deletion.Prune = owner, 2
		f.commit(deletion)
	}
	var lane int
	var value string
	from := `FROM $keyspace.troupe_index WHERE cluster = ? AND class = 'pruned t' AND lane IN ? AND entity = ? ALLOW FILTERING`
	must(0, f.db.Session().Query(`SELECT lane `+from, f.ring.Cluster, f.lanes("pruned t"), "erased").Scan(&lane))
	must(0, f.db.Session().Query(`SELECT value `+from, f.ring.Cluster, f.lanes("pruned t"), "unread").Scan(&value))
	for page := range size(11, 60) {
		b := f.db.Session().Batch(gocql.UnloggedBatch)
		for i := range 1000 {
			b.Query(f.db.Session().Expand(`INSERT INTO $keyspace.troupe_index (cluster, class, lane, due, id, entity, nonce, value) VALUES (?,'pruned t',?,0,?,'unread',0,?)`),
				f.ring.Cluster, lane, 1+1000*page+i, value)
		}
		must(0, b.Exec())
	}
	must(0, f.db.SaveOffsets(ctx, driver.Checkpoint{ProjectionID: reader, Generation: 1, Worker: f.owner, Offsets: []driver.Offset{{Shard: "1", Position: 1}}}))
	released := 0
	for range size(1, 2) {
		released += must(f.db.ReleaseEvents(ctx, f.ring, 1000))
	}
	unread := must(f.db.ReadEvents(ctx, f.ring, []driver.Offset{{Shard: "stuck"}}, 10))[0]
	f.equal("released, retained and unread", []int{released, len(f.feed()), len(unread)}, "[1 0 1]")
}

// returningOwner gives a shard back to a node after the last event that it wrote there was erased.
func (k keyspace) returningOwner(t *testing.T) {
	f, other := newFixture(t, k.open(t)), k.open(t)
	f.commit(write(f.owner, "erased", 0, 1))
	deletion := f.state("erased", 1)
	deletion.Prune = 2
	must(0, other.Commit(t.Context(), batch("other", 1, deletion)))
	f.equal("released", must(other.ReleaseEvents(t.Context(), f.ring, 10)), 1)

	// After gc_grace_seconds, compaction drops the tombstone.
	must(0, f.db.Session().Query("TRUNCATE $keyspace.troupe_feed").Exec())
	f.db.ExpireFeedHeaders()
	f.commit(write(f.owner, "new", 0, 1))
	f.equal("first event", f.feed()[0].Entity, "new")
}

// crashWithoutAScan is a program that opens no inbox, and so never calls Pending.
func (k keyspace) crashWithoutAScan(t *testing.T) {
	f := newFixture(t, k.open(t))
	f.load("a", 0)
	dying := k.openFaulty(t, func(request []byte) servertest.Fault {
		if isTransaction(request, "a") {
			return servertest.LoseAnswer
		}
		return servertest.Deliver
	})
	err := dying.Commit(t.Context(), batch("w", 1, write(f.owner, "a", 0, 1)))
	f.equal("unknown outcome, and published events", []any{errors.Is(err, store.ErrUnknown), len(f.feed())}, "[true 0]")
	eventually(t, "published events", 1, func() any {
		must(f.db.ReleaseEvents(t.Context(), f.ring, 10))
		return len(f.feed())
	})
}
