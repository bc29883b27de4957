// Package limit decides which entities are passivated to stay within a count or size limit.
package limit

import (
	"sync"
	"sync/atomic"

	"github.com/troupe-go/troupe/shard/internal/evict"
)

// A Limiter enforces the limits of one type or pool. Its lock is a leaf.
type Limiter struct {
	entities int   // zero for no limit
	bytes    int64 // the same
	share    Share
	went     atomic.Uint64

	mu     sync.Mutex
	policy evict.Policy[Resident]
	count  int   // of those that are here
	sum    int64 // of their sizes
}

// A Resident is an entity as a Limiter sees it.
type Resident interface {
	// LastUse is when it was used last, on a clock that does not run back.
	LastUse() int64
	// UsesFor is how often it was used since this was asked last for that share of
	// its usage.
	UsesFor(Share) uint32
	// Retire passivates the entity if it is idle and reports whether it was. No limiter's lock may
	// be held.
	Retire() bool
}

// An Entry is a Resident's state in one Limiter.
type Entry = evict.Entry[Resident]

// How it stands there.
const (
	isAbsent uint8 = iota // no incarnation has entered
	isHere                // it counts
	isAsked               // whether it can go; it does not count meanwhile
	isGoing               // it will end, because of this limiter or another one
)

const (
	// maxUses is where counting stops between two looks, and so does writing to
	// an entity that is used all the time.
	maxUses = 15
	// MaxAsked is how many entities are asked to go at once. If they are in use,
	// or more should go, the next one that starts asks again.
	MaxAsked = 16
)

// New makes one that looks at one share of the entities' usages.
func New(entities int, bytes int64, policy Policy, s Share) *Limiter {
	l := &Limiter{entities: entities, bytes: bytes, share: s}
	switch policy {
	case LRU:
		l.policy = evict.NewLRU(func(e Resident) evict.Use { return evict.Use{Last: e.LastUse()} })
	case LFU:
		l.policy = evict.NewLFU(func(e Resident) evict.Use { return evict.Use{Last: e.LastUse(), More: e.UsesFor(s)} })
	case S3FIFO:
		l.policy = evict.NewS3FIFO(func(e Resident) evict.Use { return evict.Use{More: e.UsesFor(s)} })
	}
	return l
}

// Enter takes in an entity with its new incarnation, and asks others to go if
// they are too many now.
func (l *Limiter) Enter(e *Entry) {
	l.mu.Lock()
	l.become(e, isHere)
	l.policy.Add(e)
	l.mu.Unlock()
	l.relieve()
}

// Leave releases an entity whose incarnation has ended: it has no size until the
// next one tells its own.
func (l *Limiter) Leave(e *Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.become(e, isAbsent)
	l.policy.Remove(e)
	e.Size = 0
}

// Resize takes in what an entity has told of its size.
func (l *Limiter) Resize(e *Entry, bytes int64) {
	l.mu.Lock()
	if e.State == isHere {
		l.sum += bytes - e.Size
	}
	e.Size = bytes
	l.mu.Unlock()
	l.relieve()
}

// become keeps count of those that are here. The lock is held.
func (l *Limiter) become(e *Entry, state uint8) {
	if e.State == isHere {
		l.count, l.sum = l.count-1, l.sum-e.Size
	}
	e.State = state
	if state == isHere {
		l.count, l.sum = l.count+1, l.sum+e.Size
	}
}

// relieve asks entities to go while there are too many. One that does not, since
// it is in use, counts on, and comes back to the policy behind the others.
func (l *Limiter) relieve() {
	var busy []*Entry
	for range MaxAsked {
		e, ok := l.next()
		if !ok {
			break
		}
		if e.Value.Retire() {
			l.went.Add(1)
			continue
		}
		l.mu.Lock()
		if e.State == isAsked { // and has not ended by itself meanwhile
			l.become(e, isHere)
			busy = append(busy, e)
		}
		l.mu.Unlock()
	}
	l.back(busy)
}

// next takes out the entity that should go, if one should.
func (l *Limiter) next() (*Entry, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if (l.entities == 0 || l.count <= l.entities) && (l.bytes == 0 || l.sum <= l.bytes) {
		return nil, false
	}
	e, ok := l.policy.Next()
	if ok {
		l.become(e, isAsked)
	}
	return e, ok
}

// back has the policy choose again among those that were in use.
func (l *Limiter) back(busy []*Entry) {
	if len(busy) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range busy {
		if e.State == isHere {
			l.policy.Add(e)
		}
	}
}

// Retiring stops counting an entity that is being passivated, if current confirms its incarnation.
func (l *Limiter) Retiring(e *Entry, current func() bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if e.State != isAbsent && current() {
		l.become(e, isGoing)
		l.policy.Remove(e)
	}
}

// A Policy is an eviction policy. The values are those of shard.Eviction.
type Policy uint8

// The policies.
const (
	LRU Policy = iota
	LFU
	S3FIFO
)

// Stats returns the current count and size, and the number of evictions so far.
func (l *Limiter) Stats() (count int, bytes int64, evicted uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.count, l.sum, l.went.Load()
}

// Candidates returns how many entities the policy can choose from.
func (l *Limiter) Candidates() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.policy.Len()
}
