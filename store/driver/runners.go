package driver

import (
	"context"
	"time"
)

// A Bootstrapper makes nodes that start together agree on one cluster.
type Bootstrapper interface {
	// Bootstrap returns the ID of the named cluster, storing the proposal if there is none. A caller
	// that gets its own proposal back has bootstrapped the cluster, so proposals must be unique.
	//
	// An ID lasts for at least ttl, and while it has a live runner (see [Runners]). After that the
	// next proposal replaces it, and runners of the old ID are refused.
	Bootstrap(ctx context.Context, cluster, proposal string, ttl time.Duration) (id string, err error)
}

// A Runner is a node as the runner table names it.
type Runner struct {
	Cluster     string // the name that the nodes of a cluster have in common
	ClusterID   string // the answer of [Bootstrapper]
	Address     string // where other nodes reach it: host:port
	Incarnation int64  // tells two processes at one address apart
}

// A Generation numbers the registrations with a cluster name and grows with
// each. It tells a runner from those before and after it at its address.
type Generation uint64

// A LiveRunner is a row of the runner table that has not expired.
type LiveRunner struct {
	Runner
	Generation Generation
	// Left is how long the row lasts unless it is refreshed, by the database's
	// clock at some moment after the question was sent.
	Left time.Duration
}

// Runners is the table of a cluster's nodes. A node registers only once it is a member, so every
// live row leads to a member, and a cluster without any can be bootstrapped again.
type Runners interface {
	// Register enters the runner for ttl. Another incarnation at its address is replaced, and the
	// newcomer gets a higher generation; the same incarnation keeps its generation. It returns
	// store.ErrOtherCluster if the id is not that of the cluster now. Rows that expired more than ttl
	// ago are deleted.
	Register(ctx context.Context, r Runner, ttl time.Duration) (Generation, error)

	// Refresh makes the row last for ttl from now, also one that has expired but is still there: an
	// outage of the store alone costs no node its place. It returns store.ErrRunnerGone if the row was
	// removed or belongs to another generation, and an store.ErrOtherCluster if the cluster was
	// bootstrapped again: the node must then stop what it serves.
	Refresh(ctx context.Context, r Runner, g Generation, ttl time.Duration) error

	// Remove deletes the row if it is of that generation. If not, there is
	// nothing to do, and that is no error.
	Remove(ctx context.Context, r Runner, g Generation) error

	// Live lists the runners of the cluster whose rows have not expired, by address, never from a
	// lagging replica.
	Live(ctx context.Context, cluster string) ([]LiveRunner, error)

	// Lapsed lists the runners of the cluster whose rows have run out and are
	// still there, by address. They have crashed, or go on without the store.
	Lapsed(ctx context.Context, cluster string) ([]Runner, error)
}
