package ring

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A shard is the state machine of one shard on this node. Its methods are the steps that concern more
// than one of its parts. They are in the order of a tenure: the lock is acquired, the shard starts, other
// nodes locate it, and it is handed off and released.
type shard struct {
	name     string
	number   int  // by which it is assigned
	isAlways bool // it is needed even if no node asks for it

	own ownership
	loc location
	mov mover
}

func newShard(name string, set *Settings) *shard {
	return &shard{name: name, number: set.numberOf(name), own: ownership{shard: name}, loc: location{shard: name}}
}

// isSettled reports whether the shard runs here, and is not being handed off.
func (s *shard) isSettled() bool { return s.own.hosting == hostingRunning && s.mov.handoff == nil }

// isFree reports whether no node holds the lock, as far as this node knows.
func (s *shard) isFree() bool { return !s.own.isLocked() && !s.loc.latest.isHeld() }

// isNeeded reports whether the shard should have a host now.
func (s *shard) isNeeded(n *node) bool {
	return !n.set.Lazy || s.isAlways || s.loc.isWanted || len(s.loc.inquirers) > 0 || s.loc.mayBeMisrouted(n)
}

// isIdle reports whether this node has nothing of the shard: no lock, no entities and no waiting messages.
func (s *shard) isIdle() bool {
	return !s.loc.isWanted && !s.own.isLocked() && s.own.hosting == hostingNone
}

// needsTick reports whether a later tick may have something to do.
func (s *shard) needsTick(n *node) bool {
	if s.isSettled() {
		return s.mov.isMisplaced(n, &s.own, s.assigned(n))
	}
	return s.own.isLocked() || s.own.hosting != hostingNone
}

// assigned returns the node that should have the shard, or zero if there is none.
func (s *shard) assigned(n *node) member.ID { return n.assignment.homeOf(s.number) }

// expectedHost returns the shard's owner, or the node that should become that.
func (s *shard) expectedHost(n *node) member.ID {
	if s.isFree() {
		return s.assigned(n)
	}
	return s.loc.latest.owner
}

// occupancy returns what the assignment must know of the shard.
func (s *shard) occupancy(n *node) occupancy {
	isFree := s.isFree()
	return occupancy{owner: s.loc.latest.owner, state: s.loc.latest.state, isFree: isFree, isNeeded: isFree && s.isNeeded(n)}
}

// here returns the shard's home under this node's lock.
func (s *shard) here(n *node) protocol.Home {
	return protocol.Home{Tenure: s.own.tenure(), Node: n.self}
}

// waitingSince returns when the shard's current wait began.
func (s *shard) waitingSince() time.Time {
	return timing.Later(s.own.changedAt, timing.Later(s.loc.changedAt, s.mov.changedAt))
}

// seeLock compares a lock in a new table with what this node knows, and reports whether the lock is
// current. owner is the node of the lock's lease.
func (s *shard) seeLock(now time.Time, n *node, lock Lock, owner member.ID) (isCurrent bool) {
	isOurs := lock.Token == n.lease.token
	isRestored := s.loc.provesRestore(lock, owner, n.self, &n.table)
	switch {
	case isRestored && isOurs:
		s.releaseUnknownLock(now, n, lock.Epoch)
		return false
	case isRestored:
		s.loc.revokeRestoredLock(owner, &n.out)
		return false
	case lock.Epoch.Less(s.loc.latest.epoch): // a later owner has spoken since the table was requested
		return false
	case !isOurs:
		s.loc.seeLock(lock, owner)
	case lock.Epoch != s.own.epoch:
		s.releaseUnknownLock(now, n, lock.Epoch)
	}
	return true
}

// reconcile follows seeLock. token is that of the shard's current lock in the table, if it has one.
func (s *shard) reconcile(now time.Time, n *node, token uint64, isLocked bool) {
	if s.own.lock == lockHeld && token != n.lease.token {
		s.loseLock(now, n) // a restored store has freed it, and another node may have it by now
	}
	if !isLocked && !s.own.isLocked() {
		s.loc.seeNoLock(&n.table)
	}
}

// followAssignment acquires the shard if it is free and assigned to this node. If it is assigned
// elsewhere, the nodes that expect it here are told so.
func (s *shard) followAssignment(now time.Time, n *node) {
	isAssignedHere := s.assigned(n) == n.self
	isUnwanted := !isAssignedHere && s.own.lock == lockFree
	if isAssignedHere && s.isFree() && s.isNeeded(n) {
		s.acquire(n)
	}
	s.locate(now, n)
	if isUnwanted {
		s.loc.announceElsewhere(&n.out)
	}
}

// acquire asks the store for the lock, if this node may have it.
func (s *shard) acquire(n *node) {
	if n.mayAcquire() {
		s.own.acquire(&n.store)
	}
}

// lockAcquired begins a tenure of this node, or releases the lock at once if it cannot be used.
func (s *shard) lockAcquired(now time.Time, n *node, epoch protocol.Epoch) {
	s.loseLock(now, n)
	s.own.acquired(now, epoch, s.loc.latest.epoch)
	s.mov.beginTenure()
	isPredecessorKnown := s.followPredecessor(n, &s.loc.latest)

	highest := protocol.Later(s.own.spent, s.loc.latest.epoch)
	if epoch.Term < highest.Term {
		// Locking again only counts up within a term, so a restored store needs its term back too.
		n.store.requireTerm(highest.Term + 1)
	}
	if isReused := !highest.Less(epoch); isReused || n.lease.isLeaving() {
		s.own.release(&n.store, &n.out)
		return
	}
	s.loc.acquiredHere(now, n.self, epoch, n.lease.token)
	if !isPredecessorKnown && len(n.table.runners) > 1 {
		s.own.awaitPredecessor(now.Add(n.set.tickInterval()))
	}
	s.own.start(now, n.set.Retry, &n.out)
}

// followPredecessor links this node's lock to the previous tenure, and reports whether the holder of
// the backlog is certain.
func (s *shard) followPredecessor(n *node, previous *tenure) (isCertain bool) {
	// Without a complete handoff, regions may still have a route to some earlier owner.
	hadNoHandoff := previous.state == tenureLost || previous.backlogHolder != previous.owner || !s.loc.routedTo.IsZero()
	if hadNoHandoff {
		s.loc.informAll(&n.members)
	}
	return s.own.follow(previous, n.self)
}

// releaseUnknownLock releases a lock that the table shows for this node, although it does not use it.
// Either the store was restored, or it has carried out a request without answering. If that request is
// being repeated, its answer will bring the lock.
func (s *shard) releaseUnknownLock(now time.Time, n *node, epoch protocol.Epoch) {
	if s.own.lock == lockAcquiring {
		return
	}
	s.loseLock(now, n)
	s.own.discovered(epoch, s.loc.latest.epoch)
	s.followPredecessor(n, &s.loc.latest)
	s.own.release(&n.store, &n.out)
}

// offered takes another node's ShardsOffered.
func (s *shard) offered(now time.Time, n *node, from member.ID, a protocol.Assignment) {
	released := tenure{epoch: a.Epoch, owner: from, state: tenureReleased, backlogHolder: a.Previous, heardAt: now}
	isLatest := s.loc.hearOffer(released)
	if isLatest {
		s.acquire(n)
		n.store.readBy(now) // the sender may know of a change that this node has not read
		return
	}
	if s.own.awaitsPredecessor(a.Epoch) {
		s.own.awaitPredecessor(time.Time{})
		s.followPredecessor(n, &released)
		s.own.start(now, n.set.Retry, &n.out)
	}
	s.answerInquiry(now, n, from)
}

// started takes the region's ShardsStarted, and tells the nodes that wait for the home. After a
// handoff, that is all of them.
func (s *shard) started(now time.Time, n *node, epoch protocol.Epoch) {
	wasStarting := s.own.started(now, epoch, n.self)
	if !wasStarting {
		return
	}
	s.loc.startedHere()
	n.out.emit(Hosting{Home: s.here(n), Previous: s.own.predecessor})
	if !s.own.predecessor.IsZero() {
		s.loc.informAll(&n.members)
	}
	s.loc.announceHosted(s.mov.latestAttempt(s.own.tenure()), &n.out)
	s.beginHandoff(now, n)
}

// requestHome takes the region's GetShardHomes. It answers at once, or starts to locate the shard.
func (s *shard) requestHome(now time.Time, n *node) {
	if s.isSettled() {
		n.out.route(s.here(n))
		return
	}
	s.loc.want(now)
	if isTableOld := n.table.readAt.IsZero() || now.Sub(n.table.readAt) >= n.set.Poll; isTableOld {
		n.store.readBy(now)
	}
	s.locate(now, n)
}

// locate finds a host for a shard that the region waits for. It asks the expected host, or acquires
// the lock if that is this node.
func (s *shard) locate(now time.Time, n *node) {
	if !s.loc.isWanted || s.own.lock != lockFree || !n.agreement.holds() {
		return
	}
	switch host := s.expectedHost(n); {
	case host.IsZero():
	case host == n.self:
		s.acquire(n)
	default:
		s.loc.ask(now, host, 2*n.set.Retry, &n.out)
	}
}

// notHostedBy takes another node's ShardsElsewhere. A new table will show which node to ask instead.
func (s *shard) notHostedBy(now time.Time, n *node, from member.ID) {
	isAnswer := s.loc.hearElsewhere(from)
	if isAnswer {
		n.store.readBy(now)
	}
}

// answerInquiry takes another node's LocateShards. It answers at once, or when the shard starts here.
func (s *shard) answerInquiry(now time.Time, n *node, from member.ID) {
	if s.isSettled() {
		n.out.send(from, protocol.ShardsHosted{Shards: []protocol.Attempt{s.mov.latestAttempt(s.own.tenure())}})
		return
	}
	s.loc.addInquirer(from)
	switch {
	case s.own.isLocked():
	case s.assigned(n) == n.self && s.isFree():
		s.acquire(n)
	default:
		n.store.readBy(now) // one of the two nodes has an old table
	}
}

// requestHandoff takes an operator's ReleaseShard.
func (s *shard) requestHandoff(now time.Time, n *node, to member.ID) {
	if s.isSettled() && (to.IsZero() || n.canTake(to)) {
		s.mov.request(to)
		s.beginHandoff(now, n)
	}
}

// beginHandoff starts a handoff if the shard runs here and should move.
func (s *shard) beginHandoff(now time.Time, n *node) {
	if s.isSettled() {
		s.mov.begin(now, n, &s.own, s.assigned(n))
	}
}

// regionAcked takes the region's BeginHandOffAck, which is for another node's handoff or this node's.
func (s *shard) regionAcked(now time.Time, n *node, ack protocol.Ack) {
	isForwarded := s.loc.forwardAck(ack, &n.out)
	if !isForwarded {
		s.mov.acked(now, n.self, ack, &n.out)
	}
}

// forgetNode stops waiting for a node that is gone or takes no part in the type.
func (s *shard) forgetNode(now time.Time, n *node, id member.ID) {
	s.loc.removeInquirer(id)
	s.mov.skip(now, id, &n.out)
}

// tick repeats the commands and messages that are unanswered.
func (s *shard) tick(now time.Time, n *node) {
	s.own.start(now, n.set.Retry, &n.out)
	s.own.cancelStale(now, n.set.Retry, &n.out)
	if s.mov.handoff == nil {
		return
	}
	isAbandoned := s.mov.tick(now, s.waitingSince(), n)
	if isAbandoned { // the regions that have acknowledged buffer until they are told the home again
		s.loc.staysHere()
		s.loc.informAll(&n.members)
		s.loc.announceHosted(s.mov.latestAttempt(s.own.tenure()), &n.out)
		n.out.route(s.here(n))
	}
}

// stopped takes the region's ShardsStopped, whether or not this core has asked for the stop. The lock
// of that epoch is released. The region also needs the next home, for the backlog.
func (s *shard) stopped(now time.Time, n *node, epoch protocol.Epoch) {
	wasHosted := s.own.stopped(now, epoch)
	if wasHosted {
		s.mov.endHandoff(n)
		if s.own.isLocked() && s.own.epoch == epoch {
			s.own.release(&n.store, &n.out)
		}
		s.own.start(now, n.set.Retry, &n.out) // a newer lock may have waited for this stop
	}
	s.requestHome(now, n)
}

// lockReleased takes the store's confirmation of a release, and offers the shard to its next owner.
func (s *shard) lockReleased(now time.Time, n *node, lock Lock) {
	s.own.released(now, &n.store)
	if hasNextOwner := lock.Epoch.Less(s.loc.latest.epoch) && !s.own.isOutdated; hasNextOwner {
		// The answer was slow, or an earlier attempt had already freed the lock.
		s.mov.reset(n)
		s.locate(now, n)
		return
	}
	s.loc.releasedHere(now, n.self, lock, s.own.backlogHolder)
	to := s.mov.recipient(n, s.assigned(n))
	s.mov.reset(n)
	n.out.emit(Offered{Home: protocol.Home{Tenure: protocol.Tenure{Shard: s.name, Epoch: s.loc.latest.epoch}, Node: n.self}, To: to})
	if to == n.self {
		s.acquire(n)
		return
	}
	s.loc.offer(now, to, &n.out)
}

// leave stops an acquisition, and releases a lock that the region does not use.
func (s *shard) leave(n *node) {
	s.own.stopAcquiring(&n.store)
	if s.own.isLocked() && s.own.hosting == hostingNone {
		s.own.release(&n.store, &n.out)
	}
}

// leaseEnded ends all that depends on this node's lease.
func (s *shard) leaseEnded(now time.Time, n *node) {
	if s.own.isLocked() {
		s.own.leaseEnded(now)
		s.loc.lostHere(n.self, s.own.epoch, n.lease.token)
	}
	s.loseLock(now, n)
}

// loseLock forgets this node's lock and its handoff, and cancels the entities that run under it.
func (s *shard) loseLock(now time.Time, n *node) {
	s.mov.reset(n)
	s.own.lose(now, n.set.Retry, &n.store, &n.out)
}
