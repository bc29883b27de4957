package coordination

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// Runners keeps a cluster's ID and nodes in one header, so that bootstrap and registration exclude
// each other.
type Runners struct{ db *cql.DB }

// NewRunners returns the runners of a keyspace.
func NewRunners(db *cql.DB) Runners { return Runners{db} }

// A ClusterHeader is the stored form of a cluster's ID and its registered nodes.
type ClusterHeader struct {
	ID         string                  `json:"id"`
	Until      time.Time               `json:"until"` // for the first node to register
	Generation driver.Generation       `json:"generation"`
	Nodes      map[string]Registration `json:"nodes"` // by address
}

// A Registration is one node's entry in a [ClusterHeader]. It lapses at Until, but stays listed for a
// while.
type Registration struct {
	Incarnation int64             `json:"incarnation"`
	Generation  driver.Generation `json:"generation"`
	Until       time.Time         `json:"until"`
}

func (c *ClusterHeader) list(cluster string, now time.Time) (live []driver.LiveRunner, lapsed []driver.Runner) {
	for _, address := range slices.Sorted(maps.Keys(c.Nodes)) {
		n := c.Nodes[address]
		r := driver.Runner{Cluster: cluster, ClusterID: c.ID, Address: address, Incarnation: n.Incarnation}
		if now.Before(n.Until) {
			live = append(live, driver.LiveRunner{Runner: r, Generation: n.Generation, Left: n.Until.Sub(now)})
		} else {
			lapsed = append(lapsed, r)
		}
	}
	return live, lapsed
}

func (s Runners) update(ctx context.Context, cluster string, change func(*ClusterHeader, time.Time) error) error {
	return cql.UpdateAt(ctx, cql.Partition{DB: s.db, Kind: "cluster", Ring: driver.TypeID{Cluster: cluster}}, change)
}

// updateAs is update on behalf of a runner, which must have the cluster's ID.
func (s Runners) updateAs(ctx context.Context, r driver.Runner, ttl time.Duration, change func(*ClusterHeader, time.Time) error) error {
	if err := driver.CheckRunner(r, ttl); err != nil {
		return err
	}
	return s.update(ctx, r.Cluster, func(c *ClusterHeader, now time.Time) error {
		if c.ID != r.ClusterID {
			return fmt.Errorf("%w: %q is %q, not %q", store.ErrOtherCluster, r.Cluster, c.ID, r.ClusterID)
		}
		return change(c, now)
	})
}

// Bootstrap implements [driver.Bootstrapper].
func (s Runners) Bootstrap(ctx context.Context, cluster, proposal string, ttl time.Duration) (id string, err error) {
	if err := driver.CheckBootstrap(cluster, proposal, ttl); err != nil {
		return "", err
	}
	err = s.update(ctx, cluster, func(c *ClusterHeader, now time.Time) error {
		if live, _ := c.list(cluster, now); now.Before(c.Until) || len(live) > 0 {
			id = c.ID
			return cql.ErrUnchanged
		}
		id, c.ID, c.Until, c.Nodes = proposal, proposal, now.Add(ttl), map[string]Registration{}
		return nil
	})
	return id, err
}

// Register implements [driver.Runners].
func (s Runners) Register(ctx context.Context, r driver.Runner, ttl time.Duration) (g driver.Generation, err error) {
	err = s.updateAs(ctx, r, ttl, func(c *ClusterHeader, now time.Time) error {
		maps.DeleteFunc(c.Nodes, func(_ string, n Registration) bool { return now.Sub(n.Until) > ttl })
		n, ok := c.Nodes[r.Address]
		if g = n.Generation; !ok || n.Incarnation != r.Incarnation {
			c.Generation++
			g = c.Generation
		}
		c.Nodes[r.Address] = Registration{r.Incarnation, g, now.Add(ttl)}
		return nil
	})
	if err != nil {
		return 0, err
	}
	return g, nil
}

// Refresh implements [driver.Runners].
func (s Runners) Refresh(ctx context.Context, r driver.Runner, g driver.Generation, ttl time.Duration) error {
	return s.updateAs(ctx, r, ttl, func(c *ClusterHeader, now time.Time) error {
		n, ok := c.Nodes[r.Address]
		if !ok || n.Generation != g {
			return fmt.Errorf("%w: refresh %s of generation %d", store.ErrRunnerGone, r.Address, g)
		}
		c.Nodes[r.Address] = Registration{n.Incarnation, g, now.Add(ttl)}
		return nil
	})
}

// Remove implements [driver.Runners].
func (s Runners) Remove(ctx context.Context, r driver.Runner, g driver.Generation) error {
	return s.update(ctx, r.Cluster, func(c *ClusterHeader, _ time.Time) error {
		if n, ok := c.Nodes[r.Address]; !ok || n.Generation != g {
			return cql.ErrUnchanged
		}
		delete(c.Nodes, r.Address)
		return nil
	})
}

// Live implements [driver.Runners].
func (s Runners) Live(ctx context.Context, cluster string) (live []driver.LiveRunner, err error) {
	err = s.update(ctx, cluster, func(c *ClusterHeader, now time.Time) error {
		live, _ = c.list(cluster, now)
		return cql.ErrUnchanged
	})
	return live, err
}

// Lapsed implements [driver.Runners].
func (s Runners) Lapsed(ctx context.Context, cluster string) (lapsed []driver.Runner, err error) {
	err = s.update(ctx, cluster, func(c *ClusterHeader, now time.Time) error {
		_, lapsed = c.list(cluster, now)
		return cql.ErrUnchanged
	})
	return lapsed, err
}
