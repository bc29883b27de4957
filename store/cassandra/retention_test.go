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
)

type queryObserver func(gocql.ObservedQuery)

func (o queryObserver) ObserveQuery(_ context.Context, q gocql.ObservedQuery) { o(q) }

// longPrunedRange can only succeed if every call of ReleaseEvents advances. The range is what KeepEvents
// has pruned during a rollback.
func (k keyspace) longPrunedRange(t *testing.T) {
	const pruned, readsPerCall = 20_000, 50
	f := newFixture(t, k.openFull(t))
	f.commit(write(f.owner, "a", 0, 1))
	w := write(f.owner, "a", pruned, 1)
	w.After, w.Prune, w.Snapshot = 1, pruned, &store.Snapshot{Record: store.Record{Seq: pruned, Name: "s"}}
	must(0, k.open(t).Commit(t.Context(), batch("basic", 1, w)))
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
	f.equal("events and hints", []int{len(f.feed()), f.count("index", `class = 'pruned t' AND lane IN (0,1,2,3)`)}, "[2 0]")
}

// returningOwner gives a shard back to a node after the last event that it wrote there was erased.
func (k keyspace) returningOwner(t *testing.T) {
	f, other := newFixture(t, k.openFull(t)), k.openFull(t)
	f.commit(write(f.owner, "erased", 0, 1))
	deletion := f.state("erased", 1)
	deletion.Prune = 2
	must(0, other.Commit(t.Context(), batch("other", 1, deletion)))
	f.equal("released", must(other.ReleaseEvents(t.Context(), f.ring, 10)), 1)

	// After gc_grace_seconds, compaction drops the tombstone.
	must(0, f.db.Session().Query("TRUNCATE test.troupe_feed").Exec())
	f.db.ExpireFeedHeaders()
	f.commit(write(f.owner, "new", 0, 1))
	f.equal("first event", f.feed()[0].Entity, "new")
}

// crashWithoutAScan is a program that opens no inbox, and so never calls Pending.
func (k keyspace) crashWithoutAScan(t *testing.T) {
	f := newFixture(t, k.openFull(t))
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
