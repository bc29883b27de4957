package main

import (
	"context"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra"
)

// writeIndexed gives the entities of [writeUnindexed] unique keys in term 2. After their changes in term 3, it
// rewrites their entries, and the index must be exact.
func writeIndexed(ctx context.Context, db *cassandra.Store, term uint64) {
	ring := store.Ring{Cluster: "indexes", Type: "user"}
	owner := store.Tenure{Shard: ring.Shard("1"), Epoch: store.Epoch{Term: term}}
	check(db.Claim(ctx, owner))
	rewrite := func(id string, keys ...string) {
		found := must(db.Load(ctx, ring, []store.Query{{Entity: id, Limit: 1, Epoch: owner.Epoch}}))
		w := store.Write{Tenure: owner, Entity: id, After: found[0].Head, Entries: []store.IndexEntries{{Index: "i", Keys: keys, Unique: true}}}
		check(db.Commit(ctx, store.Batch{Writer: "new " + id, Number: int64(term), Writes: []store.Write{w}}))
	}
	wantRows := func(want string) {
		equal("index rows", must(db.IndexRows(ctx, ring, store.IndexRange{Index: "i", To: "z", Limit: 10})), want)
	}
	if term == 2 {
		for _, id := range []string{"changed", "deleted", "purged", "recreated"} {
			rewrite(id, id[:1])
		}
		wantRows("[{c changed []} {d deleted []} {p purged []} {r recreated []}]")
		return
	}
	rewrite("deleted")
	rewrite("changed", "d", "p")
	rewrite("recreated", "r")
	wantRows("[{d changed []} {p changed []} {r recreated []}]")
}
