package postgres

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe/internal/basics/wake"
)

const firstSeen, lastUsed = "troupe.firstSeen", "troupe.lastUsed" // keys of a connection's CustomData

// pingWhenUnused makes a pool count a connection's idle time from its last request. The pool's own count starts
// again whenever renewReserved inspects the connection, so it would never notice that the server has closed that.
func pingWhenUnused(c *pgxpool.Config) {
	custom := c.ShouldPing
	c.ShouldPing = func(ctx context.Context, p pgxpool.ShouldPingParams) bool {
		data := p.Conn.PgConn().CustomData()
		if since, known := cmp.Or(data[lastUsed], data[firstSeen]).(time.Time); known {
			p.IdleDuration = time.Since(since)
		}
		if custom != nil {
			return custom(ctx, p)
		}
		return p.IdleDuration > time.Second // the pool's default
	}
}

// renewReserved replaces the reserved connections after their lifetime, until ctx ends. The pool would close both at
// once, and a node that cannot open a new one within a few seconds would then lose its leases.
func renewReserved(ctx context.Context, pool *pgxpool.Pool, lifetime time.Duration) {
	for ; lifetime > 0 && ctx.Err() == nil; wake.Sleep(ctx, time.Second) {
		if pool.Stat().IdleConns() < reservedConns {
			continue
		}
		idle := pool.AcquireAllIdle(ctx)
		expired := slices.IndexFunc(idle, func(c *pgxpool.Conn) bool { return ageOf(c) >= lifetime })
		if expired >= 0 && len(idle) == reservedConns {
			_ = idle[expired].Hijack().Close(ctx) // the socket is closed in any case
			connectInBackground(ctx, pool)
		}
		for _, c := range idle {
			c.Release()
		}
	}
}

// ageOf returns the time since its first call for a connection.
func ageOf(c *pgxpool.Conn) time.Duration {
	data := c.Conn().PgConn().CustomData()
	if data[firstSeen] == nil {
		data[firstSeen] = time.Now()
	}
	return time.Since(data[firstSeen].(time.Time))
}

// connectInBackground starts to replace a missing connection. A request that did so itself would wait for the new
// connection, even if the other one became free.
func connectInBackground(ctx context.Context, pool *pgxpool.Pool) {
	if s := pool.Stat(); s.AcquiredConns() > 0 && s.TotalConns() < reservedConns {
		awaitConn(ctx, pool, 20*time.Millisecond)
	}
}

// awaitConn reports whether a pool has a usable connection within a time. Connecting goes on afterwards.
func awaitConn(ctx context.Context, pool *pgxpool.Pool, within time.Duration) bool {
	ctx, cancel := context.WithCancel(ctx) // a deadline would also end a ping, and its connection
	defer cancel()
	defer time.AfterFunc(within, cancel).Stop()
	c, err := pool.Acquire(ctx)
	if err == nil {
		c.Release()
	}
	return err == nil
}
