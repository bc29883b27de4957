package live

import (
	"maps"
	"sync"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// A Budget bounds the pushes that wait for all connections of one node. A push counts once, however many wait for it.
type Budget struct {
	bytes atomic.Int64

	mu    sync.Mutex
	conns map[*Conn]struct{}
}

// slotBytes is what each queue adds to a push.
const slotBytes = 8

func (b *Budget) hold(p *Push) {
	bytes, queues := slotBytes, p.queues.Add(1)
	if queues == 1 {
		bytes += p.size()
	}
	b.bytes.Add(int64(bytes))
}

func (b *Budget) release(p *Push) {
	bytes, queues := slotBytes, p.queues.Add(-1)
	if queues == 0 {
		bytes += p.size()
	}
	b.bytes.Add(-int64(bytes))
}

func (b *Budget) add(c *Conn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.conns == nil {
		b.conns = map[*Conn]struct{}{}
	}
	b.conns[c] = struct{}{}
}

func (b *Budget) remove(c *Conn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.conns, c)
}

// enforce drops the longest queues if the budget is exceeded, until an eighth of it is free.
func (b *Budget) enforce() {
	if b.bytes.Load() <= maxOnNode {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	sizes := make(map[*Conn]int, len(b.conns))
	for c := range b.conns {
		c.mu.Lock()
		sizes[c] = c.bytes
		c.mu.Unlock()
	}
	for _, c := range sorting.Collect(maps.Keys(sizes), func(x, y *Conn) int { return sizes[y] - sizes[x] }) {
		if b.bytes.Load() <= maxOnNode-maxOnNode/8 {
			return
		}
		c.mu.Lock()
		c.overflowLocked()
		c.mu.Unlock()
	}
}
