//go:build acceptance

package cassandra_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/testing/indextest"
	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/driver"
)

func (k keyspace) indexes(t *testing.T) {
	for name, test := range map[string]func(*testing.T){
		"LateCommit":    k.lateIndexedCommit,
		"LateClaim":     k.lateClaim,
		"LateRelease":   k.lateRelease,
		"LostRequests":  k.lostIndexRequests,
		"Crashes":       k.indexCrashes,
		"ContendedKeys": k.contendedKeys,
		"Churn":         k.indexChurn,
		"Erasure":       k.indexErasure,
		"Requests":      k.indexRequests,
		"SwappedKeys":   k.swappedKeys,
		"Leaderboard":   k.leaderboard,
		"SlowPage":      k.slowPage,
		"MovedAway":     k.movedAway,
		"BadRecords": func(t *testing.T) {
			indextest.RunWithBadRecords(t, k.open(t), size(100, 10_000))
		},
		"NestedCalls": func(t *testing.T) { indextest.RunNestedCalls(t, k.open(t)) },
		"Random":      k.randomIndexes,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

func (k keyspace) randomIndexes(t *testing.T) {
	for seed := uint64(1); seed <= uint64(size(1, 3)); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { indextest.Run(t, k.open(t), seed) })
	}
}

// keyed returns a write of one event that gives an entity its keys in the unique index "i".
func (f *fixture) keyed(id string, after int64, keys ...string) driver.Write {
	w := write(f.owner, id, after, 1)
	w.Entries = []driver.IndexEntries{{Index: "i", Keys: keys, Value: []byte("v"), Unique: true}}
	return w
}

// outcome repeats a write until it is applied or refused, and returns the refusal.
func (f *fixture) outcome(db *cassandra.Store, w driver.Write) error {
	ctx, cancel := context.WithTimeout(f.Context(), 3*time.Minute)
	defer cancel()
	for {
		err := db.Commit(ctx, batch("w", 1, w))
		if refused, ok := errors.AsType[driver.Refusals](err); ok {
			return refused[0]
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
}

var wholeIndex = driver.IndexRange{Index: "i", To: "\xff", Limit: driver.MaxPage}

func (f *fixture) entries() (all []string) {
	f.retry(func(ctx context.Context) error {
		page, err := f.db.IndexRows(ctx, f.ring, wholeIndex)
		for _, r := range page {
			all = append(all, r.Key+"="+r.Entity)
		}
		return err
	})
	return all
}

func (f *fixture) keyOwner(key string) string {
	return must(f.db.KeyOwners(f.Context(), f.ring, []driver.UniqueKey{{Index: "i", Key: key}}))[0]
}

// traces counts the hints of the index, and the claims of some keys.
func (f *fixture) traces(keys ...string) string {
	claims := 0
	for _, key := range keys {
		if must(f.db.Claimed(f.Context(), f.ring, driver.UniqueKey{Index: "i", Key: key})) {
			claims++
		}
	}
	return fmt.Sprint(f.hints("recent entries 1 t i", "")+f.hints("lasting entries 1 t i", ""), " hints, ", claims, " claims")
}

// pauseAtClaim commits on a new store until the first change of a claim.
func (k keyspace) pauseAtClaim(f *fixture, w driver.Write) (resume func() error) {
	reached, resumed, result := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	hold := sync.OnceFunc(func() {
		close(reached)
		<-resumed
	})
	db := k.openFaulty(f, func(request []byte) servertest.Fault {
		if bytes.Contains(request, []byte("\x00\x06unique")) {
			hold()
		}
		return servertest.Deliver
	})
	go func() { result <- f.outcome(db, w) }()
	select {
	case <-reached:
	case err := <-result:
		f.Fatalf("no change of a claim: %v", err)
	}
	return func() error {
		close(resumed)
		return <-result
	}
}

func (k keyspace) lateIndexedCommit(t *testing.T) {
	f := newFixture(t, k.open(t))
	f.load("ann", 0)
	resume := k.pause(t, "ann", func(db *cassandra.Store) error { return f.outcome(db, f.keyed("ann", 0, "a", "b")) })
	f.equal("before the commit", []any{f.entries(), f.keyOwner("b")}, "[[] ]")
	f.commit(f.keyed("bob", 0, "b"))
	f.equal("the late commit", resume(), store.ErrKeyTaken)
	f.equal("afterwards", []any{f.entries(), f.keyOwner("b"), f.load("ann", 0).Head}, "[[b=bob] bob 0]")
	f.equal("the refused entity expires", f.db.Expires(t.Context(), f.ring, "ann"), true)
}

// lateClaim lets a former owner claim a key that the entity's new owner is about to commit.
func (k keyspace) lateClaim(t *testing.T) {
	f := newFixture(t, k.open(t))
	former := k.pauseAtClaim(f, f.keyed("ann", 0, "a"))
	f.takeOver()
	f.load("ann", 0)
	current := k.pause(t, "ann", func(db *cassandra.Store) error { return f.outcome(db, f.keyed("ann", 0, "a")) })
	f.equal("the former owner is refused", errors.Is(former(), store.ErrStaleEpoch), true)
	f.commit(f.keyed("bob", 0, "a"))
	f.equal("the new owner", current(), store.ErrKeyTaken)
	f.equal("entries", f.entries(), "[a=bob]")
}

func (k keyspace) lateRelease(t *testing.T) {
	f := newFixture(t, k.open(t))
	f.commit(f.keyed("ann", 0, "a"))
	resume := k.pauseAtClaim(f, f.keyed("ann", 1))
	f.equal("before the release", []any{f.entries(), f.keyOwner("a")}, "[[] ]")
	f.commit(f.keyed("ann", 2, "a"))
	f.equal("the release", resume(), nil)
	f.equal("another entity", f.outcome(f.db, f.keyed("bob", 0, "a")), store.ErrKeyTaken)
	f.equal("entries", f.entries(), "[a=ann]")
}

// lostIndexRequests loses each request of a commit in turn, and then each answer.
func (k keyspace) lostIndexRequests(t *testing.T) {
	f := newFixture(t, k.open(t))
	keys := []string{"0"}
	f.commit(f.keyed("ann", 0, "0"))
	for _, fault := range []servertest.Fault{servertest.LoseRequest, servertest.LoseAnswer} {
		var left atomic.Int32
		db := k.openFaulty(t, func([]byte) servertest.Fault {
			if left.Add(-1) == 0 {
				return fault
			}
			return servertest.Deliver
		})
		for n := int32(1); left.Load() <= 0; n++ {
			left.Store(n)
			after := len(keys)
			key := fmt.Sprint(after)
			keys = append(keys, key)
			f.equal("commit", f.outcome(db, f.keyed("ann", int64(after), key)), nil)
			f.equal("index", []any{f.entries(), f.keyOwner(key), f.keyOwner(keys[after-1])}, "[["+key+"=ann] ann ]")
		}
	}
	eventually(t, "after a read", "[1 1 hints, 1 claims]", func() any { return []any{len(f.entries()), f.traces(keys...)} })
}

// indexCrashes stops a commit after each of its requests. No reader passes what it leaves.
func (k keyspace) indexCrashes(t *testing.T) {
	f := newFixture(t, k.open(t))
	var left atomic.Int32
	db := k.openFaulty(t, func([]byte) servertest.Fault {
		if left.Add(-1) < 0 {
			return servertest.LoseRequest
		}
		return servertest.Deliver
	})
	var keys, want []string
	for n := int32(1); left.Load() <= 0; n++ {
		id := fmt.Sprintf("%02d", n)
		keys = append(keys, id+"a", id+"b")
		f.commit(f.keyed(id, 0, id+"a"))
		left.Store(n)
		_ = db.Commit(t.Context(), batch("w", 1, f.keyed(id, 1, id+"b")))
		want = append(want, keys[len(keys)-3+int(f.load(id, 0).Head)]+"="+id)
	}
	f.db = k.open(t)
	f.db.FenceEarly()
	f.db.AuditOften()
	eventually(t, "after an audit", fmt.Sprintf("%d hints, %[1]d claims", len(want)), func() any {
		_, _ = f.db.IndexRows(t.Context(), f.ring, driver.IndexRange{Index: "i", From: "y", To: "z", Limit: 1})
		return f.traces(keys...)
	})
	f.equal("entries", f.entries(), want)
}

// contendedKeys has writers take the keys of two indexes in opposite orders, while requests are lost.
func (k keyspace) contendedKeys(t *testing.T) {
	f := newFixture(t, k.open(t))
	stores := []*cassandra.Store{k.openFaulty(t, servertest.FailPercent(10)), k.openFaulty(t, servertest.FailPercent(10))}
	for round := range size(5, 50) {
		errs := make([]error, 4)
		var writers sync.WaitGroup
		for i := range errs {
			w := f.keyed(fmt.Sprint(round, "-", i), 0, "a")
			w.Entries = append(w.Entries, driver.IndexEntries{Index: "j", Keys: []string{"b"}, Unique: true})
			if i%2 == 1 {
				slices.Reverse(w.Entries)
			}
			writers.Go(func() { errs[i] = f.outcome(stores[i%2], w) })
		}
		writers.Wait()
		winner := fmt.Sprint(round, "-", slices.Index(errs, nil))
		f.equal("other outcomes than ErrKeyTaken", slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, store.ErrKeyTaken) }), "[<nil>]")
		f.equal("entries", f.entries(), "[a="+winner+"]")
		w := f.keyed(winner, 1)
		w.Entries = append(w.Entries, driver.IndexEntries{Index: "j"})
		f.equal("release", f.outcome(stores[0], w), nil)
	}
}

// indexChurn changes keys like flags and like timestamps, beside too many others for a ratio to find the lanes worn.
// Every read meanwhile must list those.
func (k keyspace) indexChurn(t *testing.T) {
	f, x := k.countingTombstones(t)
	f.db.KeepRetiredLanes()
	set := func(id string, after int64, prefix string) {
		e := driver.IndexEntries{Index: "i"}
		for i := range driver.MaxIndexKeys {
			e.Keys = append(e.Keys, fmt.Sprintf("%s %02d", prefix, i))
		}
		w := write(f.owner, id, after, 1)
		w.Entries = []driver.IndexEntries{e}
		f.commit(w)
	}
	for i := range 8 {
		set(fmt.Sprint("quiet", i), 0, "a")
	}
	stop := repeat(t, func(ctx context.Context, n int64) error {
		time.Sleep(300 * time.Millisecond)
		page, err := f.db.IndexRows(ctx, f.ring, driver.IndexRange{Index: "i", To: "b", Reverse: n%2 == 0, Limit: driver.MaxPage})
		if err == nil && len(page) != 800 {
			return fmt.Errorf("a read lists %d of 800 entries", len(page))
		}
		return nil
	})
	for n := range int64(27) {
		set("flag", n, fmt.Sprint("online ", n%2))
		set("time", n, fmt.Sprint("seen ", 100+n))
	}
	eventually(t, "tombstones are below the limit", true, func() any {
		var passed int
		_, err := f.db.IndexRows(context.WithValue(t.Context(), passedKey{}, &passed), f.ring, wholeIndex)
		return err == nil && passed < 4096
	})
	stop()
	f.equal("entries", len(f.entries()), 1000)
	for done := false; !done; {
		f.retry(func(ctx context.Context) (err error) {
			done, err = f.db.DropIndex(ctx, f.ring, "i", driver.MaxPage)
			return err
		})
	}
	f.equal("after a drop", []any{f.traces(), f.rows("quiet0", "outbox")}, "[0 hints, 0 claims 0]")
	x.mu.Lock()
	defer x.mu.Unlock()
	f.equal("deletions were observed", len(x.deleted) > 0, true)
}

// indexErasure purges one entity that was deleted with its entries, and one whose node did not know the index.
func (k keyspace) indexErasure(t *testing.T) {
	f := newFixture(t, k.open(t))
	f.commit(f.keyed("ann", 0, "a"), f.keyed("bob", 0, "b"))
	f.equal("before", f.traces("a", "b"), "2 hints, 2 claims")
	deleted := &driver.Snapshot{Record: driver.Record{Seq: 2, Name: "deleted"}, Origin: 2}
	f.commit(driver.Write{Ownership: f.owner, Entity: "ann", After: 1, Prune: 2, Snapshot: deleted, Entries: []driver.IndexEntries{{Index: "i"}}},
		driver.Write{Ownership: f.owner, Entity: "bob", After: 1, Prune: 2, Snapshot: deleted})
	_, purged, err := f.db.Purge(t.Context(), f.ring, "", 10, time.Now())
	f.equal("purged", must(purged, err), 2)
	f.equal("afterwards", []any{f.traces("a", "b"), f.rows("ann", "outbox"), f.rows("bob", "outbox")}, "[0 hints, 0 claims 0 0]")
}

// requestLog records the requests for entities and claims whose context refers to it.
type requestLog struct {
	mu    sync.Mutex
	kinds []string
}

type loggedKey struct{}

func (l *requestLog) add(ctx context.Context, verb string, values []any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, kind := range []string{"entity", "unique"} {
		if ctx.Value(loggedKey{}) == l && slices.Contains(values, any(kind)) {
			l.kinds = append(l.kinds, verb+" "+kind)
		}
	}
}

func (l *requestLog) ObserveBatch(ctx context.Context, b gocql.ObservedBatch) {
	l.add(ctx, "write", b.Values[0])
}

func (l *requestLog) ObserveQuery(ctx context.Context, q gocql.ObservedQuery) {
	l.add(ctx, "read", q.Values)
}

func (k keyspace) indexRequests(t *testing.T) {
	log := new(requestLog)
	f := newFixture(t, k.openWith(t, func(c *gocql.ClusterConfig) { c.BatchObserver, c.QueryObserver = log, log }))
	f.commit(f.keyed("ann", 0, "a"))
	requests := func(w driver.Write) string {
		log.kinds = nil
		w.Snapshot, w.Events = &driver.Snapshot{Record: w.Events[0]}, nil
		f.equal("commit", f.db.Commit(context.WithValue(t.Context(), loggedKey{}, log), batch("w", 1, w)), nil)
		return strings.Join(log.kinds, ", ")
	}
	f.equal("without entries", requests(write(f.owner, "ann", 1, 1)), "write entity")
	f.equal("with the same key", requests(f.keyed("ann", 2, "a")), "read entity, write entity")
	f.equal("with another key", requests(f.keyed("ann", 3, "a", "b")), "read entity, read unique, write unique, write entity")
}

func (k keyspace) lostIndexHints(t *testing.T) {
	f := newFixture(t, k.open(t))
	f.commit(f.keyed("ann", 0, "a"))
	session := f.db.Session()
	var id string
	must(0, session.Query(`SELECT id FROM $keyspace.troupe_records WHERE kind = 'unique' AND cluster = ? AND type = 't' ALLOW FILTERING`, f.ring.Cluster).Scan(&id))
	must(0, session.Query(`DELETE FROM $keyspace.troupe_records WHERE kind = 'unique' AND cluster = ? AND type = 't' AND id = ?`, f.ring.Cluster, id).Exec())
	must(0, session.Query("TRUNCATE $keyspace.troupe_index").Exec())
	f.equal("before", []any{f.entries(), f.keyOwner("a")}, "[[] ]")
	must(f.db.Index(t.Context()))
	f.equal("after", []any{f.entries(), f.keyOwner("a")}, "[[a=ann] ann]")
}
