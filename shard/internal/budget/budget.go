// Package budget bounds the messages that one node buffers for an entity type, in count and
// bytes, so that a busy entity cannot use up the capacity of the others.
//
// Any entity may fill the shared part of the budget. Beyond it lies a reserve for entities that
// hold much less than the average, each of which gets at most a quarter of what is left.
// While the budget is nearly empty, messages are not attributed to entities, which is cheaper.
package budget

import (
	"hash/maphash"
	"sync"
	"sync/atomic"
)

// A Verdict is the result of a request for capacity.
type Verdict uint8

// The verdicts.
const (
	Granted Verdict = iota
	TooMany
	TooManyBytes
)

// A Budget is safe for concurrent use. Its locks are leaves.
type Budget struct {
	Waiters Waiters // senders blocked on the budget

	count, bytes gauge
	entities     atomic.Int64 // with an account
	excess       atomic.Int64 // messages forced in beyond the limits
	seed         maphash.Seed
	stripes      [16]stripe
}

type stripe struct {
	mu       sync.Mutex
	accounts map[Key]account
}

// An account is one entity's usage. Excess usage blocks this entity only.
type account struct{ count, bytes, excessCount, excessBytes int64 }

type gauge struct {
	used          atomic.Int64
	shared, limit int64
}

// New returns a budget of count messages plus a reserve of a quarter, and of bytes including a
// reserve of an eighth.
func New(count, bytes int64) *Budget {
	return &Budget{
		count: gauge{shared: count, limit: max(count, count+count/4)},
		bytes: gauge{shared: bytes - bytes/8, limit: bytes},
		seed:  maphash.MakeSeed(),
	}
}

func (g *gauge) nearlyEmpty(n int64) bool { return g.used.Load()+n <= g.shared/128 }

// take adds n if it fits, for an entity that is judged by the usage own.
func (g *gauge) take(n, own, entities int64) bool {
	for {
		used := g.used.Load()
		if used+n > g.shared {
			free := g.limit - used
			if n > free || 4*own > used/max(entities, 1) || 4*(own-1) > free {
				return false
			}
		}
		if g.used.CompareAndSwap(used, used+n) {
			return true
		}
	}
}

// A Key identifies an entity's account: a 64-bit hash of its ID, with a random seed.
type Key uint64

// KeyOf returns the key of an entity.
func (b *Budget) KeyOf(id string) Key { return Key(maphash.String(b.seed, id)) }

func (b *Budget) stripe(key Key) *stripe { return &b.stripes[key%Key(len(b.stripes))] }

// Take charges one message of size bytes to an entity, if there is capacity.
func (b *Budget) Take(id string, size int) Verdict { return b.charge(id, int64(size), false) }

// Force charges a message that was already accepted and cannot be refused.
func (b *Budget) Force(id string, size int) { b.charge(id, int64(size), true) }

func (b *Budget) charge(id string, size int64, force bool) Verdict {
	if b.count.nearlyEmpty(1) && b.bytes.nearlyEmpty(size) && b.excess.Load() == 0 {
		b.count.used.Add(1)
		b.bytes.used.Add(size)
		return Granted
	}
	key := b.KeyOf(id)
	s := b.stripe(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	a, known := s.accounts[key]
	verdict := Granted
	switch entities := b.entities.Load(); {
	case a.excessCount > 0 || !b.count.take(1, a.count+1, entities):
		verdict = TooMany
	case !b.bytes.take(size, a.bytes, entities):
		b.count.used.Add(-1)
		verdict = TooManyBytes
	}
	switch {
	case verdict == Granted:
		a.count++
		a.bytes += size
	case force:
		a.excessCount++
		a.excessBytes += size
		b.excess.Add(1)
	default:
		return verdict
	}
	if !known {
		b.entities.Add(1)
	}
	if s.accounts == nil {
		s.accounts = map[Key]account{}
	}
	s.accounts[key] = a
	return verdict
}

// Give returns what Take or Force charged, and wakes a blocked sender.
func (b *Budget) Give(id string, size int) {
	count, bytes, closed := int64(1), int64(size), true
	if b.entities.Load() > 0 {
		count, bytes, closed = b.credit(b.KeyOf(id), bytes)
	}
	b.count.used.Add(-count)
	b.bytes.used.Add(-bytes)
	b.Waiters.Wake(1)
	if closed && b.Waiters.length.Load() > 0 {
		b.Waiters.wakeFor(b.KeyOf(id)) // the first waiter may be blocked by its own entity
	}
}

// credit takes one message off an entity's account, if it has one. It returns how much of that was
// not excess, and whether the account is now empty.
func (b *Budget) credit(key Key, size int64) (count, bytes int64, closed bool) {
	s := b.stripe(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	a, ok := s.accounts[key]
	if !ok {
		return 1, size, true
	}
	excessCount, excessBytes := min(a.excessCount, 1), min(a.excessBytes, size)
	count, bytes = 1-excessCount, size-excessBytes
	b.excess.Add(-excessCount)
	a = account{a.count - count, max(a.bytes-bytes, 0), a.excessCount - excessCount, a.excessBytes - excessBytes}
	if a.count+a.excessCount > 0 {
		s.accounts[key] = a
		return count, bytes, false
	}
	delete(s.accounts, key)
	b.entities.Add(-1)
	return count, bytes - a.excessBytes, true // the rest belongs to unattributed messages
}

// Len returns the number of messages charged.
func (b *Budget) Len() int { return int(b.count.used.Load() + b.excess.Load()) }
