//go:build acceptance && unix

package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/examples/internal/faulttest"
	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra"
)

var replicas = flag.Bool("replicas", false, "run TestReplicas, which starts three Cassandra servers")

// failingWrites is set in the environment of nodes that lose 4 % of their writes or of the answers.
const failingWrites = "SHOP_TEST_FAILING_WRITES"

func init() {
	if os.Getenv(failingWrites) == "" {
		return
	}
	drivers.Stores["cassandra"] = drivers.Store{Open: func(ctx context.Context, url string) (store.Store, error) {
		return cassandra.Open(ctx, cassandra.Config{URL: url, Configure: func(c *gocql.ClusterConfig) {
			c.ProtoVersion, c.Dialer = 4, servertest.FailPercent(4)
		}})
	}}
}

func TestCassandraOrdersEndCorrectlyUnderFaults(t *testing.T) {
	url := "cassandra://" + servertest.StartCassandra(t).Address + "/shop?replication=1"
	buyOnCassandra(t, faulttest.Setup{Store: url, Placement: "coordinator"}, func(*market) {})
}

func TestCassandraOrdersSurviveACopy(t *testing.T) {
	to := "cassandra://" + servertest.StartCassandra(t).Address + "/shop?replication=1"
	buyAcrossACopy(t, faulttest.Setup{Store: pgtest.New(t).URL(), Placement: "ring"}, to, func(string) {})
}

// TestReplicas needs orders to be accepted during each fault.
func TestReplicas(t *testing.T) {
	if !*replicas {
		t.Skip("run make cassandra-replicas")
	}
	servers := servertest.StartCassandraCluster(t, 3)
	setup := func(placement string) faulttest.Setup {
		url := fmt.Sprintf("cassandra://%s/%s?replication=3&host=%s", servers[0].Address, placement, servers[1].Address)
		return faulttest.Setup{Store: url, Placement: placement}
	}
	t.Run("Frozen", func(t *testing.T) {
		buyOnCassandra(t, setup("coordinator"), func(m *market) {
			for i, s := range servers {
				s.Signal(t, syscall.SIGSTOP)
				m.acceptOrders(fmt.Sprint("server ", i, " frozen"), 20, 8*time.Second)
				s.Signal(t, syscall.SIGCONT)
				m.acceptOrders(fmt.Sprint("server ", i, " resumed"), 20, 5*time.Second)
			}
		})
	})
	t.Run("PartitionedThenKilled", func(t *testing.T) {
		buyOnCassandra(t, setup("ring"), func(m *market) {
			heal := servers[1].Isolate()
			m.acceptOrders("server 1 partitioned", 40, 30*time.Second)
			heal()
			m.acceptOrders("server 1 reconnected", 20, 10*time.Second)
			servers[2].Kill()
			m.acceptOrders("server 2 killed", 20, 0)
		})
	})
}

// buyOnCassandra kills a node, which comes back with the store that the URL selects, and lets faults do more.
func buyOnCassandra(t *testing.T, s faulttest.Setup, faults func(*market)) {
	db, err := cassandra.Open(t.Context(), cassandra.Config{URL: s.Store}) // creates the tables
	if err != nil || db.Close() != nil {
		t.Fatal(err)
	}
	t.Setenv(failingWrites, "1")
	m := openMarket(t, os.Args[0], s)
	t.Setenv(failingWrites, "")
	stop := m.startCustomers()
	m.acceptOrders("start", 90, 0)
	m.Restart(syscall.SIGKILL, 0)
	m.acceptOrders("node 0 killed", 30, 0)
	faults(m)
	stop()
	m.released.Store(true)
	for began := time.Now(); m.allEnded() != nil && time.Since(began) < 3*time.Minute; { // a busy machine has a backlog
		time.Sleep(time.Second)
	}
	m.Eventually(m.allEnded)
	m.audit()
}

// acceptOrders waits for n more orders, and at least for some time.
func (m *market) acceptOrders(what string, n int, atLeast time.Duration) {
	count := func() int {
		m.mu.Lock()
		defer m.mu.Unlock()
		return len(m.orders)
	}
	before, began := count(), time.Now()
	for time.Sleep(atLeast); count() < before+n && !m.t.Failed(); time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > 3*time.Minute {
			m.t.Errorf("%s: want %d more orders", what, n)
		}
	}
	m.t.Logf("%s: %d orders in %v", what, count()-before, time.Since(began).Round(time.Second))
}
