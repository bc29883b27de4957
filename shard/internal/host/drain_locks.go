package host

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/cell"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/shard/internal/message"
)

// A handler in a draining shard may wait for a transaction that needs another entity of that shard.
// Requests for locks are not routed as asks are, so a [Drain] serves them separately.

// mayAwaitTransaction reports whether a cell's handler is stalled. It need not be in an ask right
// now, because it pauses between the tries of a transaction.
func mayAwaitTransaction(c *cell.Core, now time.Time) bool {
	_, since, isWorking := c.Working()
	patience := slowAfter // an ask with an unrelated context is not counted
	if _, asks := c.Asking(); asks != 0 {
		patience = StalledAfter
	}
	return isWorking && now.Sub(since) >= patience
}

func isLock(m message.Body) bool { return m.Name() == extension.LockMessage }

// ServesLocks reports whether h, which may be nil, is in a stalled drain. It needs the lock.
func ServesLocks(h *Host) bool {
	if h.State() != Draining || h.triage == nil {
		return false
	}
	return h.triage.locks.Load()
}

// offerLock starts an entity of a draining host for one round of locks. Its backlog stays for the next
// host, because those messages could prolong the drain.
func offerLock(h *Host, id string, m message.Body, receipt extension.LocalReceipt) bool {
	if !ServesLocks(h) || !isLock(m) || h.find(id) != nil {
		return false
	}
	revived := serving{h}.revive(id)
	if revived == nil {
		return false
	}
	defer h.registry.actors.Drain(revived)
	serving{h}.inject(&h.backlog, map[string]*cell.Core{id: revived}, (*message.Message).IsMove) // a move must come first
	return m.Inject(revived, receipt)
}
