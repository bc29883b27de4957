//go:build acceptance

package cassandra_test

import (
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

	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/driver"
)

// slowKnownFaults continues knownFaults with timeouts, contention, missed repairs and mass deletions.
func (k keyspace) slowKnownFaults(t *testing.T) {
	if !*large {
		t.Skip("run make cassandra-large")
	}
	t.Run("AppliedButTimedOut", k.appliedButTimedOut)
	t.Run("WriteAfterAFailedOne", k.writeAfterAFailedOne)
	t.Run("ContendedPartition", k.contendedPartition)
	t.Run("ResurrectedRows", k.resurrectedRows)
	t.Run("MassPurge", k.massPurge)
	t.Run("QueueWithoutAConsumer", k.queueWithoutAConsumer)
}

// appliedButTimedOut loses the answer to each request's transaction, while the driver is set to retry. The
// transaction must not be reported as refused, and its repetition must not apply it again.
func (k keyspace) appliedButTimedOut(t *testing.T) {
	var lose atomic.Bool
	f := newFixture(t, k.openWith(t, func(c *gocql.ClusterConfig) {
		c.ProtoVersion, c.DefaultIdempotence, c.RetryPolicy = 4, true, &gocql.SimpleRetryPolicy{NumRetries: 3}
		c.Dialer = servertest.CQLFaults(func([]byte) servertest.Fault {
			if lose.Swap(false) {
				return servertest.LoseAnswer
			}
			return servertest.Deliver
		})
	}))
	// Each request returns a first token, revision or lock.
	twice := func(what string, request func() (any, error)) {
		lose.Store(true)
		_, err := request()
		f.equal(what+" has an unknown outcome", errors.Is(err, store.ErrUnknown), true)
		f.equal(what+" when repeated", must(request()), 1)
	}
	ctx := t.Context()
	twice("Acquire", func() (any, error) {
		h, err := f.db.Acquire(ctx, f.ring.Cluster, "owner", time.Minute)
		return h.Token, err
	})
	twice("AcquireRingLease", func() (any, error) {
		return f.db.AcquireRingLease(ctx, f.ring, driver.RingLease{Runner: "r"}, time.Minute)
	})
	twice("LockShards", func() (any, error) {
		held, err := f.db.LockShards(ctx, f.ring, "r", 1, []string{"2"})
		return len(held), err
	})
	twice("Put", func() (any, error) { return f.db.Put(ctx, f.owner, "key", 0, []byte("value")) })
}

// writeAfterAFailedOne must leave no gap in the journal, also when the failed write arrives late.
func (k keyspace) writeAfterAFailedOne(t *testing.T) {
	f := newFixture(t, k.open(t))
	f.commit(write(f.owner, "a", 0, 1))
	resume := k.pause(t, "a", func(db *cassandra.Store) error {
		return db.Commit(t.Context(), batch("late", 1, write(f.owner, "a", 1, 2)))
	})
	err := f.db.Commit(t.Context(), batch("w", 2, write(f.owner, "a", 3, 1)))
	f.equal("refused beyond the head", errors.Is(err, store.ErrConflict), true)
	f.commit(write(f.owner, "a", 1, 1))
	f.equal("refused when late", errors.Is(resume(), store.ErrConflict), true)
	h := f.load("a", 0)
	f.equal("head, events and feed", []any{h.Head, len(h.Events), len(f.feed())}, "[2 2 2]")
}

// contendedPartition has 32 callers in two processes send to one entity, and race for one lease.
func (k keyspace) contendedPartition(t *testing.T) {
	const callers, each = 32, 5
	f := newFixture(t, k.open(t))
	processes := []*fixture{f, {TB: t, db: k.open(t), ring: f.ring}}
	var holders atomic.Int32
	var all sync.WaitGroup
	for i := range callers {
		all.Go(func() {
			p := processes[i%2]
			for n := range each {
				p.send(text("a", fmt.Sprint(i, "/", n)))
			}
			p.retry(func(ctx context.Context) error {
				_, err := p.db.Acquire(ctx, f.ring.Cluster, fmt.Sprint(i), time.Minute)
				if err == nil {
					holders.Add(1)
				}
				if _, held := errors.AsType[*store.HeldError](err); held {
					return nil
				}
				return err
			})
		})
	}
	all.Wait()
	bySender := map[string]string{}
	for m := range strings.FieldsSeq(f.inbox("a")) {
		sender, n, _ := strings.Cut(m, "/")
		bySender[sender] += n
	}
	for i := range callers {
		f.equal(fmt.Sprint("messages of sender ", i), bySender[fmt.Sprint(i)], "01234")
	}
	f.equal("holders", holders.Load(), 1)
	eventually(t, "pending", callers*each, f.pending)
}

// resurrectedRows brings back the rows and hints of handled messages, as a replica does that has missed their
// deletion for longer than gc_grace_seconds.
func (k keyspace) resurrectedRows(t *testing.T) {
	f := newFixture(t, k.open(t))
	s := f.db.Session()
	f.send(slices.Repeat([]driver.Message{text("a", "handled")}, 10)...)
	f.send(delayed("a", "fired", 1))
	hints := must(s.Query(`SELECT * FROM $keyspace.troupe_ready WHERE cluster = ? AND class = 'ready' AND lane IN ?`, f.ring.Cluster, f.lanes("ready")).Iter().SliceMap())
	rows := must(s.Query(`SELECT part, key, seq, name, data, checksum FROM $keyspace.troupe_records`+ofEntity+` AND part IN ('message', 'timer')`, f.ring.Cluster, "a").Iter().SliceMap())
	f.equal("hints and rows", []int{len(hints), len(rows)}, "[11 11]")
	f.commit(f.mail("a", driver.Mail{Acks: acks(f.receive("a"))}))

	for _, h := range hints {
		must(0, s.Query(`INSERT INTO $keyspace.troupe_ready (cluster, class, lane, due, id, entity, nonce, value) VALUES (?,'ready',?,?,?,?,?,?)`,
			f.ring.Cluster, h["lane"], h["due"], h["id"], h["entity"], h["nonce"], h["value"]).Exec())
	}
	eventually(t, "pending after the hints have returned", 0, f.pending)
	for _, r := range rows {
		must(0, s.Query(`INSERT INTO $keyspace.troupe_records (kind, cluster, type, id, part, key, seq, name, data, checksum) VALUES ('entity',?,'t','a',?,?,?,?,?,?)`,
			f.ring.Cluster, r["part"], r["key"], r["seq"], r["name"], r["data"], r["checksum"]).Exec())
	}
	f.send(text("a", "new"))
	f.equal("inbox and pending after the rows have returned", []any{f.inbox("a"), f.pending()}, "[new 1]")
}

// massPurge removes more entities at once than a read may skip tombstones.
func (k keyspace) massPurge(t *testing.T) {
	const entities = 1000
	f := newFixture(t, k.open(t))
	writes := []driver.Write{f.state("kept", 0)}
	for i := range entities {
		deletion := f.state(fmt.Sprint(i), 0)
		deletion.Snapshot.Origin = 1
		writes = append(writes, deletion)
	}
	for some := range slices.Chunk(writes, 100) {
		f.commit(some...)
	}
	eventually(t, "entities", "[{kept false}] <nil>", func() any {
		_, _, _ = f.db.Purge(t.Context(), f.ring, "", entities, time.Now()) // the tombstones of the current second count
		return fmt.Sprint(f.db.Entities(t.Context(), f.ring, "", 2))
	})
}

// queueWithoutAConsumer keeps sending to an entity whose messages all fail, and are then discarded.
func (k keyspace) queueWithoutAConsumer(t *testing.T) {
	f, ctx := newFixture(t, k.open(t)), t.Context()
	fail := func(data string) driver.Message {
		f.send(text("a", data))
		must(0, f.db.RecordFailure(ctx, f.ring.Cluster, f.receive("a")[0], true, 0))
		var letters []driver.Message
		f.retry(func(ctx context.Context) (err error) {
			letters, err = f.db.DeadLetters(ctx, f.ring.Cluster, 0, 10)
			return err
		})
		return letters[len(letters)-1]
	}
	fail("kept")
	for range 300 {
		f.equal("discarded", must(f.db.RemoveDeadLetter(ctx, f.ring.Cluster, fail("discarded").ID, false, 0)), true)
	}
	f.equal("inbox, dead letters and pending", []any{f.inbox("a"), f.rows("a", "dead"), f.pending()}, "[ 1 0]")
}
