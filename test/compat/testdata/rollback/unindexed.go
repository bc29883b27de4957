package main

import (
	"context"
	"time"

	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/driver"
)

// writeUnindexed creates four entities in term 1. In a later term it does to each what its name says.
func writeUnindexed(ctx context.Context, db *cassandra.Store, term uint64) {
	ring := driver.TypeID{Cluster: "indexes", Type: "user"}
	owner := driver.Ownership{Shard: ring.Shard("1"), Epoch: driver.Epoch{Term: term}}
	check(db.Claim(ctx, owner))
	head := func(id string) int64 {
		h := must(db.Load(ctx, ring, []driver.Query{{Entity: id, Limit: 1, Snapshot: true, Epoch: owner.Epoch}}))[0]
		return h.Head
	}
	commit := func(id string, deletes bool) {
		w := driver.Write{Ownership: owner, Entity: id, After: head(id)}
		r := driver.Record{Seq: w.After + 1, Name: "e"}
		if deletes {
			w.Snapshot, w.Prune = &driver.Snapshot{Record: r, Origin: r.Seq}, r.Seq
		} else {
			w.Events = []driver.Record{r}
		}
		check(db.Commit(ctx, driver.Batch{Writer: id, Number: r.Seq, Writes: []driver.Write{w}}))
	}
	for _, id := range []string{"changed", "deleted", "purged", "recreated"} {
		commit(id, false)
	}
	if term == 1 {
		return
	}
	commit("purged", true)
	commit("recreated", true)
	_, purged, err := db.Purge(ctx, ring, "", 10, time.Now())
	equal("purged", must(purged, err), 2)
	equal("the head after a purge", head("purged"), 0)
	commit("recreated", false)
	commit("deleted", true)
}
