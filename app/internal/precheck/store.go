package precheck

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/storage/startup"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A readOnly is the store of the check's node. It reads histories and the lists of runs from the
// database. Everything else, and so every write, goes to an empty store in memory.
type readOnly struct {
	*store.Memory
	observe.DryRun
	stored store.Store
	abort  context.CancelCauseFunc
}

// Bootstrap keeps the node from forming a cluster of its own.
func (*readOnly) Bootstrap(context.Context, string, string, time.Duration) (string, error) {
	return "", errors.New("this node only checks a build")
}

// Load ends the check after a failure, which would otherwise look like a finding.
func (r *readOnly) Load(ctx context.Context, ring driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	pages, err := r.stored.Load(ctx, ring, queries)
	if err != nil && ctx.Err() == nil {
		r.abort(err)
	}
	return pages, err
}

// Pending may list a run that is not stored, which the check then does not find.
func (r *readOnly) Pending(ctx context.Context, cluster string, after driver.Position, until int64, limit int) ([]driver.Message, error) {
	ctx, cancel := context.WithTimeout(ctx, itemLimit)
	defer cancel()
	return r.stored.Pending(ctx, cluster, after, until, limit)
}

// ErrNoCluster means that the database has only other clusters.
var ErrNoCluster = errors.New("the database has no cluster")

// findCluster returns when the cluster's oldest running node has started, or the zero time. It refuses
// a cluster that the database lacks, because any build would pass under a misspelt name.
func findCluster(ctx context.Context, db store.Store, name string) (deployed time.Time, _ error) {
	ctx, cancel := context.WithTimeout(ctx, itemLimit)
	defer cancel()
	if list := startup.Of(db).Clusters; list != nil {
		names, _ := list(ctx, name) // without an answer, the report's counts still show the mistake
		if isWholeList := len(names) > 0 && len(names) < startup.MaxClusters; isWholeList && !slices.Contains(names, name) {
			return deployed, fmt.Errorf("%w %q, only %.80q: set -cluster", ErrNoCluster, name, names)
		}
	}
	nodes, err := db.Live(ctx, name)
	for i, n := range nodes {
		if started := member.StartOf(n.Incarnation); i == 0 || started.Before(deployed) {
			deployed = started
		}
	}
	return deployed, err
}
