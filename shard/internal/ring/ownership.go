package ring

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// An ownership is what this node has of one shard: its lock in the store, and its entities in the
// region. It has these invariants:
//
//   - A lock is held or acquired only under a lease, and a leaving node acquires none.
//   - A lock in use is above every epoch that this node has released or lost.
//   - The region starts a shard only under a held lock, and only after an earlier tenure has ended.
//   - A lock is not released while the region hosts its epoch. The exception is a restored store, which
//     can grant an epoch again while its entities are still being cancelled.
type ownership struct {
	shard string

	lock       lockState
	epoch      protocol.Epoch // of the lock; zero unless it is held or being released
	acquiredAt time.Time
	isOutdated bool           // a later epoch was known when the lock was granted, as after a restore
	spent      protocol.Epoch // the highest epoch that this node has released or lost

	hosting     hostingState
	hostedEpoch protocol.Epoch // the latest epoch that the region was told to host
	retryAt     time.Time      // when HostShards or StopShards is repeated

	// The backlog is the messages that a shard's entities have left unhandled. It waits on their node
	// until the next owner is known.
	predecessor   member.ID // the node with the backlog for this tenure; zero for none
	backlogHolder member.ID // the node with the backlog for the next tenure; zero for none
	// The shard does not start before this time, because an unknown predecessor may still say that it
	// has a backlog. It is zero if the predecessor is known, and once the shard has started.
	predecessorWaitEnd time.Time

	changedAt time.Time // for Why
}

type lockState uint8

const (
	lockFree lockState = iota
	lockAcquiring
	lockHeld
	lockReleasing
)

type hostingState uint8

const (
	hostingNone     hostingState = iota
	hostingStarting              // the region has not confirmed HostShards
	hostingRunning               // this includes a handoff, until the region confirms the stop
	hostingStale                 // the lock is gone, and the region is cancelling the entities
)

// isLocked reports whether the store has a lock of this node, as far as this node knows.
func (o *ownership) isLocked() bool { return o.lock == lockHeld || o.lock == lockReleasing }

// tenure returns the shard with the epoch of its lock.
func (o *ownership) tenure() protocol.Tenure { return protocol.Tenure{Shard: o.shard, Epoch: o.epoch} }

// acquire asks the store for the lock, unless this node has it.
func (o *ownership) acquire(store *requests) {
	if o.lock == lockFree {
		o.lock = lockAcquiring
		store.acquire(o.shard)
	}
}

// stopAcquiring ends an acquisition that has failed or is no longer wanted.
func (o *ownership) stopAcquiring(store *requests) {
	if o.lock == lockAcquiring {
		o.lock = lockFree
		store.remove(o.shard)
	}
}

// acquired records a lock that the store has granted in answer to a request. known is the latest epoch
// of the shard that this node had heard of.
func (o *ownership) acquired(now time.Time, epoch, known protocol.Epoch) {
	o.discovered(epoch, known)
	o.acquiredAt, o.changedAt = now, now
}

// discovered records a lock of this node that a table shows, although no answer has reported it.
func (o *ownership) discovered(epoch, known protocol.Epoch) {
	o.lock, o.epoch, o.isOutdated = lockHeld, epoch, epoch.Less(known)
}

// follow records which node has the backlog of the previous tenure, and reports whether that is
// certain. If it is not, the next owner is told to wait for this node instead.
func (o *ownership) follow(previous *tenure, self member.ID) (isCertain bool) {
	o.predecessor, isCertain = previous.backlogFor(o.epoch)
	o.backlogHolder = o.predecessor
	if !isCertain {
		o.backlogHolder = self
	}
	return isCertain
}

// awaitPredecessor delays the start until the given time. The zero time ends the delay.
func (o *ownership) awaitPredecessor(until time.Time) { o.predecessorWaitEnd = until }

// awaitsPredecessor reports whether the start is delayed for the owner of this epoch.
func (o *ownership) awaitsPredecessor(epoch protocol.Epoch) bool {
	return !o.predecessorWaitEnd.IsZero() && epoch.N+1 == o.epoch.N
}

// start tells the region to host the shard as soon as it may, and repeats that until it confirms.
func (o *ownership) start(now time.Time, retry time.Duration, out *outbox) {
	if o.lock != lockHeld || now.Before(o.predecessorWaitEnd) {
		return
	}
	switch {
	case o.hosting == hostingNone:
		o.hosting, o.hostedEpoch, o.predecessorWaitEnd = hostingStarting, o.epoch, time.Time{}
	case o.hosting != hostingStarting || now.Before(o.retryAt):
		return
	}
	o.retryAt = now.Add(retry)
	assignment := protocol.Assignment{Tenure: o.tenure(), Previous: o.predecessor}
	out.command(protocol.HostShards{Header: out.header(), Shards: []protocol.Assignment{assignment}})
}

// started records the region's confirmation, and reports whether the shard was waiting for it.
func (o *ownership) started(now time.Time, epoch protocol.Epoch, self member.ID) bool {
	if o.hosting != hostingStarting || epoch != o.hostedEpoch {
		return false
	}
	o.hosting, o.backlogHolder, o.changedAt = hostingRunning, self, now
	return true
}

// stopped records that an epoch has ended in the region, and reports whether it was the hosted one.
func (o *ownership) stopped(now time.Time, epoch protocol.Epoch) bool {
	if o.hosting == hostingNone || epoch != o.hostedEpoch {
		return false
	}
	o.hosting, o.changedAt = hostingNone, now
	return true
}

// release asks the store to free the lock.
func (o *ownership) release(store *requests, out *outbox) {
	if o.hostedEpoch != o.epoch {
		// The next owner waits for a marker from this node's region. The region sends one only for a
		// tenure that it knows to have ended, so it must hear of this one.
		out.stop(o.tenure())
	}
	o.lock, o.spent = lockReleasing, protocol.Later(o.spent, o.epoch)
	store.release(o.tenure())
}

// released records that the store has freed the lock.
func (o *ownership) released(now time.Time, store *requests) {
	o.lock, o.epoch, o.changedAt = lockFree, protocol.Epoch{}, now
	store.remove(o.shard)
}

// lose forgets a lock that is no longer valid, and makes the region cancel the shard's entities.
func (o *ownership) lose(now time.Time, retry time.Duration, store *requests, out *outbox) {
	store.remove(o.shard)
	o.spent = protocol.Later(o.spent, o.epoch)
	o.lock, o.epoch, o.predecessorWaitEnd = lockFree, protocol.Epoch{}, time.Time{}
	if o.hosting != hostingNone {
		o.hosting, o.retryAt = hostingStale, now
		o.cancelStale(now, retry, out)
	}
}

// leaseEnded records when the wait for a new owner began.
func (o *ownership) leaseEnded(now time.Time) { o.changedAt = now }

// cancelStale tells the region to cancel the entities of a lost lock, until it confirms. It pauses
// while a restored store has granted that epoch again.
func (o *ownership) cancelStale(now time.Time, retry time.Duration, out *outbox) {
	if o.hosting != hostingStale || o.hostedEpoch == o.epoch || now.Before(o.retryAt) {
		return
	}
	o.retryAt = now.Add(retry)
	out.stop(protocol.Tenure{Shard: o.shard, Epoch: o.hostedEpoch})
}
