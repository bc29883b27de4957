package shard

import (
	"errors"
	"fmt"
	"sync"

	"github.com/troupe-go/troupe/shard/internal/limit"
)

// Eviction chooses which entity is passivated when there are more than
// [Type.Limit], [Type.LimitBytes] or a [Pool] allow.
type Eviction uint8

// The policies. What an entity was used is looked up when one has to go, at a few
// entities each time, so that nobody pays for it at a message.
const (
	// LRU passivates the entity that was not used for the longest time.
	LRU Eviction = iota
	// LFU passivates the one that was used least often; old use counts less and less.
	LFU
	// S3FIFO passivates those first that were not used again soon after they
	// came, so that one pass over all ids does not displace the ones in use.
	S3FIFO
)

// A Pool bounds the entities of several types together: all that live on this node and
// whose [Type.Pool] it is. Make one per process, as a pointer, and name it in the types;
// Limit, LimitBytes or both are required.
//
//	pool := &shard.Pool{LimitBytes: 2 << 30, Evict: shard.S3FIFO}
//	rooms := shard.Type[room.Msg]{Name: "room", Pool: pool, …}
//	users := shard.Type[user.Msg]{Name: "user", Pool: pool, …}
//
// When one more starts, or grows, and they are too many, Evict chooses over all of them who
// is passivated; a type of which little is used makes room for one of which much is. One that
// is in use stays, and the limit is exceeded for that time. An entity that has been asked
// to go does not count any more.
//
// It must not be copied, nor its fields changed, once a type has joined with it. Types of two
// nodes in one process that name the same pool share it. Its methods are safe for concurrent use.
type Pool struct {
	// Limit is how many entities may be active. Default: no limit.
	Limit int
	// LimitBytes bounds the sum of what they tell of their size; all types must have
	// StartSized then. Default: no limit.
	LimitBytes int64
	// Evict chooses who has to go. Default [LRU].
	Evict Eviction

	once sync.Once
	all  *limit.Limiter
}

// PoolStats is how a pool stands.
type PoolStats struct {
	Entities int    // that are active, and have not been asked to go
	Bytes    int64  // what they told of their size, in sum
	Evicted  uint64 // that were passivated because of the pool, since it was made
}

// Stats tells how the pool stands at this moment. It does not block.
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
	var problems []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			problems = append(problems, fmt.Errorf(format, args...))
		}
	}
	check(p.Limit != 0 || p.LimitBytes != 0, "Pool is empty: set its Limit or LimitBytes")
	check(p.Limit >= 0, "Pool.Limit is %d: it cannot be negative", p.Limit)
	check(p.LimitBytes >= 0, "Pool.LimitBytes is %d: it cannot be negative", p.LimitBytes)
	check(p.LimitBytes <= 0 || sized, "Pool.LimitBytes is %d, but without StartSized no entity of the type tells its size", p.LimitBytes)
	check(p.Evict <= S3FIFO, "Pool.Evict is %d: use LRU, LFU or S3FIFO", p.Evict)
	return errors.Join(problems...)
}
