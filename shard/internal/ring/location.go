package ring

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A tenure is what this node knows of one ownership of a shard.
type tenure struct {
	epoch         protocol.Epoch // zero if no tenure is known
	owner         member.ID
	token         uint64 // of the owner's lease; zero if only a message has named this tenure
	state         tenureState
	backlogHolder member.ID // the owner, unless it has hosted nothing; zero if there is no backlog
	heardAt       time.Time // when the owner last spoke of it; zero if only a table has shown it
}

type tenureState uint8

const (
	tenureHeld     tenureState = iota
	tenureReleased             // the owner has released the lock, and may have a backlog
	tenureLost                 // the owner has lost its lease
)

// isHeld reports whether a node holds the lock.
func (t *tenure) isHeld() bool { return !t.epoch.IsZero() && t.state == tenureHeld }

// backlogFor returns the node that has a backlog for the tenure with the given epoch, where t is the
// latest earlier one that is known. The answer is certain if the owner has given it, or if there can be
// no backlog. A table does not show whether an owner has hosted anything.
func (t *tenure) backlogFor(next protocol.Epoch) (holder member.ID, isCertain bool) {
	switch {
	case next.N == 1: // the shard has never had an owner
		return member.ID{}, true
	case t.epoch.N+1 != next.N: // an unknown owner came between
		return member.ID{}, false
	case t.state == tenureLost:
		return member.ID{}, true
	}
	return t.backlogHolder, !t.heardAt.IsZero()
}

// A location is what this node knows of where one shard lives, and which nodes wait to learn that.
//
// Knowledge of the owner has three sources: a table, the owner's messages, and this node's own lock.
// Only the methods of this type change it. The known epoch never falls, and an epoch never changes its
// owner, unless the store was restored.
type location struct {
	shard  string
	latest tenure

	isWanted  bool       // this node's region waits for the home
	asked     member.ID  // the node that was last asked for it; zero if the question is open again
	askedAt   time.Time  // when that was
	routedTo  member.ID  // the other node to which the region sends; zero for none
	inquirers member.Set // the nodes that must be told when the shard starts here

	relayed       relayedHandoff
	latestAttempt protocol.Epoch // identifies the latest known handoff by another node

	changedAt time.Time // for Why
}

// A relayedHandoff is another node's handoff that this node has passed to its region.
type relayedHandoff struct {
	host    member.ID
	attempt protocol.Epoch
}

// These methods take what a table shows.

// seeLock records another node's lock.
func (l *location) seeLock(lock Lock, owner member.ID) {
	if lock.Epoch != l.latest.epoch {
		l.latest = tenure{epoch: lock.Epoch, backlogHolder: owner}
	}
	l.latest.owner, l.latest.token, l.latest.state = owner, lock.Token, tenureHeld
}

// seeNoLock records that the shard is free, unless its owner has spoken since the table was requested.
func (l *location) seeNoLock(t *table) {
	if l.latest.isHeld() && !l.latest.heardAt.After(t.askedAt) {
		l.latest.state = t.endOf(&l.latest)
	}
}

// provesRestore reports whether a lock contradicts what this node knew before it requested the table.
// Only a restored store shows an earlier epoch, or the same epoch with another owner.
func (l *location) provesRestore(lock Lock, owner, self member.ID, t *table) bool {
	if owner.IsZero() || !l.latest.heardAt.Before(t.askedAt) {
		return false
	}
	hasOtherOwner := lock.Epoch == l.latest.epoch && owner != l.latest.owner && owner != self
	return lock.Epoch.Less(l.latest.epoch) || hasOtherOwner
}

// revokeRestoredLock makes the owner of a restored lock give it up, by telling it of a later epoch.
func (l *location) revokeRestoredLock(owner member.ID, out *outbox) {
	later := protocol.Tenure{Shard: l.shard, Epoch: protocol.Epoch{Term: l.latest.epoch.Term, N: l.latest.epoch.N + 1}}
	out.send(owner, protocol.ShardsOffered{Shards: []protocol.Assignment{{Tenure: later}}})
}

// These methods take the messages of other nodes.

// hearHosted takes ShardsHosted, and gives the region the home. It ignores an outdated message.
func (l *location) hearHosted(now time.Time, from member.ID, a protocol.Attempt, out *outbox) {
	isOvertaken := a.Next.Less(l.latestAttempt) || a.Epoch.Less(l.latest.epoch)
	hasOtherOwner := a.Epoch == l.latest.epoch && l.latest.owner != from
	if isOvertaken || hasOtherOwner {
		return
	}
	l.hearOwner(now, from, a.Epoch)
	l.routedTo, l.relayed = from, relayedHandoff{}
	l.isWanted, l.asked, l.changedAt = false, member.ID{}, now
	out.route(protocol.Home{Tenure: a.Tenure, Node: from})
}

// hearHandoff takes BeginPeerHandOff, and makes the region stop sending to that node.
func (l *location) hearHandoff(now time.Time, from member.ID, a protocol.Attempt, out *outbox) {
	if a.Epoch.Less(l.latest.epoch) {
		return
	}
	l.hearOwner(now, from, a.Epoch)
	l.routedTo, l.relayed = member.ID{}, relayedHandoff{host: from, attempt: a.Next}
	l.latestAttempt = protocol.Later(l.latestAttempt, a.Next)
	out.beginHandOff(protocol.Move{Tenure: a.Tenure, Host: from, Next: a.Next})
}

func (l *location) hearOwner(now time.Time, owner member.ID, epoch protocol.Epoch) {
	if epoch != l.latest.epoch {
		l.latest = tenure{epoch: epoch, owner: owner}
	}
	l.latest.backlogHolder, l.latest.heardAt = owner, now
}

// hearOffer takes the tenure of a ShardsOffered, and reports whether it is the latest one.
func (l *location) hearOffer(offered tenure) (isLatest bool) {
	isKnown := l.latest.epoch == offered.epoch && l.latest.owner == offered.owner
	if !isKnown && !l.latest.epoch.Less(offered.epoch) {
		return false
	}
	l.latest = offered
	l.inquirers.Add(offered.owner)
	return true
}

// hearElsewhere takes ShardsElsewhere, and reports whether it answers the open question.
func (l *location) hearElsewhere(from member.ID) (isAnswer bool) {
	if !l.isWanted || l.asked != from {
		return false
	}
	l.asked = member.ID{}
	if l.latest.owner == from && l.latest.state == tenureHeld {
		l.latest.state = tenureReleased
	}
	return true
}

// These methods take the changes of this node's own lock.

func (l *location) acquiredHere(now time.Time, self member.ID, epoch protocol.Epoch, token uint64) {
	l.latest = tenure{epoch: epoch, owner: self, token: token, backlogHolder: self, heardAt: now}
}

// releasedHere records this node's release. After a restore, the released epoch can be lower than the
// known one. The known one is then kept, so that the next lock must exceed it.
func (l *location) releasedHere(now time.Time, self member.ID, lock Lock, backlogHolder member.ID) {
	l.latest = tenure{
		epoch: protocol.Later(lock.Epoch, l.latest.epoch), owner: self, token: lock.Token,
		state: tenureReleased, backlogHolder: backlogHolder, heardAt: now,
	}
	l.asked, l.inquirers = member.ID{}, nil
}

// lostHere records that this node's lock has ended with its lease, unless a later owner is known.
func (l *location) lostHere(self member.ID, epoch protocol.Epoch, token uint64) {
	if !epoch.Less(l.latest.epoch) {
		l.latest = tenure{epoch: epoch, owner: self, token: token, state: tenureLost, backlogHolder: self}
	}
}

// These methods concern the nodes that wait for the shard's home.

// want records a request of this node's region. Each request opens the question again.
func (l *location) want(now time.Time) {
	if !l.isWanted {
		l.isWanted, l.changedAt = true, now
	}
	l.asked = member.ID{}
}

// startedHere records that this node's region hosts the shard, and so knows its home.
func (l *location) startedHere() { l.isWanted, l.asked, l.routedTo = false, member.ID{}, member.ID{} }

// staysHere records that this node's region is told its old home after an abandoned handoff.
func (l *location) staysHere() { l.isWanted = false }

// ask asks a node to confirm that it hosts the shard, unless that question is already on its way. A
// region that has a route does not repeat its request, so the question is also repeated after patience.
func (l *location) ask(now time.Time, host member.ID, patience time.Duration, out *outbox) {
	if host == l.asked && now.Sub(l.askedAt) <= patience {
		return
	}
	if l.latest.owner == out.self && l.latest.state == tenureReleased {
		l.offer(now, host, out)
		return
	}
	l.asked, l.askedAt = host, now
	out.send(host, protocol.LocateShards{Shards: []string{l.shard}})
}

// offer asks a node to acquire the lock that this node has released.
func (l *location) offer(now time.Time, to member.ID, out *outbox) {
	l.asked, l.askedAt = to, now
	released := protocol.Assignment{Tenure: protocol.Tenure{Shard: l.shard, Epoch: l.latest.epoch}, Previous: l.latest.backlogHolder}
	out.send(to, protocol.ShardsOffered{Shards: []protocol.Assignment{released}})
}

// forwardAck passes the region's acknowledgement to the other node whose handoff it concerns, and
// reports whether there is one.
func (l *location) forwardAck(ack protocol.Ack, out *outbox) (isForwarded bool) {
	if ack.Next != l.relayed.attempt {
		return false
	}
	out.send(l.relayed.host, protocol.BeginPeerHandOffAck{Acks: []protocol.Ack{ack}})
	return true
}

func (l *location) addInquirer(id member.ID) { l.inquirers.Add(id) }

func (l *location) removeInquirer(id member.ID) { l.inquirers.Remove(id) }

// informAll makes every sender an inquirer, because any of them may buffer or have an old route.
func (l *location) informAll(m *members) { l.inquirers = m.senders() }

// announceHosted tells the inquirers that the shard runs here.
func (l *location) announceHosted(a protocol.Attempt, out *outbox) {
	for _, id := range l.inquirers {
		if id != out.self {
			out.send(id, protocol.ShardsHosted{Shards: []protocol.Attempt{a}})
		}
	}
	l.inquirers = nil
}

// announceElsewhere tells the inquirers that the shard will not start here.
func (l *location) announceElsewhere(out *outbox) {
	for _, id := range l.inquirers {
		out.send(id, protocol.ShardsElsewhere{Shards: []string{l.shard}})
	}
	l.inquirers = nil
}

// mayBeMisrouted reports whether regions may still send a free shard's messages to another member. A
// region does not ask for a shard that has a route, so only a new owner can correct that.
func (l *location) mayBeMisrouted(n *node) bool {
	if n.members.lives(l.routedTo) {
		return true
	}
	// A late ShardsElsewhere can make a lost tenure look released, so the owner's lease counts too.
	t := &l.latest
	isLeaseLost := t.state == tenureLost || t.state == tenureReleased && n.table.endOf(t) == tenureLost
	return isLeaseLost && t.owner != n.self && n.members.lives(t.owner)
}
