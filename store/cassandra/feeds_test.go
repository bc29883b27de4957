//go:build acceptance

package cassandra_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// feedTests run one after another, because Index turns on the feeds of the whole keyspace.
func (k keyspace) feedTests(t *testing.T) {
	t.Run("FeedsOff", k.feedsOff)
	t.Run("FeedsOffKeepTimes", k.feedsOffKeepTimes)
	t.Run("FeedsOffPausedCommit", k.feedsOffPausedCommit)
	t.Run("FeedsOffPausedFirstCommit", k.feedsOffPausedFirstCommit)
	t.Run("FeedsOffErasure", k.feedsOffErasure)
	t.Run("FeedsOfAProjectionStayOn", k.feedsStayOn)
	t.Run("FeedsDeferred", k.deferredFeeds)
	t.Run("FeedsAfterALongOutage", k.feedOutage)
	t.Run("FeedsDeferredCrash", k.deferredCrash)
	t.Run("FeedsSignalAfterTheAppend", k.signalAfterTheAppend)
	t.Run("FeedsUnderFaults", (k + sharedFeeds).underFaults)
	t.Run("NewEntity", k.newEntity)
	t.Run("SnapshotAlone", k.snapshotAlone)
	t.Run("SnapshotOfALargeState", k.largeState)
}

const (
	noFeeds     keyspace = "&feeds=t:0"
	sharedFeeds keyspace = "&feeds=t:2&feeds=log:2&feeds=list:2"
)

// requestCount counts the requests that name the entity "counted".
type requestCount struct{ atomic.Int32 }

func (c *requestCount) configure(cfg *gocql.ClusterConfig) {
	cfg.QueryObserver, cfg.BatchObserver = c, c
}

func (c *requestCount) ObserveQuery(_ context.Context, q gocql.ObservedQuery) { c.note(q.Values) }

func (c *requestCount) ObserveBatch(_ context.Context, b gocql.ObservedBatch) { c.note(b.Values) }

func (c *requestCount) note(values any) {
	if strings.Contains(fmt.Sprint(values), "counted") {
		c.Add(1)
	}
}

func (f *fixture) register() error {
	id := driver.ProjectionID{Cluster: f.ring.Cluster, Name: "p"}
	return f.db.RegisterProjection(f.Context(), driver.Projection{ProjectionID: id, Type: f.ring.Type, Workers: 1})
}

// published returns the sequence numbers of each entity in the feeds. Index chooses the feed "singleton" for a fixture.
func (f *fixture) published() any {
	all := map[string][]int64{}
	for _, page := range must(f.db.ReadEvents(f.Context(), f.ring, []driver.Offset{{Shard: "1"}, {Shard: "singleton"}}, driver.MaxPage)) {
		for _, e := range page {
			all[e.Entity] = append(all[e.Entity], e.Seq)
		}
	}
	return all
}

func (f *fixture) erase(id string, after int64) {
	w := f.state(id, after)
	w.Prune, w.Snapshot.Origin = after, after+1
	f.commit(w)
}

func (k keyspace) feedsOff(t *testing.T) {
	var count requestCount
	f := newFixture(t, (k+noFeeds).openWith(t, count.configure))
	f.commit(write(f.owner, "counted", 0, 1), write(f.owner, "a", 0, 2))
	count.Store(0)
	f.commit(write(f.owner, "counted", 1, 1))
	f.equal("requests", count.Load(), 1)
	must(f.db.Index(t.Context()))
	f.equal("published after Index with the same URL", f.published(), "map[]")
	f.equal("the refusal names the command", strings.Contains(fmt.Sprint(f.register()), "troupe migrate"), true)
	_, err := f.db.ShardEvents(t.Context(), f.owner.Shard, 0, 1)
	f.equal("ShardEvents is refused", errors.Is(err, errors.ErrUnsupported), true)

	must(0, f.db.CommitAll(t.Context(), together("x", write(f.owner, "a", 2, 1), write(f.owner, "b", 0, 1))))
	f.commit(write(f.owner, "a", 3, 1))
	must(k.open(t).Index(t.Context()))
	f.equal("registration", f.register(), nil)
	f.commit(write(f.owner, "b", 1, 1)) // by the process that still has the setting
	f.equal("published", f.published(), "map[a:[1 2 3 4] b:[1 2] counted:[1 2]]")
	f.equal("head", must(f.db.ListProjections(t.Context(), f.ring.Cluster))[0].Head, 8)
}

// feedsOffKeepTimes publishes events from the entity's partition, from its archive, and from a staged write.
func (k keyspace) feedsOffKeepTimes(t *testing.T) {
	f := newFixture(t, (k + noFeeds).open(t))
	var committed [][2]time.Time // by sequence number
	for _, events := range []int64{600, 3, 5000, 1, 2} {
		began := time.Now()
		f.commit(write(f.owner, "a", int64(len(committed)), events))
		committed = append(committed, slices.Repeat([][2]time.Time{{began.Add(-5 * time.Millisecond), time.Now()}}, int(events))...)
		time.Sleep(50 * time.Millisecond)
	}
	must(k.open(t).Index(t.Context()))
	for position := int64(0); position < int64(len(committed)); {
		page := must(f.db.ReadEvents(t.Context(), f.ring, []driver.Offset{{Shard: "singleton", Position: position}}, driver.MaxPage))[0]
		f.equal("more events", len(page) > 0, true)
		for _, e := range page {
			if within := committed[e.Seq-1]; e.Time.Before(within[0]) || e.Time.After(within[1]) {
				t.Fatalf("event %d has the time %v, want one in %v", e.Seq, e.Time, within)
			}
			position = e.Position
		}
	}
	f.erase("a", int64(len(committed)))
	f.equal("archived events after the erasure", f.count("archive", `type = 't' AND id = 'a' AND part = 'event' AND bucket IN (0, 1, 10, 20)`), 0)
}

// feedsOffPausedCommit has a commit that was planned without a feed arrive after Index has ended.
func (k keyspace) feedsOffPausedCommit(t *testing.T) {
	f := newFixture(t, k.open(t))
	f.commit(write(f.owner, "a", 0, 1))
	resume := (k + noFeeds).pause(t, "a", func(db *cassandra.Store) error {
		return db.Commit(t.Context(), batch("paused", 1, write(f.owner, "a", 1, 1)))
	})
	must(f.db.Index(t.Context()))
	f.equal("registration and commit", []error{f.register(), resume()}, []error{nil, nil})
	f.equal("published", f.published(), "map[a:[1 2]]")
}

// feedsOffPausedFirstCommit has an entity that Index cannot find yet. Its claim must precede the decision not to publish.
func (k keyspace) feedsOffPausedFirstCommit(t *testing.T) {
	f := newFixture(t, k.open(t))
	resume := (k + noFeeds).pause(t, "a", func(db *cassandra.Store) error {
		return db.Commit(t.Context(), batch("paused", 1, write(f.owner, "a", 0, 1)))
	})
	must(f.db.Index(t.Context()))
	f.equal("registration and commit", []error{f.register(), resume()}, []error{nil, nil})
	f.equal("published", f.published(), "map[a:[1]]")
}

func (k keyspace) feedsOffErasure(t *testing.T) {
	f := newFixture(t, k.open(t))
	f.commit(write(f.owner, "copied", 0, 2))
	f.db = (k + noFeeds).open(t)
	f.commit(write(f.owner, "copied", 2, 1), write(f.owner, "never", 0, 1))
	f.erase("copied", 3)
	deletion := write(f.owner, "never", 1, 1) // leaves an unpublished event
	deletion.Snapshot = &driver.Snapshot{Record: driver.Record{Seq: 2, Name: "s"}, Origin: 2}
	f.commit(deletion)
	_, purged, err := f.db.Purge(t.Context(), f.ring, "", 10, time.Now())
	f.equal("purged", must(purged, err), 2)
	f.equal("released", must(f.db.ReleaseEvents(t.Context(), f.ring, 10)), 2)
	f.equal("copies", f.published(), "map[]")
}

func (k keyspace) feedsStayOn(t *testing.T) {
	f := newFixture(t, (k + noFeeds).open(t))
	must(0, f.register())
	f.commit(write(f.owner, "a", 0, 1))
	f.equal("published", f.published(), "map[a:[1]]")
}

// openBlocked returns a store that cannot append to the feeds 0 and 1 while blocked is set.
func (k keyspace) openBlocked(t *testing.T, blocked *atomic.Bool) *cassandra.Store {
	return (k + sharedFeeds).openFaulty(t, func(request []byte) servertest.Fault {
		if blocked.Load() && bytes.Contains(request, []byte("\x04feed")) && !bytes.Contains(request, []byte("unpublished")) {
			return servertest.LoseRequest
		}
		return servertest.Deliver
	})
}

func logCluster(t *testing.T, name string, stores []*cassandra.Store) *troupetest.Cluster[*entity.Client[int]] {
	join := func(n *troupe.Node) (*entity.Client[int], error) { return logs.Join(n, entity.Sharding{Shards: 12}) }
	return troupetest.New(t, len(stores), join, func(i int, cfg *troupe.Config) {
		cfg.Name, cfg.Store, cfg.NoFastFailover, cfg.Log = name, stores[i], true, slog.New(slog.DiscardHandler)
	})
}

// deferredFeeds has a node acknowledge commands that it cannot publish. CatchUp on another node must cover them.
func (k keyspace) deferredFeeds(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var blocked atomic.Bool
	f := newFixtureOf(t, (k + sharedFeeds).open(t), "log")
	f.ring.Cluster = rand.Text()
	cluster, check := logCluster(t, f.ring.Cluster, []*cassandra.Store{f.db, k.openBlocked(t, &blocked)}), newEventCheck(t)
	must(projection.Join(cluster.Node(1), cluster.App(1), check.config("p")))
	p := must(projection.Join(cluster.Node(0), cluster.App(0), check.config("p")))
	var signals atomic.Int32
	cluster.App(1).Feed().Watch(func([]string) { signals.Add(1) })
	blocked.Store(true)
	for i := range 36 { // one each: once the publisher has given up on a row, its entity waits for the feed
		must(note(ctx, cluster.App(0), fmt.Sprint(i), nil))
	}
	must(0, p.CatchUp(ctx))
	f.equal("projected", check.count(), 36)
	blocked.Store(false)
	eventually(t, "the workers were signalled", true, func() any { return signals.Load() > 0 })
	eventually(t, "hints", 0, func() any { return f.hints("ready", "") })
	f.equal("published once", must(p.Status(ctx)).Head, 36)
	f.equal("feeds", len(must(f.db.Offsets(ctx, driver.ProjectionID{Cluster: f.ring.Cluster, Name: "p"}))), 2)
}

// feedOutage lasts until the publisher has given up. The entity's next command then waits for the feed, as every command does
// by default. Other entities go on, and afterwards each event is published once and in order.
func (k keyspace) feedOutage(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var blocked atomic.Bool
	cluster, check := logCluster(t, rand.Text(), []*cassandra.Store{k.openBlocked(t, &blocked)}), newEventCheck(t)
	client := cluster.App(0)
	p := must(projection.Join(cluster.Node(0), client, check.config("p")))
	shows := func(kind troupe.WaitKind) func() any {
		return func() any {
			return slices.ContainsFunc(cluster.Node(0).Why().Waits, func(w troupe.Wait) bool { return w.What == kind })
		}
	}
	blocked.Store(true)
	must(note(ctx, client, "early", nil))
	eventually(t, "/why has the failure", true, shows("feed"))
	second := make(chan error, 1)
	go func() {
		_, err := note(ctx, client, "early", nil)
		second <- err
	}()
	eventually(t, "/why has the waiting command", true, shows("commit"))
	must(note(ctx, client, "late", nil))
	blocked.Store(false)
	must(0, <-second)
	must(note(ctx, client, "late", nil))
	must(0, p.CatchUp(ctx))
	if head := must(p.Status(ctx)).Head; check.count() != 4 || head != 4 {
		t.Errorf("%d events are published and %d projected; want 4", head, check.count())
	}
}

// deferredCrash loses a process whose queues hold events, a delivered message and an erasure.
func (k keyspace) deferredCrash(t *testing.T) {
	var blocked atomic.Bool
	blocked.Store(true)
	f := newFixture(t, k.openBlocked(t, &blocked))
	f.db.DeferFeeds(t.Context(), f.ring, func(string) {})
	for i := range int64(3) {
		w := write(f.owner, "a", i, 1)
		w.Mail = outbox(text("recipient", fmt.Sprint(i)))
		f.commit(w, write(f.owner, "erased", i, 1))
	}
	f.erase("erased", 3)
	f.equal("before the crash", []any{f.inbox("recipient"), f.published()}, "[0 1 2 map[]]")
	must(0, f.db.Close())
	f.db = k.open(t)
	var signalled atomic.Value
	f.db.DeferFeeds(t.Context(), f.ring, func(feed string) { signalled.Store(feed) })
	released := 0
	eventually(t, "after scans", "3 map[a:[1 2 3]]", func() any {
		released += must(f.db.ReleaseEvents(t.Context(), f.ring, 10))
		return fmt.Sprint(released, f.published())
	})
	f.equal("messages and outbox rows", []any{f.inbox("recipient"), f.rows("erased", "outbox")}, "[0 1 2 0]")
	f.equal("the feed that the scan has signalled", signalled.Load(), "1")
}

// signalAfterTheAppend reads a feed only when it is signalled, as a worker does between its rare polls.
func (k keyspace) signalAfterTheAppend(t *testing.T) {
	db, r := (k + "&feeds=log:1").open(t), driver.TypeID{Cluster: rand.Text(), Type: "log"}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	client := logCluster(t, r.Cluster, []*cassandra.Store{db}).App(0)
	var sawAll atomic.Bool
	client.Feed().Watch(func(feeds []string) {
		if events, _ := db.ShardEvents(ctx, r.Shard(feeds[0]), 0, 100); len(events) == 20 {
			sawAll.Store(true)
		}
	})
	for i := range 20 {
		must(note(ctx, client, fmt.Sprint(i%4), nil))
	}
	eventually(t, "a signal has followed the last append", true, func() any { return sawAll.Load() })
}

func (k keyspace) newEntity(t *testing.T) {
	var count requestCount
	f, former := newFixture(t, k.openWith(t, count.configure)), k.open(t)
	old := f.owner
	rejected := driver.Write{Ownership: old, Entity: "rejected", Results: []driver.Result{{Key: "key:k", TTL: time.Hour}}}
	must(0, former.Commit(t.Context(), batch("old", 1, write(old, "stored", 0, 2), rejected)))
	f.takeOver()
	afterANewOne := func(id string) driver.History {
		f.load(rand.Text(), 0)
		return must(f.db.Load(t.Context(), f.ring, []driver.Query{{Entity: id, Limit: 9, Epoch: f.owner.Epoch, Key: "key:k", ListKeys: 1}}))[0]
	}
	f.equal("result, known to be missing", afterANewOne("counted").Result != nil, true)
	f.equal("requests", count.Load(), 1)
	f.equal("events", len(afterANewOne("stored").Events), 2)
	f.equal("result, left to be read", afterANewOne("rejected").Result == nil, true)
	err := former.Commit(t.Context(), batch("old", 2, write(old, "counted", 0, 1)))
	f.equal("fenced", errors.Is(err, store.ErrStaleEpoch), true)
}

// snapshotAlone replaces a snapshot at the same sequence number, with a small one and with the largest.
func (k keyspace) snapshotAlone(t *testing.T) {
	f, db := newFixture(t, k.open(t)), k.open(t)
	f.commit(write(f.owner, "a", 0, 5))
	for i, size := range []int{10, 20, 8 << 20, 30} {
		w := driver.Write{Ownership: f.owner, Entity: "a", After: 5, Prune: int64(i)}
		w.Snapshot = &driver.Snapshot{Record: driver.Record{Seq: 5, Name: fmt.Sprint("s", i), Data: bytes.Repeat([]byte{byte(i)}, size)}}
		f.retry(func(ctx context.Context) error { return db.Commit(ctx, batch("w", 1, w)) })
		got := f.load("a", 0)
		f.equal("snapshot", []any{got.Head, got.Snapshot.Name, bytes.Equal(got.Snapshot.Data, w.Snapshot.Data)}, []any{5, w.Snapshot.Name, true})
		f.equal("kept events", len(must(db.Load(t.Context(), f.ring, []driver.Query{{Entity: "a", Limit: 9}}))[0].Events), 5-i)
	}
}

// largeState has nodes store a snapshot of 7 MB after a command, and replace it after a replay under another name.
func (k keyspace) largeState(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	db, cluster := (k + "&feeds=text:1").open(t), rand.Text()
	for i, start := range []struct {
		stateName        string
		emitted, applied int
	}{{"v1", 1000, 1000}, {"v1", 0, 0}, {"v2", 0, 1000}, {"v2", 1, 1}} {
		var applied atomic.Int64
		texts := entity.EventSourced("text", func(s *[]byte, e any) {
			applied.Add(1)
			*s = append(*s, make([]byte, e.(int))...)
		}, entity.Event[int]("grown"), entity.StateName(start.stateName))
		grow := entity.Method(texts, "grow", func(s *[]byte, c entity.Ctx, events int) (int, error) {
			for range events {
				c.Emit(7000)
			}
			return len(*s), nil
		})
		node := must(troupe.Start(ctx, besideOthers(troupe.Config{Name: cluster, Store: db, NoFastFailover: true, Log: slog.New(slog.DiscardHandler)})))
		t.Cleanup(node.Kill)
		size := must(grow(ctx, must(texts.Join(node, entity.Sharding{Shards: 1})), "a", start.emitted))
		must(0, node.Leave(ctx))
		if size < 7_000_000 || int(applied.Load()) != start.applied {
			t.Errorf("start %d: %d bytes after %d events; want 7 MB after %d", i, size, applied.Load(), start.applied)
		}
	}
}
