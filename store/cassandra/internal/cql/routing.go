package cql

import (
	"cmp"
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/basics/wake"
)

// Routing avoids servers that answer clients but are cut off from the other servers. The driver would keep
// sending them their share of requests, and an operation of several requests would hardly ever succeed.
type Routing struct {
	gocql.HostSelectionPolicy
	avoided atomic.Pointer[map[string]bool] // by host ID
}

// NewRouting wraps the policy of c.
func NewRouting(c *gocql.ClusterConfig) *Routing {
	r := &Routing{HostSelectionPolicy: cmp.Or(c.PoolConfig.HostSelectionPolicy, gocql.RoundRobinHostPolicy())}
	c.PoolConfig.HostSelectionPolicy = r
	return r
}

// Ready implements gocql.ReadyPolicy, in case the wrapped policy does.
func (r *Routing) Ready() bool {
	policy, ok := r.HostSelectionPolicy.(gocql.ReadyPolicy)
	return ok && policy.Ready()
}

// Pick implements gocql.HostSelectionPolicy. The avoided servers come last.
func (r *Routing) Pick(statement gocql.ExecutableStatement) gocql.NextHost {
	next, avoided := r.HostSelectionPolicy.Pick(statement), r.avoided.Load()
	if avoided == nil || len(*avoided) == 0 {
		return next
	}
	var last []gocql.SelectedHost
	return func() gocql.SelectedHost {
		host := next()
		for ; host != nil && (*avoided)[host.Info().HostID()]; host = next() {
			last = append(last, host)
		}
		if host == nil && len(last) > 0 {
			host, last = last[0], last[1:]
		}
		return host
	}
}

// Run has every server read the same key at a quorum, until ctx ends. If most of them fail, the fault is with
// the key's replicas or with this node.
func (r *Routing) Run(ctx context.Context, db *DB, w *Watchdog) {
	disconnected := disconnectedHosts{}
	for ; ctx.Err() == nil; wake.Sleep(ctx, 2*probePause) {
		hosts := db.Session.GetHosts()
		if len(hosts) < 3 {
			continue
		}
		failed, slowest := probeQuorums(ctx, db, hosts)
		if 2*len(failed) >= len(hosts) {
			continue
		}
		r.avoided.Store(&failed)
		due := disconnected.update(failed, slowest)
		for _, host := range hosts {
			if slices.Contains(due, host.HostID()) {
				w.disconnect(host.ConnectAddressAndPort()) // its requests would wait for the server's timeouts
			}
		}
	}
}

// probeQuorums returns the IDs of the servers that fail a read, and the longest time that another one took.
func probeQuorums(ctx context.Context, db *DB, hosts []*gocql.HostInfo) (failed map[string]bool, slowest time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	absent := Partition{DB: db, Kind: "probe", ID: rand.Text()}
	began, took := time.Now(), make([]time.Duration, len(hosts))
	errs := Each(len(hosts), func(i int) error {
		err := absent.Rows(`part = ''`).Consistency(db.Quorum).SetHostID(hosts[i].HostID()).ExecContext(ctx)
		took[i] = time.Since(began)
		return err
	})
	failed = map[string]bool{}
	for i, err := range errs {
		if err != nil {
			failed[hosts[i].HostID()] = true
		} else {
			slowest = max(slowest, took[i])
		}
	}
	return failed, slowest
}

// disconnectedHosts has the IDs of the avoided servers whose requests have been ended.
type disconnectedHosts map[string]bool

// update takes the result of a probe, and returns the servers to disconnect now.
func (d disconnectedHosts) update(failed map[string]bool, slowest time.Duration) (due []string) {
	maps.DeleteFunc(d, func(id string, _ bool) bool { return !failed[id] })
	if slowest > probeTimeout/4 { // all are overloaded, and repeated requests would add to that
		return nil
	}
	for id := range failed {
		if !d[id] {
			d[id] = true
			due = append(due, id)
		}
	}
	return due
}
