package storetest

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

func optional[I any](j *journalTest) I {
	db, ok := j.Store.(I)
	if !ok {
		j.t.Skipf("the store is not a %T", new(I))
	}
	return db
}

// saved returns a write of a state, or of a deletion if origin is seq.
func (j *journalTest) saved(entity string, after, seq, origin int64, data []byte) driver.Write {
	w := j.write(entity, after, 0)
	w.Snapshot = &driver.Snapshot{Record: driver.Record{Seq: seq, Name: "s", Data: data}, Origin: origin}
	return w
}

// listed reads all entities in pages, and marks the deleted ones with a minus.
func (j *journalTest) listed(limit int) (all string) {
	for after := ""; ; {
		page, err := j.Entities(wait(j.t), j.ring, after, limit)
		j.equal([]any{err, len(page) <= limit}, []any{nil, true})
		for _, e := range page {
			if all, after = all+" "+e.Key, e.Key; e.Deleted {
				all += "-"
			}
		}
		if len(page) < limit {
			return strings.TrimSpace(all)
		}
	}
}

func testEntities(_ *testing.T, j *journalTest) {
	db := j.Store
	onlyResult := j.write("result", 0, 0)
	onlyResult.Results = []driver.Result{{Key: "k", TTL: time.Hour}}
	j.equal(j.commit(onlyResult, j.saved("Z", 0, 1, 0, nil), j.write("é", 0, 1),
		j.write("again", 0, 2), j.write("both", 0, 2), j.write("deleted", 0, 2), j.write("pruned", 0, 2), j.write("stale", 0, 2)), nil)
	again, deleted, pruned := j.saved("again", 2, 3, 3, nil), j.saved("deleted", 2, 3, 3, nil), j.saved("pruned", 2, 2, 0, nil)
	again.Prune, deleted.Prune, pruned.Prune = 3, 3, 2
	j.equal(j.commit(again, deleted, pruned, j.saved("both", 2, 2, 0, nil), j.saved("stale", 2, 3, 3, nil)), nil)
	j.equal(j.commit(j.write("again", 3, 1)), nil)
	for _, other := range []driver.TypeID{{Cluster: "c", Type: "s"}, {Cluster: "c", Type: "u"}, {Cluster: "d", Type: "t"}} {
		o := *j
		o.ring = other
		o.owner = o.claim("1", 1)
		j.equal(o.Commit(wait(j.t), driver.Batch{Writer: other.String(), Number: 1, Writes: []driver.Write{o.write("x", 0, 1), o.saved("y", 0, 1, 0, nil)}}), nil)
	}
	for _, limit := range []int{1, 2, 3, driver.MaxPage} {
		j.equal(j.listed(limit), "Z again both deleted- pruned stale- é")
	}
	_, err := db.Entities(wait(j.t), j.ring, "\x00", 1)
	j.equal(errors.Is(err, store.ErrBadArgument), true)
	_, err = db.Entities(wait(j.t), j.ring, "", 0)
	j.equal(errors.Is(err, store.ErrBadArgument), true)
}

func testExactIDs(_ *testing.T, j *journalTest) {
	old := strings.Repeat("o", 600)
	want := []string{`"quoted"`, "\x00\xff", strings.Repeat("a", driver.PageBytes/2), strings.Repeat("b", driver.PageBytes/2), strings.Repeat("c", 512), old}
	for _, id := range want {
		w := j.write(store.EntityKey(id), 0, 1)
		if paging.Hashed(w.Entity) && id != old {
			w.Results = []driver.Result{{Key: driver.IDResult, Data: []byte(id), TTL: 200 * 365 * 24 * time.Hour}}
		}
		j.equal(j.commit(w), nil)
	}
	want[5] = store.EntityKey(old)
	ids, next, err := paging.ListIDs(wait(j.t), j.Store, j.ring, "", 10)
	j.equal([]any{ids, err}, []any{want[:4], nil})
	ids, next, err = paging.ListIDs(wait(j.t), j.Store, j.ring, next, 10)
	j.equal([]any{ids, next, err}, []any{want[4:], "", nil})
}

func (j *journalTest) purge(now time.Time) (total int) {
	for after := ""; ; {
		next, purged, err := j.Purge(wait(j.t), j.ring, after, 2, now)
		j.equal(err, nil)
		if total, after = total+purged, next; next == "" {
			return total
		}
	}
}

func (j *journalTest) floor(entity string) int64 {
	found, err := j.Load(wait(j.t), j.ring, []driver.Query{{Entity: entity, Snapshot: true, Limit: 1}})
	j.equal(err, nil)
	return found[0].Floor
}

func testPurge(_ *testing.T, j *journalTest) {
	now := time.Now()
	replied, named := j.saved("replied", 0, 4, 4, nil), j.saved("named", 0, 7, 7, driver.PurgeTime(now))
	replied.Results = []driver.Result{{Key: "k", TTL: time.Hour}}
	named.Results = []driver.Result{{Key: driver.IDResult, TTL: time.Hour}}
	j.equal(j.commit(replied, named, j.saved("again", 0, 20, 20, nil), j.saved("live", 0, 30, 29, nil), j.saved("old", 0, 2, 2, nil),
		j.saved("young", 0, 9, 9, driver.PurgeTime(now.Add(time.Hour))), j.write("unfinished", 0, driver.MaxPurgedEvents+1)), nil)
	j.equal(j.commit(j.write("again", 20, 1), j.saved("unfinished", driver.MaxPurgedEvents+1, 2000, 2000, nil)), nil)

	j.equal(j.purge(now), 2)
	j.equal(j.listed(10), "again live replied- unfinished- young-")
	j.equal([]int64{j.floor("named"), j.floor("new"), j.floor("live")}, []int64{7, 7, 0})
	keys, err := j.ResultKeys(wait(j.t), j.ring, "named", "", 10)
	j.equal([]any{len(keys), err}, []any{0, nil})

	expired := j.saved("expired", 0, 4, 4, nil)
	expired.Results = []driver.Result{{Key: "k", TTL: time.Second}}
	j.equal(j.commit(expired), nil)
	j.pass(2 * time.Second)
	if j.Advance != nil {
		time.Sleep(2 * time.Second) // the server may expire results itself
	}
	_, err = j.ExpireResults(wait(j.t), 10)
	j.equal([]any{err, j.purge(now), j.floor("new")}, []any{nil, 1, int64(7)})
	j.equal([]any{j.purge(now.Add(time.Hour)), j.floor("new")}, []any{1, int64(9)})

	j.equal(j.commit(j.saved("young", 0, 10, 9, nil)), nil)
	j.equal(j.listed(10), "again live replied- unfinished- young")
}

func testPurgeRetains(_ *testing.T, j *journalTest) {
	db, ctx := j.Store, wait(j.t)
	j.equal(db.RegisterProjection(ctx, driver.Projection{ProjectionID: driver.ProjectionID{Cluster: "c", Name: "p"}, Type: "t", Workers: 1}), nil)
	deletion := j.saved("a", 0, 1, 1, nil)
	deletion.Events = j.write("a", 0, 1).Events
	j.equal(j.commit(deletion), nil)
	j.equal(j.purge(time.Now()), 1)
	j.equal(j.commit(j.write("b", 0, 1)), nil)
	j.equal(j.positions(0), "2:b1")
	pages, err := db.ReadEvents(ctx, j.ring, []driver.Offset{{Shard: "1"}}, 10)
	j.equal([]any{err, len(pages[0]), pages[0][0].Entity}, []any{nil, 2, "a"})
}
