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
	"github.com/troupe-go/troupe/store/driver"
)

// repeat calls step with 0, 1 and so on, without a pause. stop returns the number of calls.
func repeat(t *testing.T, step func(ctx context.Context, n int64) error) (stop func() int64) {
	var stopped atomic.Bool
	var running sync.WaitGroup
	var n int64
	must(0, step(t.Context(), n))
	running.Go(func() {
		for n = 1; !stopped.Load(); n++ {
			err := step(context.Background(), n)
			if err != nil {
				t.Errorf("step %d: %v", n, err)
				return
			}
		}
	})
	stop = func() int64 {
		stopped.Store(true)
		running.Wait()
		return n
	}
	t.Cleanup(func() { stop() })
	return stop
}

// finishes fails the test if a request starves.
func (f *fixture) finishes(what string, request func(context.Context) error) {
	f.Helper()
	ctx, cancel := context.WithTimeout(f.Context(), time.Minute)
	defer cancel()
	err := request(ctx)
	if err != nil {
		f.Errorf("%s: %v", what, err)
	}
}

func (f *fixture) state(id string, after int64) driver.Write {
	return driver.Write{Ownership: f.owner, Entity: id, After: after, Snapshot: &driver.Snapshot{Record: driver.Record{Seq: after + 1, Name: "s"}}}
}

func delayed(to, data string, due int64) driver.Message {
	m := text(to, data)
	m.Due = due
	return m
}

func mustExist(existed bool, err error) error {
	if err == nil && !existed {
		return errors.New("not found")
	}
	return err
}

// busyOwner changes the mail of an entity that commits without a pause.
func (k keyspace) busyOwner(t *testing.T) {
	f, other := newFixture(t, k.open(t)), k.open(t)
	cluster := f.ring.Cluster
	f.commit(f.mail("a", outbox(text("a", "retried"), text("a", "dead"), reminder("a", "postponed", 1), reminder("a", "deleted", 2))))
	stored := f.receive("a")
	must(0, f.db.RecordFailure(t.Context(), cluster, stored[0], true, 0))
	letter := must(f.db.DeadLetters(t.Context(), cluster, 0, 1))[0]
	stop := repeat(t, func(ctx context.Context, n int64) error { return f.db.Commit(ctx, batch("w", 1, f.state("a", n))) })

	f.finishes("dead letter", func(ctx context.Context) error { return f.db.RecordFailure(ctx, cluster, stored[1], true, 0) })
	f.finishes("postponement", func(ctx context.Context) error { return f.db.PostponeReminder(ctx, cluster, stored[2], 4) })
	f.finishes("delayed message", func(ctx context.Context) error { return other.Enqueue(ctx, f.sends(delayed("a", "delayed", 3))) })
	f.finishes("deletion", func(ctx context.Context) error { return mustExist(other.DeleteReminder(ctx, f.ring, "a", "deleted")) })
	f.finishes("retry", func(ctx context.Context) error {
		return mustExist(other.RemoveDeadLetter(ctx, cluster, letter.ID, true, 1))
	})
	commits := stop()
	f.equal("head", f.load("a", 0).Head, commits)
	f.equal("inbox", f.inbox("a"), "retried delayed postponed")
	f.equal("dead letters", f.rows("a", "dead"), 1)
}

// busySender has an owner make commits that need long reads, while delayed messages keep arriving.
func (k keyspace) busySender(t *testing.T) {
	const reminders = 300
	f, other := newFixture(t, k.open(t)), k.open(t)
	w := write(f.owner, "a", 0, 600) // the next commit moves these to the archive
	for i := range reminders {
		w.Mail.Outbox = append(w.Mail.Outbox, reminder("a", fmt.Sprint(i), 1))
	}
	f.commit(w)
	stop := repeat(t, func(ctx context.Context, _ int64) error { return other.Enqueue(ctx, f.sends(delayed("a", "m", 2))) })

	w = write(f.owner, "a", 600, 1)
	w.Mail.Cancels = []string{"7"}
	f.finishes("commit", func(ctx context.Context) error { return f.db.Commit(ctx, batch("w", 1, w)) })
	sent := stop()
	f.equal("timers", f.rows("a", "timer"), reminders-1+sent)
}

// abandonedReservation has the owner commit while a caller is paused before its transaction, until that has
// happened once during a reservation.
func (k keyspace) abandonedReservation(t *testing.T) {
	f := newFixture(t, k.open(t))
	f.commit(f.mail("a", outbox(reminder("a", "deleted", 1))))
	var commits atomic.Int64
	var reserved atomic.Bool
	slow := k.openFaulty(t, func(request []byte) servertest.Fault {
		if isTransaction(request, "a") && !reserved.Load() {
			reserved.Store(must(f.db.Reserved(t.Context(), f.ring, "a")))
			must(0, f.db.Commit(t.Context(), batch("w", 1, f.state("a", commits.Load()))))
			commits.Add(1)
		}
		return servertest.Deliver
	})
	f.finishes("deletion", func(ctx context.Context) error { return mustExist(slow.DeleteReminder(ctx, f.ring, "a", "deleted")) })
	f.equal("reserved afterwards", must(f.db.Reserved(t.Context(), f.ring, "a")), false)
	f.equal("head and inbox", []any{f.load("a", 0).Head, f.inbox("a")}, []any{commits.Load(), ""})
}

// indexBesideABusyEntity commits without reservations or feeds before each transaction of Index on one
// entity, and after each read of the events of another.
func (k keyspace) indexBesideABusyEntity(t *testing.T) {
	f := newFixture(t, k.open(t))
	var mu sync.Mutex
	heads := map[string]int64{}
	commit := func(id string) {
		mu.Lock()
		defer mu.Unlock()
		must(0, f.db.CommitBasic(t.Context(), write(f.owner, id, heads[id], 1)))
		heads[id]++
	}
	commit("contended")
	commit("growing")
	outpaced := k.openWith(t, func(c *gocql.ClusterConfig) {
		c.ProtoVersion = 4
		c.Dialer = servertest.CQLFaults(func(request []byte) servertest.Fault {
			if isTransaction(request, "contended") {
				commit("contended")
			}
			return servertest.Deliver
		})
		c.QueryObserver = queryObserver(func(q gocql.ObservedQuery) {
			if strings.Contains(q.Statement, "part = 'event'") && slices.Contains(q.Values, any("growing")) {
				commit("growing")
			}
		})
	})
	f.finishes("Index", func(ctx context.Context) error {
		_, err := outpaced.Index(ctx)
		return err
	})
	must(f.db.Index(t.Context()))
	f.equal("keys", f.keys(), "[contended growing]")
	published := map[string]int64{}
	for _, e := range must(f.db.ReadEvents(t.Context(), f.ring, []driver.Offset{{Shard: "singleton"}}, driver.MaxPage))[0] {
		published[e.Entity]++
		f.equal("event of "+e.Entity, e.Seq, published[e.Entity])
	}
	f.equal("published events", published, heads)
}
