package cassandra

import (
	"context"
	"crypto/rand"
	"sync/atomic"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/wake"
)

// routing avoids servers that answer clients but are cut off from the other servers. The driver would keep
// sending them their share of requests, and an operation of several requests would hardly ever succeed.
type routing struct {
	gocql.HostSelectionPolicy
	avoided atomic.Pointer[map[string]bool] // by host ID
}

// newRouting wraps the policy of c.
func newRouting(c *gocql.ClusterConfig) *routing {
	r := &routing{HostSelectionPolicy: c.PoolConfig.HostSelectionPolicy}
	if r.HostSelectionPolicy == nil {
		r.HostSelectionPolicy = gocql.RoundRobinHostPolicy()
	}
	c.PoolConfig.HostSelectionPolicy = r
	return r
}

// Ready implements gocql.ReadyPolicy, in case the wrapped policy does.
func (r *routing) Ready() bool {
	policy, ok := r.HostSelectionPolicy.(gocql.ReadyPolicy)
	return ok && policy.Ready()
}

// Pick implements gocql.HostSelectionPolicy. The avoided servers come last.
func (r *routing) Pick(statement gocql.ExecutableStatement) gocql.NextHost {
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

// run has every server read the same key at a quorum, until ctx ends. If most of them fail, the fault is with
// the key's replicas or with this node.
func (r *routing) run(ctx context.Context, db *database) {
	for ; ctx.Err() == nil; wake.Sleep(ctx, 2*probePause) {
		hosts, absent := db.session.GetHosts(), partition{db: db, kind: "probe", id: rand.Text()}
		if len(hosts) < 3 {
			continue
		}
		failed := map[string]bool{}
		for i, err := range each(len(hosts), func(i int) error {
			ctx, cancel := context.WithTimeout(ctx, probeTimeout)
			defer cancel()
			return absent.rows(`part = ''`).Consistency(db.quorum).SetHostID(hosts[i].HostID()).ExecContext(ctx)
		}) {
			if err != nil {
				failed[hosts[i].HostID()] = true
			}
		}
		if 2*len(failed) < len(hosts) {
			r.avoided.Store(&failed)
		}
	}
}
