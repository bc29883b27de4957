package ring

import (
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// LeaseToken returns the token of this node's lease, and whether it has one.
func (c *Core) LeaseToken() (token uint64, ok bool) { return c.node.lease.token, c.node.lease.isHeld() }

// Home returns the holder of a shard's lock, as far as this node knows.
func (c *Core) Home(name string) (home protocol.Home, ok bool) {
	s := c.shards.find(name)
	if s == nil || !s.loc.latest.isHeld() {
		return protocol.Home{}, false
	}
	return protocol.Home{Tenure: protocol.Tenure{Shard: name, Epoch: s.loc.latest.epoch}, Node: s.loc.latest.owner}, true
}

// Assigned returns the node that should have a shard, as far as this node knows.
func (c *Core) Assigned(name string) (node member.ID, ok bool) {
	node = c.node.assignment.homeOf(c.node.set.numberOf(name))
	return node, !node.IsZero()
}

// Alone reports whether this node is leaving, and no other node has a lease under which it could take
// this node's shards.
func (c *Core) Alone() bool {
	n := &c.node
	if !n.lease.isLeaving() || n.table.readAt.IsZero() {
		return false
	}
	return !slices.ContainsFunc(n.table.runners, func(r runner) bool {
		return r.Node != n.self && !r.Leaving && r.Agree == n.set.Agree && n.members.lives(r.Node)
	})
}

// Why returns what a shard waits for on this node, or nothing if it does not wait.
func (c *Core) Why(name string) []member.Wait {
	s := c.shards.find(name)
	if s == nil {
		return nil
	}
	w, isWaiting := whyShard(&c.node, s)
	if !isWaiting {
		return nil
	}
	if outage, isFailing := whyStore(&c.node); isFailing {
		return []member.Wait{w, outage}
	}
	return []member.Wait{w}
}

// Waits returns all that this node waits for: first the store, and then the shards in order.
func (c *Core) Waits() []protocol.Waiting {
	var waits []protocol.Waiting
	if outage, isFailing := whyStore(&c.node); isFailing {
		waits = append(waits, protocol.Waiting{Wait: outage})
	}
	for _, s := range c.shards.sorted {
		if w, isWaiting := whyShard(&c.node, s); isWaiting {
			waits = append(waits, protocol.Waiting{Shard: s.name, Wait: w})
		}
	}
	return waits
}

// whyStore returns the wait for a store that fails the ring's requests, or that is too slow to renew
// the lease in time.
func whyStore(n *node) (w member.Wait, isWaiting bool) {
	w, isWaiting = n.store.why()
	if !isWaiting && !n.lease.failingSince.IsZero() {
		w.What, isWaiting = member.WaitStore, true
		w.Why = "the store is too slow for this node's ring lease, or does not grant it: " + n.lease.failure
	}
	if isWaiting {
		w.Since = timing.Earliest(w.Since, n.lease.failingSince)
		w.Act = fmt.Sprintf("check the database and the network path to it; if it is only slow, raise Ring.Lease (%v) to four times its latency", n.set.Lease)
	}
	return w, isWaiting
}

func whyShard(n *node, s *shard) (w member.Wait, isWaiting bool) {
	switch {
	case s.mov.handoff != nil:
		return s.mov.why(s.waitingSince()), true
	case s.loc.isWanted || s.own.isLocked() && !s.isSettled():
		return whyNoHome(n, s), true
	}
	return member.Wait{}, false
}

// whyNoHome explains why this node knows of no host for a shard.
func whyNoHome(n *node, s *shard) member.Wait {
	w := member.Wait{What: protocol.WaitHome, Since: s.waitingSince()}
	host := s.expectedHost(n)
	switch {
	case !n.agreement.holds():
		w.Why = fmt.Sprintf("this node declares the type differently: %q, not %q", n.set.Agree, n.agreement.mismatch.theirs)
		w.On = member.Blockers([]member.ID{n.agreement.mismatch.node}, "has the oldest ring lease in use, so its settings apply")
		w.Act = "give all nodes the same settings"
	case s.own.lock == lockReleasing:
		w.Why = "its entities have ended here, and the store is asked to free its lock"
	case s.own.lock == lockAcquiring:
		w.Why = "the store is asked for its lock"
	case s.own.hosting == hostingStale:
		w.Why = "its entities were cancelled because the ring lease was lost, and are still running"
	case !s.own.predecessorWaitEnd.IsZero():
		w.Why, w.Until = "its previous host is unknown and may have a backlog", s.own.predecessorWaitEnd
	case s.own.lock == lockHeld:
		w.Why = "the region is told to host it"
	case n.table.readAt.IsZero():
		w.Why = "the ring's leases and locks have not been read yet"
	case host.IsZero():
		w.Why = "no eligible node has a ring lease"
		w.Act = "start a node that may host the type"
		w = protocol.NameRole(w, n.set.Role)
	case host == n.self:
		w.Why = "it is assigned to this node, which has no ring lease at present"
	case !n.members.lives(host):
		w.Why = "the ring lease of its last owner has not expired"
		w.On = member.Blockers([]member.ID{host}, "is not a member of this cluster now")
	default:
		w.Why = "it is assigned to another node"
		w.On = member.Blockers([]member.ID{host}, "has not acknowledged the assignment")
	}
	return w
}
