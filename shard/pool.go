package shard

import (
	"errors"
	"sync"

	"github.com/troupe-go/troupe/internal/basics/problems"
	"github.com/troupe-go/troupe/shard/internal/limit"
)

// Eviction chooses which entity is passivated when there are more than
// [Type.Limit], [Type.LimitBytes] or a [Pool] allow.
type Eviction uint8

// The policies. Usage is sampled at eviction time, to keep message delivery cheap.
const (
	// LRU passivates the entity that was not used for the longest time.
	LRU Eviction = iota
	// LFU passivates the one that was used least often; old use counts less and less.
	LFU
	// S3FIFO passivates those first that were not used again soon after they
	// came, so that one pass over all ids does not displace the ones in use.
	S3FIFO
)

// A Pool limits the active entities of several types together. Create one per process and set it as
// [Type.Pool]. Limit, LimitBytes or both are required.
//
// Over the limit, Evict chooses among all its types which entity to passivate. A busy entity is not
// passivated, so the limit may be exceeded for a while.
//
// A Pool must not be copied or modified after first use. Nodes in one process that use the same
// Pool share its limits. Its methods are safe for concurrent use.
type Pool struct {
	// Limit is how many entities may be active. Default: no limit.
	Limit int
	// LimitBytes limits the sum of the entities' reported sizes. All types then need StartSized.
	// Default: no limit.
	LimitBytes int64
	// Evict is the eviction policy. Default [LRU].
	Evict Eviction

	once sync.Once
	all  *limit.Limiter
}

// PoolStats is a snapshot of a pool.
type PoolStats struct {
	Entities int    // active and not being passivated
	Bytes    int64  // the sum of their reported sizes
	Evicted  uint64 // that were passivated because of the pool, since it was made
}

// Stats returns a snapshot of the pool.
func (p *Pool) Stats() PoolStats {
	count, bytes, evicted := p.limiter().Stats()
	return PoolStats{Entities: count, Bytes: bytes, Evicted: evicted}
}

// limiter makes the pool's with the first call.
func (p *Pool) limiter() *limit.Limiter {
	p.once.Do(func() { p.all = limit.New(p.Limit, p.LimitBytes, limit.Policy(p.Evict), limit.PoolShare) })
	return p.all
}

// problems of a pool, for a type whose entities tell their size or do not. No pool
// has none.
func (p *Pool) problems(sized bool) error {
	if p == nil {
		return nil
	}
	var found problems.List
	check := found.Check
	check(p.Limit != 0 || p.LimitBytes != 0, "Pool is empty: set its Limit or LimitBytes")
	check(p.Limit >= 0, "Pool.Limit is %d: it cannot be negative", p.Limit)
	check(p.LimitBytes >= 0, "Pool.LimitBytes is %d: it cannot be negative", p.LimitBytes)
	check(p.LimitBytes <= 0 || sized, "Pool.LimitBytes is %d, but without StartSized no entity reports its size", p.LimitBytes)
	check(p.Evict <= S3FIFO, "Pool.Evict is %d: use LRU, LFU or S3FIFO", p.Evict)
	return errors.Join(found...)
}
