package main

import (
	"context"

	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/driver"
)

// writeIndexed gives the entities of [writeUnindexed] unique keys in term 2. After their changes in term 3, it
// rewrites their entries, and the index must be exact.
func writeIndexed(ctx context.Context, db *cassandra.Store, term uint64) {
	ring := driver.TypeID{Cluster: "indexes", Type: "user"}
	owner := driver.Ownership{Shard: ring.Shard("1"), Epoch: driver.Epoch{Term: term}}
	check(db.Claim(ctx, owner))
	rewrite := func(id string, keys ...string) {
		found := must(db.Load(ctx, ring, []driver.Query{{Entity: id, Limit: 1, Epoch: owner.Epoch}}))
		w := driver.Write{Ownership: owner, Entity: id, After: found[0].Head, Entries: []driver.IndexEntries{{Index: "i", Keys: keys, Unique: true}}}
		check(db.Commit(ctx, driver.Batch{Writer: "new " + id, Number: int64(term), Writes: []driver.Write{w}}))
	}
	wantRows := func(want string) {
		equal("index rows", must(db.IndexRows(ctx, ring, driver.IndexRange{Index: "i", To: "z", Limit: 10})), want)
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
