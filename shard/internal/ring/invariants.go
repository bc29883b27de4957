package ring

// Check passes each invariant of the core to require, with the shard that it concerns, if any. The
// simulation calls it after every step.
func (c *Core) Check(require func(holds bool, shard, invariant string)) {
	n := &c.node
	handoffs := 0
	for _, s := range c.shards.sorted {
		own := &s.own
		_, isQueuedToAcquire := n.store.toAcquire[s.name]
		_, isQueuedToRelease := n.store.toRelease[s.name]
		isLive := own.hosting == hostingStarting || own.hosting == hostingRunning
		require(n.lease.isHeld() || own.lock == lockFree, s.name, "a lock is held or acquired only under a lease")
		require(!n.lease.isLeaving() || own.lock != lockAcquiring, s.name, "a leaving node acquires no lock")
		require(isQueuedToAcquire == (own.lock == lockAcquiring), s.name, "a lock is queued exactly while it is being acquired")
		require(isQueuedToRelease == (own.lock == lockReleasing), s.name, "a lock is queued exactly while it is being released")
		require(own.lock != lockHeld || own.spent.Less(own.epoch), s.name, "a lock in use is above every epoch that this node has released or lost")
		require(!isLive || own.lock == lockHeld && own.hostedEpoch == own.epoch, s.name, "a shard runs only under the current lock")
		require(s.mov.handoff == nil || own.hosting == hostingRunning, s.name, "a handoff exists only for a shard that runs here")
		require(!s.isSettled() || !s.loc.isWanted, s.name, "the region does not wait for the home of a shard that runs here")
		if s.mov.handoff != nil {
			handoffs++
		}
	}
	require(handoffs == n.handoffs, "", "every handoff is counted")
	require(!n.lease.isHeld() || n.lease.token > n.lease.spent, "", "a spent token is never used again")
}
