//go:build acceptance

package cassandra_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/servertest"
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

// TestReplicasWithAllFeatures ends with a quorum that includes a replica which was away for a minute. That one
// has missed the deletions of hints.
func TestReplicasWithAllFeatures(t *testing.T) {
	if !*replicas {
		t.Skip("run make cassandra-replicas")
	}
	servers := servertest.StartCassandraCluster(t, 3)
	k := keyspace("cassandra://" + servers[0].Address + "/test?replication=3")
	k.openFull(t)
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
