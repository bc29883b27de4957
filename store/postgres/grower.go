package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/storage/drivers"
)

const (
	growEvery  = 250 * time.Millisecond
	growWithin = time.Second     // for a check of the server, or a connection
	growPause  = 5 * time.Second // after the server has had no connection to spare

	// The used share of a connection limit up to which a pool grows, and above which it shrinks to its own size.
	growUpTo, recallAbove = 0.5, 0.6
)

// maxExtraConns lets the data pool have a connection for each writer of a busy type, and two for reads.
func maxExtraConns(processors int) int { return max(min(processors, 16)+2-defaultConns, 0) }

// A grower adds connections to the default data pool while calls wait for one, and the server has many to spare.
type grower struct {
	extra   *extraConns
	limit   int
	config  *pgx.ConnConfig
	login   drivers.Login // or nil
	control pool

	pausedUntil time.Time
}

// run returns once ctx has ended and all extra connections are closed.
func (g *grower) run(ctx context.Context) {
	for ctx.Err() == nil {
		g.adjust(ctx)
		wake.Sleep(ctx, growEvery)
	}
	g.extra.recall()
	for open := g.closeUnusable(); open > 0; open = g.closeUnusable() {
		time.Sleep(10 * time.Millisecond) // for the calls at work
	}
}

func (g *grower) adjust(ctx context.Context) {
	open := g.closeUnusable()
	wanted := g.extra.inPool.Load() > defaultConns && open < g.limit && time.Now().After(g.pausedUntil)
	if open == 0 && !wanted {
		return
	}
	share, err := g.usedShare(ctx)
	switch {
	case err != nil || share > recallAbove:
		g.extra.recall()
		g.closeUnusable()
	case wanted && share <= growUpTo:
		err = g.connect(ctx)
	}
	if err != nil || share > growUpTo { // the pool's own connections go on, and report any outage
		g.pausedUntil = time.Now().Add(growPause)
	}
}

// closeUnusable returns the number of extra connections that stay open.
func (g *grower) closeUnusable() int {
	removed, open := g.extra.removeUnusable()
	for _, c := range removed {
		ctx, cancel := context.WithTimeout(context.Background(), growWithin)
		_ = c.Close(ctx) // the socket is closed in any case
		cancel()
	}
	return open
}

// usedShare returns the share of the server's, the role's or the database's limit, whichever is highest, that would be
// used with one more connection. It is 1 behind a pooler, which hides its limits.
func (g *grower) usedShare(ctx context.Context) (share float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, growWithin)
	defer cancel()
	q := script{replication: unconfirmed}
	q.add(`
SELECT greatest(
	(count(*) + 1.0) / (current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
		- coalesce(current_setting('reserved_connections', true)::int, 0)),
	(count(*) FILTER (WHERE usename = session_user) + 1.0)
		/ (SELECT greatest(rolconnlimit, 1) FROM pg_roles WHERE rolname = session_user AND rolconnlimit >= 0),
	(count(*) FILTER (WHERE datname = current_database()) + 1.0)
		/ (SELECT greatest(datconnlimit, 1) FROM pg_database WHERE datname = current_database() AND datconnlimit >= 0))::float8
FROM pg_stat_activity WHERE datid IS NOT NULL`).into(&share)
	err = g.control.conns.AcquireFunc(ctx, func(c *pgxpool.Conn) error {
		if own, err := isOwnSession(ctx, c.Conn()); !own {
			share = 1
			return err
		}
		return g.control.exchange(ctx, c.Conn(), &q)
	})
	return share, err
}

// connect adds a connection. From PostgreSQL 14 on, the server takes it back from a node that freezes or vanishes.
func (g *grower) connect(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, growWithin)
	defer cancel()
	config := g.config.Copy()
	applyLogin(g.login, config)
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return err
	}
	_, err = conn.Exec(ctx, `SELECT set_config(name, $1, false) FROM pg_settings WHERE name = 'idle_session_timeout'`, string(milliseconds(2*extraIdle)))
	if err != nil {
		_ = conn.Close(ctx) // the first error is the cause
		return err
	}
	g.extra.add(conn)
	return nil
}
