package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// Whoever changes who is registered, or which cluster it is, first locks the
// row of the cluster, so that a founding sees each registration before it.

const (
	clusterID   = `SELECT id FROM clusters WHERE name = $1`
	sameCluster = `(` + clusterID + `) = $2`
)

// Bootstrap implements [driver.Bootstrapper].
func (s *Store) Bootstrap(ctx context.Context, cluster, proposal string, ttl time.Duration) (string, error) {
	if err := driver.CheckBootstrap(cluster, proposal, ttl); err != nil {
		return "", err
	}
	const (
		first = `
INSERT INTO clusters (name, id, generation, until) VALUES ($1, $2, 0, clock() + $3)
ON CONFLICT (name) DO NOTHING`
		anew = `
WITH founded AS (
	UPDATE clusters SET id = $2, until = clock() + $3
	WHERE name = $1 AND until <= clock()
		AND NOT EXISTS (SELECT FROM runners WHERE cluster = $1 AND until > clock())
	RETURNING name
)
DELETE FROM runners WHERE cluster IN (SELECT name FROM founded)`
	)
	var q script
	var id string
	q.add(first, cluster, proposal, ttl)
	q.add(clusterID+` FOR UPDATE`, cluster)
	q.add(anew, cluster, proposal, ttl)
	q.add(clusterID, cluster).into(&id)
	if err := s.control.run(ctx, &q); err != nil {
		return "", unknown("found cluster", cluster, err)
	}
	return id, nil
}

// Register implements [driver.Runners].
func (s *Store) Register(ctx context.Context, r driver.Runner, ttl time.Duration) (driver.Generation, error) {
	if err := driver.CheckRunner(r, ttl); err != nil {
		return 0, err
	}
	const (
		clean = `DELETE FROM runners WHERE cluster = $1 AND until + $3 < clock() AND ` + sameCluster
		enter = `
WITH known AS (
	SELECT generation FROM runners
	WHERE cluster = $1 AND address = $3 AND incarnation = $4 AND ` + sameCluster + `
), raised AS (
	UPDATE clusters SET generation = generation + 1
	WHERE name = $1 AND id = $2 AND NOT EXISTS (SELECT FROM known)
	RETURNING generation
)
INSERT INTO runners (cluster, address, incarnation, generation, until)
SELECT $1, $3, $4, generation, clock() + $5 FROM (TABLE known UNION ALL TABLE raised) g
ON CONFLICT (cluster, address) DO UPDATE
	SET incarnation = excluded.incarnation, generation = excluded.generation, until = excluded.until
RETURNING generation`
	)
	var (
		q  script
		id string
		g  driver.Generation
	)
	q.add(clusterID+` FOR UPDATE`, r.Cluster).into(&id)
	q.add(clean, r.Cluster, r.ClusterID, ttl)
	q.add(enter, r.Cluster, r.ClusterID, r.Address, r.Incarnation, ttl).into(&g)
	if err := s.control.run(ctx, &q); err != nil {
		return 0, unknown("register", r.Address, err)
	}
	if g == 0 {
		return 0, otherCluster("register", r, id)
	}
	return g, nil
}

// Refresh implements [driver.Runners].
func (s *Store) Refresh(ctx context.Context, r driver.Runner, g driver.Generation, ttl time.Duration) error {
	if err := driver.CheckRunner(r, ttl); err != nil {
		return err
	}
	const refresh = `
UPDATE runners SET until = clock() + $5
WHERE cluster = $1 AND address = $3 AND generation = $4 AND ` + sameCluster
	var q script
	var id string
	q.add(clusterID+` FOR SHARE`, r.Cluster).into(&id) // many refresh at once
	refreshed := q.add(refresh, r.Cluster, r.ClusterID, r.Address, int64(g), ttl)
	switch err := s.control.run(ctx, &q); {
	case err != nil:
		return unknown("refresh", r.Address, err)
	case refreshed.rows > 0:
		return nil
	case id != r.ClusterID:
		return otherCluster("refresh", r, id)
	default:
		return fmt.Errorf("refresh %s: %w: generation %d", r.Address, store.ErrRunnerGone, g)
	}
}

// Remove implements [driver.Runners].
func (s *Store) Remove(ctx context.Context, r driver.Runner, g driver.Generation) error {
	const remove = `DELETE FROM runners WHERE cluster = $1 AND address = $2 AND generation = $3`
	var q script
	q.add(remove, r.Cluster, r.Address, int64(g))
	err := s.control.run(ctx, &q)
	return unknown("remove", r.Address, err)
}

// Live implements [driver.Runners].
func (s *Store) Live(ctx context.Context, cluster string) ([]driver.LiveRunner, error) {
	const live = `
SELECT c.name, c.id, r.address, r.incarnation, r.generation, r.until - clock()
FROM runners r JOIN clusters c ON c.name = r.cluster
WHERE c.name = $1
ORDER BY r.address COLLATE "C"`
	var (
		q   script
		all []driver.LiveRunner
		r   driver.LiveRunner
	)
	q.add(live, cluster).into(&r.Cluster, &r.ClusterID, &r.Address, &r.Incarnation, &r.Generation, &r.Left).each(func() {
		if r.Left > 0 {
			all = append(all, r)
		}
	})
	if err := s.control.run(ctx, &q); err != nil {
		return nil, unknown("list runners of", cluster, err)
	}
	return all, nil
}

// Lapsed implements [driver.Runners].
func (s *Store) Lapsed(ctx context.Context, cluster string) ([]driver.Runner, error) {
	const lapsed = `
SELECT c.name, c.id, r.address, r.incarnation
FROM runners r JOIN clusters c ON c.name = r.cluster
WHERE c.name = $1 AND r.until <= clock()
ORDER BY r.address COLLATE "C"`
	var (
		q   script
		all []driver.Runner
		r   driver.Runner
	)
	q.add(lapsed, cluster).into(&r.Cluster, &r.ClusterID, &r.Address, &r.Incarnation).each(func() { all = append(all, r) })
	if err := s.control.run(ctx, &q); err != nil {
		return nil, unknown("list lapsed runners of", cluster, err)
	}
	return all, nil
}

// otherCluster refuses a runner whose cluster has the given ID instead of its own, or none.
func otherCluster(what string, r driver.Runner, id string) error {
	if id == "" {
		return fmt.Errorf("%s %s: %w: %q was never founded", what, r.Address, store.ErrOtherCluster, r.Cluster)
	}
	return fmt.Errorf("%s %s: %w: %q is %s, not %s", what, r.Address, store.ErrOtherCluster, r.Cluster, id, r.ClusterID)
}
