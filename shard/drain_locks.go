package shard

import (
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/shard/internal/control"
)

// A handler in a draining shard may wait for a transaction that needs another entity of that shard.
// Requests for locks are not routed as asks are, so a [drain] serves them separately.

// mayAwaitTransaction reports whether a cell's handler is stalled. It need not be in an ask right
// now, because it pauses between the tries of a transaction.
func mayAwaitTransaction(cell cell, now time.Time) bool {
	_, since, working := cell.Working()
	patience := slowAfter // an ask with an unrelated context is not counted
	if _, asks := cell.Asking(); asks != 0 {
		patience = stalledAfter
	}
	return working && now.Sub(since) >= patience
}

func isLock(m body) bool { return m.name() == extension.LockMessage }

// servesLocks reports whether h, which may be nil, is a stalled drain. The slot's lock is held.
func servesLocks(h *host) bool {
	return h != nil && h.graceful && h.triage != nil && h.triage.locks.Load()
}

// offerLock starts an entity of a draining shard for one round of locks. Its backlog stays for the next
// host, because those messages could prolong the drain. The slot's lock is held.
func offerLock(h *host, id string, m body, receipt extension.LocalReceipt) bool {
	if !servesLocks(h) || !isLock(m) || h.find(id) != nil {
		return false
	}
	revived := revive(h, id)
	if revived == nil {
		return false
	}
	defer h.s.r.shell.drain(revived)
	h.inject(&h.s.route.backlog, map[string]cell{id: revived}, (*message).isMove) // a move must come first
	return m.inject(revived, receipt)
}

// A slowHost caches which other node is slow to hand a shard off. Only the control loop knows that,
// and many waiting transactions must not keep it busy.
type slowHost struct {
	mu         sync.Mutex
	node       troupe.ID // zero if there is none
	read       time.Time
	refreshing bool
}

// get does not block. It returns the zero ID while it has no recent answer.
func (c *slowHost) get(loop *control.Loop, shard string) troupe.ID {
	c.mu.Lock()
	defer c.mu.Unlock()
	age := time.Since(c.read)
	if age >= drainPoll && !c.refreshing {
		c.refreshing = true
		go c.refresh(loop, shard)
	}
	if age >= stalledAfter {
		return troupe.ID{}
	}
	return c.node
}

func (c *slowHost) refresh(loop *control.Loop, shard string) {
	loop.Query(func(now time.Time) {
		home, since, leaving := loop.Leaving(shard)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.node, c.read, c.refreshing = troupe.ID{}, now, false
		if leaving && now.Sub(since) >= bypassAfter {
			c.node = home.Node
		}
	})
}
