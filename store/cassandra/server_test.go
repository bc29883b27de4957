//go:build acceptance

package cassandra_test

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/storage/startup"
	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/driver"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

type keyspace string // a URL

func startServer(t testing.TB) keyspace {
	return keyspace("cassandra://" + servertest.StartCassandra(t).Address + "/test?replication=1")
}

func (k keyspace) node(t testing.TB) *troupe.Node {
	n := must(troupe.Start(t.Context(), besideOthers(troupe.Config{Store: k.open(t), Log: slog.New(slog.DiscardHandler)})))
	t.Cleanup(n.Kill)
	return n
}

func TestCassandra(t *testing.T) {
	server := startSecureServer(t)
	k := server.keyspace
	k.suite(t)
	t.Run("Created", k.created)
	t.Run("LongJournal", k.longJournal)
	t.Run("Fencing", k.fencing)
	t.Run("Entities", k.entities)
	t.Run("Conversion", k.conversion)
	t.Run("JoinLeases", k.joinLeases)
	t.Run("Watches", k.watches)
	t.Run("DeletedEntries", k.deletedEntries)
	t.Run("LargestWrite", k.largestWrite)
	t.Run("TooFewServers", k.tooFewServers)
	t.Run("Example", func(t *testing.T) {
		t.Setenv("CASSANDRA_URL", strings.Replace(string(k), "/test?", "/example?", 1)) // a keyspace without other clusters
		ExampleOpen()
		ExampleOpen_feeds()
	})
	t.Run("Features", server.featureTests)
}

// TestCassandraPaxosV1 repeats the tests in which transactions and serial reads compete, with the server's default
// protocol. The target cassandra-paxos-v1 repeats all.
func TestCassandraPaxosV1(t *testing.T) {
	k := keyspace("cassandra://" + servertest.CassandraOptions{PaxosV1: true}.Start(t).Address + "/test?replication=1")
	t.Run("Fencing", k.fencing)
	t.Run("Entities", k.entities)
	t.Run("Crashes", k.crashes)
	t.Run("LateRelay", k.lateRelay)
	t.Run("FormerOwner", k.formerOwner)
	t.Run("BusyOwner", k.busyOwner)
	t.Run("BusySender", k.busySender)
	t.Run("MailAsInMemory", k.mailAsInMemory)
	t.Run("LateCommits", k.lateCommits)
	t.Run("ContendedKeys", k.contendedKeys)
	t.Run("UnderFaults", k.underFaults)
}

// created checks that only the store that has created the tables tells its node to log that.
func (k keyspace) created(t *testing.T) {
	fresh := keyspace(strings.Replace(string(k), "/test?", "/fresh?", 1))
	for _, want := range []string{"keyspace fresh", ""} {
		if got := startup.Of(fresh.open(t)).Created; got != want {
			t.Errorf("Created is %q, want %q", got, want)
		}
	}
}

// joinLeases checks that only the lease of a join expires from the table.
func (k keyspace) joinLeases(t *testing.T) {
	db := k.open(t)
	for name, expires := range map[string]bool{"troupe.joining/c/node": true, "own": false} {
		held := must(db.Acquire(t.Context(), name, "a", time.Second))
		var ttl int
		const query = `SELECT TTL(header) FROM $keyspace.troupe_records WHERE kind = 'lease' AND cluster = '' AND type = '' AND id = ?`
		must(0, db.Session().Query(query, name).Scan(&ttl))
		if found := must(db.Holder(t.Context(), name)); found.Token != held.Token || (ttl > 0) != expires {
			t.Errorf("lease %q has token %d and TTL %d; want %d, and a TTL: %v", name, found.Token, ttl, held.Token, expires)
		}
	}
}

var ring = driver.TypeID{Cluster: "own", Type: "t"}

func write(owner driver.Ownership, id string, after, events int64) driver.Write {
	w := driver.Write{Ownership: owner, Entity: id, After: after}
	for seq := after + 1; seq <= after+events; seq++ {
		w.Events = append(w.Events, driver.Record{Seq: seq, Name: "e", Data: fmt.Appendf(nil, "%100d", seq), Checksum: uint32(seq)})
	}
	return w
}

func batch(writer string, number int64, writes ...driver.Write) driver.Batch {
	return driver.Batch{Writer: writer, Number: number, Writes: writes}
}

// longJournal compares random appends, snapshots and pruning by two processes with store.Memory.
func (k keyspace) longJournal(t *testing.T) {
	ctx, random, model := t.Context(), rand.New(rand.NewPCG(1, 1)), store.NewMemory()
	stores, owner := []*cassandra.Store{k.open(t), k.open(t)}, driver.Ownership{Shard: ring.Shard("long"), Epoch: driver.Epoch{Term: 1}}
	must(0, errors.Join(model.Claim(ctx, owner), stores[0].Claim(ctx, owner)))
	var head, pruned int64
	for n := int64(1); n <= 120; n++ {
		s, w := stores[random.IntN(2)], write(owner, "long", head, 1+random.Int64N(150))
		head += int64(len(w.Events))
		w.Results = []driver.Result{{Key: fmt.Sprint(random.IntN(60)), Data: fmt.Append(nil, n), TTL: time.Hour}}
		if n%12 == 0 {
			w.Snapshot, w.Prune = &driver.Snapshot{Record: w.Events[len(w.Events)-1]}, max(0, head-[]int64{1500, 0, 200}[n/12%10%3])
			pruned = max(pruned, w.Prune)
		}
		b := batch("w", n, w)
		must(0, errors.Join(model.Commit(ctx, b), s.Commit(ctx, b), s.Commit(ctx, b)))
		q := []driver.Query{{Entity: "long", After: random.Int64N(head), Limit: 1 + random.IntN(driver.MaxPage), Snapshot: n%2 == 0}}
		read := func(j driver.Journal) []any {
			keys := must(j.ResultKeys(ctx, ring, "long", "2", 100))
			slices.Sort(keys)
			return []any{keys, must(j.Results(ctx, ring, []driver.ResultQuery{{Entity: "long", Key: w.Results[0].Key}})), must(j.Load(ctx, ring, q))}
		}
		got, want := read(s), read(model)

		if !reflect.DeepEqual(got, want) {
			t.Fatalf("write %d, query %+v: got %.500s, want %.500s", n, q, fmt.Sprint(got), fmt.Sprint(want))
		}
	}
	var recent, archived int64
	const events = ` WHERE id = 'long' AND part = 'event' ALLOW FILTERING`
	must(0, stores[0].Session().Query(`SELECT count(*) FROM $keyspace.troupe_records`+events).Scan(&recent))
	must(0, stores[0].Session().Query(`SELECT count(*) FROM $keyspace.troupe_archive`+events).Scan(&archived))
	if recent > 512+150 || archived == 0 || recent+archived != head-pruned {
		t.Errorf("%d recent and %d archived events; want a bounded partition and %d in all", recent, archived, head-pruned)
	}
}

func (k keyspace) fencing(t *testing.T) {
	ctx, a, b := t.Context(), k.open(t), k.open(t)
	old := driver.Ownership{Shard: ring.Shard("1"), Epoch: driver.Epoch{Term: 40}}
	must(0, a.Claim(ctx, old))
	must(a.Load(ctx, ring, []driver.Query{{Entity: "empty", Limit: 1, Epoch: old.Epoch}}))
	must(0, a.Commit(ctx, batch("a", 1, write(old, "used", 0, 1))))
	next := driver.Ownership{Shard: old.Shard, Epoch: driver.Epoch{Term: must(b.RaiseTerm(ctx, ring, 1))}}
	must(0, b.Claim(ctx, next))
	for id, head := range map[string]int64{"empty": 0, "used": 1} {
		must(b.Load(ctx, ring, []driver.Query{{Entity: id, Limit: 1, Epoch: next.Epoch}}))
		if err := a.Commit(ctx, batch("a", 2, write(old, id, head, 1))); !errors.Is(err, store.ErrStaleEpoch) {
			t.Errorf("append to %q after the new owner's read = %v, want ErrStaleEpoch", id, err)
		}
	}
}

// deletedEntries deletes more entries than a read may skip tombstones.
func (k keyspace) deletedEntries(t *testing.T) {
	ctx, s, random := t.Context(), k.open(t), rand.New(rand.NewPCG(2, 2))
	owner, live := driver.Ownership{Shard: ring.Shard("churn"), Epoch: driver.Epoch{Term: 50}}, map[string]store.Revision{}
	must(0, s.Claim(ctx, owner))
	for deleted := 0; deleted < 300; {
		keys := slices.Sorted(maps.Keys(live))
		if len(keys) > random.IntN(8) {
			key := keys[random.IntN(len(keys))]
			must(s.Delete(ctx, owner, key, live[key]))
			delete(live, key)
			deleted++
		} else {
			key := fmt.Sprint(random.IntN(5000))
			live[key] = must(s.Put(ctx, owner, key, must(s.Get(ctx, owner.Shard, key)).Revision, nil))
		}
		page, err := s.List(ctx, owner.Shard, "", 100)
		got := map[string]store.Revision{}
		for _, e := range page {
			got[e.Key] = e.Revision
		}
		if err != nil || !maps.Equal(got, live) {
			t.Fatalf("after %d deletions: List = %v, %v; want %v", deleted, got, err, live)
		}
	}
}

// expiredResults archives more results than a read may skip tombstones, and lets them expire. Compaction must then
// drop them, although their entity has newer ones. Only the large run has the time for nodetool.
func (s secureServer) expiredResults(t *testing.T) {
	f := newFixture(t, s.open(t))
	setGrace := func(seconds int) {
		must(0, f.db.Session().Query(fmt.Sprint(`ALTER TABLE $keyspace.troupe_results WITH gc_grace_seconds = `, seconds)).Exec())
	}
	archive := func(after int64, n int, ttl time.Duration) {
		w := write(f.owner, "a", after, 1)
		for i := range n {
			w.Results = append(w.Results, driver.Result{Key: fmt.Sprint(after, "-", i), TTL: ttl})
		}
		f.commit(w)
		f.commit(write(f.owner, "a", after+1, 1))
	}
	keys := func() any {
		keys, err := f.db.ResultKeys(t.Context(), f.ring, "a", "", 5000)
		return fmt.Sprint(len(keys), err)
	}
	var grace int
	must(0, f.db.Session().Query(`SELECT gc_grace_seconds FROM system_schema.tables WHERE keyspace_name = 'test' AND table_name = 'troupe_results'`).Scan(&grace))
	setGrace(grace / 3600) // an hour is a second
	began := time.Now()
	archive(0, size(2000, 4000), time.Duration(size(3, 6))*time.Second)
	if *large {
		s.server.Nodetool(t, "flush", "test", "troupe_results")
	}
	archive(2, 600, time.Hour)
	eventually(t, "keys that have not expired", "600 <nil>", keys)
	var oldest int64
	must(0, f.db.Session().Query(`SELECT min(WRITETIME(checksum)) FROM $keyspace.troupe_results
		WHERE cluster = ? AND type = 't' AND id = 'a' AND part = 'result' AND bucket = 0`, f.ring.Cluster).Scan(&oldest))
	f.equal("timestamps are current", oldest >= began.UnixMicro(), true)
	if *large {
		s.server.Nodetool(t, "compact", "test", "troupe_results")
		setGrace(grace) // a read now counts the expired results that are left
		f.equal("keys after a compaction", keys(), "600 <nil>")
	}
}

// largestWrite exceeds the server's limit only with the names that each row repeats. Its results cannot be divided
// between transactions, so the store must refuse it. Otherwise the caller retries it for ever.
func (k keyspace) largestWrite(t *testing.T) {
	names := driver.TypeID{Cluster: strings.Repeat("c", 100), Type: strings.Repeat("t", 100)}
	s, owner := k.open(t), driver.Ownership{Shard: names.Shard("1"), Epoch: driver.Epoch{Term: 1}}
	must(0, s.Claim(t.Context(), owner))
	w := write(owner, "large", 0, 1)
	for i := range 50_000 {
		w.Results = append(w.Results, driver.Result{Key: fmt.Sprint(i), Data: make([]byte, 100), TTL: time.Hour})
	}
	if err := s.Commit(t.Context(), batch("w", 1, w)); !errors.Is(err, store.ErrBadArgument) {
		t.Errorf("Commit = %v, want ErrBadArgument", err)
	}
}

func (k keyspace) tooFewServers(t *testing.T) {
	url := strings.Replace(string(k), "/test?replication=1", "/three?replication=3", 1)
	if _, err := cassandra.Open(t.Context(), cassandra.Config{URL: url}); err == nil || !strings.Contains(err.Error(), "replication factor") {
		t.Errorf("Open with three replicas on one server = %v, want an error about the replication factor", err)
	}
}

var (
	counters = entity.Stored[int]("counter")
	add      = entity.Method(counters, "add", func(n *int, _ entity.Ctx, by int) (int, error) { *n += by; return *n, nil })
)

func (k keyspace) entities(t *testing.T) {
	for life := 1; life <= 2; life++ {
		n := k.node(t)
		client := must(counters.Join(n))
		for key := 1; key <= 20*life; key++ {
			if got, err := add(entity.WithKey(t.Context(), fmt.Sprint(key)), client, "a", 1); got != key || err != nil {
				t.Fatalf("life %d: call %d = %d, %v", life, key, got, err)
			}
		}
		must(0, n.Leave(t.Context()))
	}
}

func (k keyspace) watches(t *testing.T) {
	n, meters := k.node(t), entity.Stored[int]("meter")
	tick := entity.Method(meters, "tick", func(sum *int, c entity.Ctx, _ int) (int, error) { *sum += entity.Get[int](c); return 0, nil })
	read := entity.View(meters, "read", func(sum *int, _ int) (int, error) { return *sum, nil })
	entity.Provide(n, 5)
	client := must(meters.Join(n))
	var seen []int
	for u, err := range read.Watch(t.Context(), client, "a", 0, 0) {
		if seen = append(seen, must(u, err).Value); len(seen) == 3 {
			break
		}
		must(tick(t.Context(), client, "a", 0))
	}
	if fmt.Sprint(seen) != "[0 5 10]" {
		t.Errorf("watched %v, want [0 5 10]", seen)
	}
	must(0, n.Leave(t.Context()))
}
