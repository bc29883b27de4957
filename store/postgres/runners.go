package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/store"
)

// Whoever changes who is registered, or which cluster it is, first locks the
// row of the cluster, so that a founding sees each registration before it.

const (
	clusterID   = `SELECT id FROM clusters WHERE name = $1`
	sameCluster = `(` + clusterID + `) = $2`
)

// Found implements [store.Founding].
func (s *Store) Found(ctx context.Context, cluster, proposal string, ttl time.Duration) (string, error) {
	if err := store.CheckFounding(cluster, proposal, ttl); err != nil {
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

// Register implements [store.Runners].
func (s *Store) Register(ctx context.Context, r store.Runner, ttl time.Duration) (store.Generation, error) {
	if err := store.CheckRunner(r, ttl); err != nil {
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
		g  store.Generation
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

// Refresh implements [store.Runners].
func (s *Store) Refresh(ctx context.Context, r store.Runner, g store.Generation, ttl time.Duration) error {
	if err := store.CheckRunner(r, ttl); err != nil {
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

// Remove implements [store.Runners].
func (s *Store) Remove(ctx context.Context, r store.Runner, g store.Generation) error {
	const remove = `DELETE FROM runners WHERE cluster = $1 AND address = $2 AND generation = $3`
	var q script
	q.add(remove, r.Cluster, r.Address, int64(g))
	err := s.control.run(ctx, &q)
	return unknown("remove", r.Address, err)
}

// Live implements [store.Runners].
func (s *Store) Live(ctx context.Context, cluster string) ([]store.LiveRunner, error) {
	const live = `
SELECT c.name, c.id, r.address, r.incarnation, r.generation, r.until - clock()
FROM runners r JOIN clusters c ON c.name = r.cluster
WHERE c.name = $1
ORDER BY r.address COLLATE "C"`
	var (
		q   script
		all []store.LiveRunner
		r   store.LiveRunner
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

// Lapsed implements [store.Runners].
func (s *Store) Lapsed(ctx context.Context, cluster string) ([]store.Runner, error) {
	const lapsed = `
SELECT c.name, c.id, r.address, r.incarnation
FROM runners r JOIN clusters c ON c.name = r.cluster
WHERE c.name = $1 AND r.until <= clock()
ORDER BY r.address COLLATE "C"`
	var (
		q   script
		all []store.Runner
		r   store.Runner
	)
	q.add(lapsed, cluster).into(&r.Cluster, &r.ClusterID, &r.Address, &r.Incarnation).each(func() { all = append(all, r) })
	if err := s.control.run(ctx, &q); err != nil {
		return nil, unknown("list lapsed runners of", cluster, err)
	}
	return all, nil
}

// otherCluster refuses a runner whose cluster has the given ID instead of its own, or none.
func otherCluster(what string, r store.Runner, id string) error {
	if id == "" {
		return fmt.Errorf("%s %s: %w: %q was never founded", what, r.Address, store.ErrOtherCluster, r.Cluster)
	}
	return fmt.Errorf("%s %s: %w: %q is %s, not %s", what, r.Address, store.ErrOtherCluster, r.Cluster, id, r.ClusterID)
}
