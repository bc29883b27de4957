//go:build acceptance

package cassandra_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/store/driver"
)

// TestReplicas freezes each server in turn, cuts one off and kills one, while entities count. No count
// may be lost or repeated, and no call may wait for long.
func TestReplicas(t *testing.T) {
	if !*replicas {
		t.Skip("run make cassandra-replicas")
	}
	const entities, limit = 8, 3 * time.Second
	servers := servertest.StartCassandraCluster(t, 3)
	k := keyspace("cassandra://" + servers[0].Address + "/test?replication=3")
	node := k.node(t)
	client, counts := must(counters.Join(node)), make([]int, entities)
	load := func(length time.Duration, fault func()) time.Duration {
		var all sync.WaitGroup
		longest, end := make([]time.Duration, entities), time.Now().Add(length)
		for i := range entities {
			all.Go(func() {
				for ; time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
					counts[i]++
					ctx, cancel := context.WithTimeout(entity.WithKey(t.Context(), fmt.Sprint(counts[i])), 2*time.Minute)
					began := time.Now()
					got, err := add(ctx, client, fmt.Sprint(i), 1)
					cancel()
					if longest[i] = max(longest[i], time.Since(began)); got != counts[i] || err != nil {
						t.Errorf("call %d of entity %d = %d, %v", counts[i], i, got, err)
						return
					}
				}
			})
		}
		time.Sleep(time.Second)
		fault()
		all.Wait()
		return slices.Max(longest)
	}
	check := func(what string, length time.Duration, fault func()) {
		longest := load(length, fault)
		if t.Logf("%s: the longest call took %v", what, longest.Round(time.Millisecond)); longest > limit {
			t.Errorf("%s: a call took more than %v", what, limit)
		}
	}
	load(10*time.Second, func() {}) // lets the servers compile their code
	for i, s := range servers {
		check(fmt.Sprint("server ", i, " frozen"), 15*time.Second, func() { s.Signal(t, syscall.SIGSTOP) })
		check(fmt.Sprint("server ", i, " resumed"), 10*time.Second, func() { s.Signal(t, syscall.SIGCONT) })
	}
	var heal func()
	check("server 1 partitioned", 15*time.Second, func() { heal = servers[1].Isolate() })
	check("server 1 reconnected", 10*time.Second, heal)
	check("server 0 killed", 6*time.Second, servers[0].Kill)
	select {
	case <-node.Done():
		t.Error("the node has ended")
	default:
	}
}

// TestReplicasAfterMissedDeletions moves rows to the archive while a server is cut off. If a condition reads one of
// them, every transaction fails at once with a read timeout, until that server has caught up.
func TestReplicasAfterMissedDeletions(t *testing.T) {
	if !*replicas {
		t.Skip("run make cassandra-replicas")
	}
	servers := servertest.StartCassandraCluster(t, 3)
	db := keyspace("cassandra://" + servers[0].Address + "/test?replication=3").open(t)
	f := &fixture{TB: t, owner: driver.Ownership{Shard: ring.Shard("1"), Epoch: driver.Epoch{Term: 1}}}
	f.retry(func(ctx context.Context) error { return db.Claim(ctx, f.owner) })
	var head, failures int64
	commit := func(events int64) {
		b := batch("w", 1, write(f.owner, "a", head, events), write(f.owner, "b", head, events))
		f.retry(func(ctx context.Context) error {
			began := time.Now()
			err := db.Commit(ctx, b)
			if _, timeout := errors.AsType[*gocql.RequestErrReadTimeout](err); timeout && time.Since(began) < time.Second {
				failures++
			}
			return err
		})
		head += events
	}
	for range 2 {
		commit(600)
		heal := servers[1].Isolate()
		commit(1)
		commit(1)
		time.Sleep(7 * time.Second) // the messages to the server expire
		heal()
		for range 30 {
			commit(1)
		}
	}
	f.equal("immediate read timeouts", failures, 0)
}

// TestReplicasReadPastMissedDeletions has the same fault for reads with a limit or with pages.
func TestReplicasReadPastMissedDeletions(t *testing.T) {
	if !*replicas {
		t.Skip("run make cassandra-replicas")
	}
	servers := servertest.StartCassandraCluster(t, 3)
	f := newFixture(t, keyspace("cassandra://"+servers[0].Address+"/test?replication=3").open(t))
	failures := map[string]int{}
	request := func(name string, do func(context.Context) error) {
		f.retry(func(ctx context.Context) error {
			began := time.Now()
			err := do(ctx)
			if _, timeout := errors.AsType[*gocql.RequestErrReadTimeout](err); timeout && time.Since(began) < time.Second {
				failures[name]++
			}
			return err
		})
	}
	remove := func(key string) {
		request("Delete", func(ctx context.Context) error {
			e, err := f.db.Get(ctx, f.owner.Shard, key)
			if err == nil {
				_, err = f.db.Delete(ctx, f.owner, key, e.Revision)
			}
			return err
		})
	}
	for i, key := range []string{"a", "b", "c", "d", "e", "f"} {
		must(f.db.Put(t.Context(), f.owner, key, 0, []byte(key)))
		f.commit(f.mail("e", outbox(reminder("e", key, int64(i+1)))))
	}
	heal := servers[1].Isolate()
	remove("a")
	remove("d")
	f.commit(f.mail("e", driver.Mail{Acks: acks(f.receive("e")[1:4])}))
	time.Sleep(7 * time.Second) // the messages to the server expire
	heal()
	for began := time.Now(); time.Since(began) < 8*time.Second; {
		request("Receive", func(ctx context.Context) error {
			pages, err := f.db.Receive(ctx, f.ring, []string{"e"}, time.Now().UnixMicro())
			if err == nil {
				f.equal("reminders", len(pages[0].Messages), 3)
			}
			return err
		})
		request("List", func(ctx context.Context) error {
			page, err := f.db.List(ctx, f.owner.Shard, "", 1)
			if err == nil {
				f.equal("first key", page[0].Key, "b")
			}
			return err
		})
	}
	remove("e")
	f.equal("immediate read timeouts", failures, map[string]int{})
}

// TestReplicasUnderAWorkload ends with a quorum that includes a replica which was away for a minute. That one
// has missed the deletions of hints.
func TestReplicasUnderAWorkload(t *testing.T) {
	if !*replicas {
		t.Skip("run make cassandra-replicas")
	}
	servers := servertest.StartCassandraCluster(t, 3)
	k := keyspace("cassandra://" + servers[0].Address + "/test?replication=3")
	k.open(t)
	k += "&feeds=log:2" // the other type has a feed for each shard
	k.runWorkload(t, entity.Sharding{Shards: 12}, func() {
		for i, away := range []time.Duration{8 * time.Second, 8 * time.Second, time.Minute} {
			servers[i].Signal(t, syscall.SIGSTOP)
			time.Sleep(away)
			servers[i].Signal(t, syscall.SIGCONT)
			time.Sleep(10 * time.Second)
		}
		servers[1].Kill()
		time.Sleep(5 * time.Second)
	})
}
