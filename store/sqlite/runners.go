package sqlite

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// Bootstrap implements [driver.Bootstrapper].
func (s *Store) Bootstrap(ctx context.Context, cluster, proposal string, ttl time.Duration) (string, error) {
	if err := driver.CheckBootstrap(cluster, proposal, ttl); err != nil {
		return "", err
	}
	const found = `
INSERT INTO clusters (name, id, generation, boot, until)
VALUES (?1, ?2, 0, boot(), clock() + ?3)
ON CONFLICT (name) DO UPDATE
	SET id = excluded.id, boot = excluded.boot, until = excluded.until
	WHERE ` + left + ` <= 0
		AND NOT EXISTS (SELECT 1 FROM runners WHERE cluster = ?1 AND ` + left + ` > 0)`
	var id string
	err := s.transact(ctx, false, func(q *session) {
		founded := q.exec(found, cluster, proposal, ttl.Microseconds())
		if founded > 0 {
			q.exec(`DELETE FROM runners WHERE cluster = ?1`, cluster)
		}
		q.row(`SELECT id FROM clusters WHERE name = ?1`, []any{cluster}, &id)
	})
	if err != nil {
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
		clean = `DELETE FROM runners WHERE cluster = ?1 AND (boot <> boot() OR until + ?2 < clock())`
		known = `
UPDATE runners SET boot = boot(), until = clock() + ?4
WHERE cluster = ?1 AND address = ?2 AND incarnation = ?3
RETURNING generation`
		next  = `UPDATE clusters SET generation = generation + 1 WHERE name = ?1 RETURNING generation`
		enter = `
INSERT OR REPLACE INTO runners (cluster, address, incarnation, generation, boot, until)
VALUES (?1, ?2, ?3, ?4, boot(), clock() + ?5)`
	)
	var g int64
	err := s.transact(ctx, false, func(q *session) {
		sameCluster(q, r)
		q.exec(clean, r.Cluster, ttl.Microseconds())
		refreshed := q.optionalRow(known, []any{r.Cluster, r.Address, r.Incarnation, ttl.Microseconds()}, &g)
		if !refreshed {
			q.row(next, []any{r.Cluster}, &g)
			q.exec(enter, r.Cluster, r.Address, r.Incarnation, g, ttl.Microseconds())
		}
	})
	if err != nil {
		return 0, outcome("register", r, err)
	}
	return driver.Generation(g), nil
}

// Refresh implements [driver.Runners].
func (s *Store) Refresh(ctx context.Context, r driver.Runner, g driver.Generation, ttl time.Duration) error {
	if err := driver.CheckRunner(r, ttl); err != nil {
		return err
	}
	const refresh = `
UPDATE runners SET boot = boot(), until = clock() + ?4
WHERE cluster = ?1 AND address = ?2 AND generation = ?3`
	err := s.transact(ctx, false, func(q *session) {
		sameCluster(q, r)
		refreshed := q.exec(refresh, r.Cluster, r.Address, int64(g), ttl.Microseconds())
		if refreshed == 0 {
			q.fail(fmt.Errorf("%w: generation %d", store.ErrRunnerGone, g))
		}
	})
	return outcome("refresh", r, err)
}

// Remove implements [driver.Runners].
func (s *Store) Remove(ctx context.Context, r driver.Runner, g driver.Generation) error {
	const remove = `DELETE FROM runners WHERE cluster = ?1 AND address = ?2 AND generation = ?3`
	_, err := s.db.ExecContext(ctx, remove, r.Cluster, r.Address, int64(g))
	return unknown("remove", r.Address, err)
}

// Live implements [driver.Runners].
func (s *Store) Live(ctx context.Context, cluster string) ([]driver.LiveRunner, error) {
	const live = `
SELECT c.name, c.id, r.address, r.incarnation, r.generation, r.until - clock() AS micros
FROM runners r JOIN clusters c ON c.name = r.cluster
WHERE c.name = ?1 AND r.boot = boot() AND micros > 0
ORDER BY r.address`
	var all []driver.LiveRunner
	var r driver.LiveRunner
	var g, micros int64
	err := eachRow(ctx, s.db, live, []any{cluster}, []any{&r.Cluster, &r.ClusterID, &r.Address, &r.Incarnation, &g, &micros}, func() error {
		r.Generation, r.Left = driver.Generation(g), time.Duration(micros)*time.Microsecond
		all = append(all, r)
		return nil
	})
	if err != nil {
		return nil, unknown("list runners of", cluster, err)
	}
	return all, nil
}

// Lapsed implements [driver.Runners].
func (s *Store) Lapsed(ctx context.Context, cluster string) ([]driver.Runner, error) {
	const lapsed = `
SELECT c.name, c.id, r.address, r.incarnation
FROM runners r JOIN clusters c ON c.name = r.cluster
WHERE c.name = ?1 AND (r.boot <> boot() OR r.until <= clock())
ORDER BY r.address`
	var r driver.Runner
	all, err := allRows(ctx, s.db, lapsed, []any{cluster}, &r, &r.Cluster, &r.ClusterID, &r.Address, &r.Incarnation)
	return all, unknown("list lapsed runners of", cluster, err)
}

// sameCluster refuses a runner whose cluster has another id now.
func sameCluster(q *session, r driver.Runner) {
	var id string
	founded := q.optionalRow(`SELECT id FROM clusters WHERE name = ?1`, []any{r.Cluster}, &id)
	switch {
	case !founded:
		q.fail(fmt.Errorf("%w: %q was never founded", store.ErrOtherCluster, r.Cluster))
	case id != r.ClusterID:
		q.fail(fmt.Errorf("%w: %q is %s, not %s", store.ErrOtherCluster, r.Cluster, id, r.ClusterID))
	}
}

// outcome keeps a refusal, and takes all else for unknown.
func outcome(what string, r driver.Runner, err error) error {
	if driver.Refused(err) {
		return fmt.Errorf("%s %s: %w", what, r.Address, err)
	}
	return unknown(what, r.Address, err)
}
