//go:build acceptance

package cassandra_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// churn passes messages through an entity, and replaces its reminder.
func (f *fixture) churn(id string, replacements, messagesEach int) {
	for range replacements {
		f.send(slices.Repeat([]driver.Message{text(id, "m")}, messagesEach)...)
		page := f.receive(id)
		f.equal("received", len(page), messagesEach)
		next := reminder(id, "r", time.Now().Add(time.Hour).UnixMicro())
		f.commit(f.mail(id, driver.Mail{Acks: acks(page), Cancels: []string{"r"}, Outbox: []driver.Message{next}}))
	}
}

// deletedMessages deletes more rows than a read may skip tombstones.
func (k keyspace) deletedMessages(t *testing.T) {
	f := newFixture(t, k.open(t))
	f.churn("a", 250, 2)
	f.equal("messages, reminders and hints", []any{f.rows("a", "message"), f.rows("a", "timer"), f.pending()}, "[0 1 1]")
}

func (k keyspace) manyReminders(t *testing.T) {
	f, n := newFixture(t, k.open(t)), size(600, 10_000)
	var set, cancel driver.Mail
	for i := range n {
		name := fmt.Sprint(i)
		set.Cancels, set.Outbox = append(set.Cancels, name), append(set.Outbox, reminder("a", name, int64(1+i)))
		if i%2 == 1 {
			cancel.Cancels = append(cancel.Cancels, name)
		}
	}
	f.commit(f.mail("a", set))
	f.db = k.open(t) // without a cache
	f.commit(f.mail("a", cancel))
	f.db = k.open(t)
	next := 0
	for page := f.receive("a"); len(page) > 0; page = f.receive("a") {
		for _, m := range page {
			f.equal("reminder", m.Reminder, next)
			next += 2
		}
		f.commit(f.mail("a", driver.Mail{Acks: acks(page)}))
	}
	f.equal("end", next, n)
	eventually(t, "pending", 0, f.pending)
}

// interrupted returns a fixture whose commits fail once they have used up an allowance of transactions.
func (k keyspace) interrupted(t *testing.T, typ string) (f *fixture, commit func(w driver.Write, transactions int64) error) {
	var left atomic.Int64
	db := k.openFaulty(t, func(request []byte) servertest.Fault {
		if isTransaction(request, "") && left.Add(-1) < 0 {
			return servertest.LoseRequest
		}
		return servertest.Deliver
	})
	return newFixtureOf(t, k.open(t), typ), func(w driver.Write, transactions int64) error {
		left.Store(transactions)
		return db.Commit(t.Context(), batch("w", 1, w))
	}
}

// manyRecipients can only succeed if every repetition advances.
func (k keyspace) manyRecipients(t *testing.T) {
	f, commit := k.interrupted(t, "t")
	w := f.mail("sender", driver.Mail{})
	for i := range size(300, 5000) {
		w.Mail.Outbox = append(w.Mail.Outbox, text(fmt.Sprint(i), "once"))
	}
	f.retry(func(context.Context) error { return commit(w, 200) })
	for _, m := range w.Mail.Outbox {
		f.equal("inbox "+m.Entity, f.inbox(m.Entity), "once")
	}
}

// largeWrite is a workflow's compaction and its result for many parents, beyond Cassandra's largest mutation.
func (k keyspace) largeWrite(t *testing.T) {
	f, commit := k.interrupted(t, "workflow.w")
	megabyte := bytes.Repeat([]byte("x"), driver.MaxValue)
	f.commit(write(f.owner, "run", 0, 1))
	w := write(f.owner, "run", 2, int64(size(20, 10_000)))
	w.After, w.Prune, w.Snapshot = 1, 2, &driver.Snapshot{Record: driver.Record{Seq: 2, Name: "s"}, Origin: 2}
	for i := range size(17, 40) {
		w.Events[i].Data = megabyte
	}
	for i := range size(3, 100) {
		w.Mail.Outbox = append(w.Mail.Outbox, text(fmt.Sprint(i), string(megabyte)))
	}
	f.equal("interrupted", errors.Is(commit(w, 3), store.ErrUnknown), true)
	f.equal("visible meanwhile", []int{len(f.load("run", 0).Events), len(f.receive("0"))}, "[1 0]")
	f.retry(func(context.Context) error { return commit(w, 5) })
	next := write(f.owner, "run", w.Head(), 1)
	f.commit(next)
	want := slices.Concat(w.Events, next.Events)
	for len(want) > 0 {
		page := f.load("run", want[0].Seq-1).Events
		same := slices.EqualFunc(page, want[:len(page)], func(a, b driver.Record) bool { return a.Seq == b.Seq && bytes.Equal(a.Data, b.Data) })
		f.equal(fmt.Sprint("events from ", want[0].Seq), same && len(page) > 0, true)
		want = want[len(page):]
	}
	for _, m := range w.Mail.Outbox {
		f.equal("result for "+m.Entity, f.inbox(m.Entity) == string(megabyte), true)
	}
	f.equal("events and outbox rows in the partition", []int{f.rows("run", "event"), f.rows("run", "outbox")}, "[1 0]")
}

// abandonedWrite replaces a write whose pieces are all staged, with another large one.
func (k keyspace) abandonedWrite(t *testing.T) {
	f, commit := k.interrupted(t, "t")
	f.load("a", 0)
	w := write(f.owner, "a", 0, 2500)
	w.Mail = outbox(text("left", "abandoned"))
	f.equal("interrupted", errors.Is(commit(w, 3), store.ErrUnknown), true)
	f.equal("staged rows", []int{f.rows("a", "event"), f.rows("a", "outbox")}, "[2500 3]")
	f.takeOver()
	w = write(f.owner, "a", 0, 2100)
	w.Mail = outbox(text("left", "sent"))
	f.commit(w)
	f.equal("stored", []any{f.rows("a", "event"), len(f.feed()), f.rows("a", "outbox"), f.inbox("left")}, "[2100 2100 0 sent]")
}

// growingIndex lists more entities than the first lanes hold. Lanes close in the background, so it adds
// entities until that has happened, and then checks that a closed lane gets no more.
func (k keyspace) growingIndex(t *testing.T) {
	f, capacity := newFixture(t, k.open(t)), size(16, 500)
	f.db.SetLaneCapacity(capacity)
	var want []string
	add := func() {
		var writes []driver.Write
		for range capacity / 8 {
			want = append(want, fmt.Sprint(len(want)))
			writes = append(writes, write(f.owner, want[len(want)-1], 0, 1))
		}
		f.commit(writes...)
	}
	sizes := func() (all []int) {
		for _, lane := range f.lanes("keys t") {
			all = append(all, f.count("index", `class = 'keys t' AND lane = ?`, lane))
		}
		return all
	}
	for len(want) < 4*capacity {
		add()
	}
	eventually(t, "a hint in a further lane", true, func() any {
		add()
		return slices.ContainsFunc(sizes()[4:], func(n int) bool { return n > 0 })
	})
	f.db = k.open(t)
	f.db.SetLaneCapacity(capacity)
	closed := sizes()[:4]
	for range 64 {
		add()
	}
	f.equal("closed lanes", sizes()[:4], closed)
	f.equal("keys", f.keys(), slices.Sorted(slices.Values(want)))
	t.Logf("%d entities in lanes of %v", len(want), sizes())
	if *large && slices.Max(sizes()) > 2*capacity {
		t.Errorf("a lane has more than twice its capacity of %d", capacity)
	}
}

// erasure deletes an entity with archived events, and then purges it.
func (k keyspace) erasure(t *testing.T) {
	f, ctx := newFixture(t, k.open(t)), t.Context()
	reader := driver.ProjectionID{Cluster: f.ring.Cluster, Name: "p"}
	must(0, f.db.RegisterProjection(ctx, driver.Projection{ProjectionID: reader, Type: "t", Workers: 1}))
	created := write(f.owner, "a", 0, 600)
	created.Results = []driver.Result{{Key: driver.IDResult, TTL: time.Hour}}
	f.commit(created)
	f.commit(write(f.owner, "a", 600, 1))
	f.commit(driver.Write{Ownership: f.owner, Entity: "a", After: 601, Prune: 602, Snapshot: &driver.Snapshot{Record: driver.Record{Seq: 602, Name: "s"}, Origin: 602}})
	f.equal("released and retained", []int{must(f.db.ReleaseEvents(ctx, f.ring, 1000)), len(f.feed())}, "[0 601]")
	must(0, f.db.SaveOffsets(ctx, driver.Checkpoint{ProjectionID: reader, Generation: 1, Worker: f.owner, Offsets: []driver.Offset{{Shard: "1", Position: 601}}}))
	f.equal("released and retained", []int{must(f.db.ReleaseEvents(ctx, f.ring, 1000)), len(f.feed())}, "[601 0]")
	const buckets = ` AND type = 't' AND bucket IN (0,1,2,3,4)`
	f.equal("copies", []int{
		f.rows("a", "event"), f.rows("a", "outbox"), f.count("archive", `id = 'a' AND part = 'event'`+buckets),
		f.count("feed", `shard = '1'`+buckets), f.count("positions", `id = 'a'`+buckets), f.hints("pruned t", ""),
	}, make([]int, 6))

	purge := func() int {
		_, n, err := f.db.Purge(ctx, f.ring, "", 10, time.Now())
		return must(n, err)
	}
	sent := f.sends(text("a", "once"))
	must(0, f.db.Enqueue(ctx, sent))
	f.equal("purged with a message", purge(), 0)
	f.commit(driver.Write{Ownership: f.owner, Entity: "a", After: 602, Mail: driver.Mail{Acks: acks(f.receive("a"))}})
	f.equal("purged, and the floor", []any{purge(), f.load("a", 0).Floor}, "[1 602]")
	f.equal("exact ID", must(f.db.Results(ctx, f.ring, []driver.ResultQuery{{Entity: "a", Key: driver.IDResult}}))[0].Key, "")
	must(0, f.db.Enqueue(ctx, sent))
	f.send(text("a", "new"))
	again := write(f.owner, "a", 602, 1)
	again.After = 0
	f.commit(again)
	f.equal("the new entity", []any{f.inbox("a"), f.keys(), f.load("a", 0).Events, len(f.feed())}, []any{"new", "[a]", again.Events, 1})
}

// lostHints deletes the index, as a partial restore might.
func (k keyspace) lostHints(t *testing.T) {
	f := newFixture(t, k.open(t))
	w := write(f.owner, "a", 0, 1)
	w.Mail = outbox(text("b", "1"), reminder("a", "r", time.Now().Add(time.Hour).UnixMicro()))
	f.commit(w)
	for _, table := range []string{"ready", "index", "lanes"} {
		must(0, f.db.Session().Query("TRUNCATE $keyspace.troupe_"+table).Exec())
	}
	f.equal("before", []any{f.pending(), f.keys()}, "[0 []]")
	for range 2 {
		must(f.db.Index(t.Context()))
		f.equal("after", []any{f.pending(), f.keys(), len(f.feed())}, "[2 [a] 1]")
	}
}

// BenchmarkReceiveAfterDeletions compares an entity that has had 100,000 messages and 10,000 replaced
// reminders with a new one. The reads alternate, so other load affects both.
func BenchmarkReceiveAfterDeletions(b *testing.B) {
	k := startServer(b)
	f := newFixture(b, k.open(b))
	f.churn("used", 10_000, 10)
	f.churn("new", 1, 10)
	f.send(text("used", "m"), text("new", "m"))
	times := map[string][]time.Duration{}
	for range 501 {
		for _, id := range []string{"used", "new"} {
			began := time.Now()
			f.equal("messages", len(must(f.db.Receive(b.Context(), f.ring, []string{id}, began.Add(2*time.Hour).UnixMicro()))[0].Messages), 2)
			times[id] = append(times[id], time.Since(began))
		}
	}
	median := func(id string) float64 { return slices.Sorted(slices.Values(times[id]))[250].Seconds() }
	b.ReportMetric(median("used")/median("new"), "used/new")
}
