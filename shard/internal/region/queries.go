package region

import (
	"maps"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// Term returns the highest term that this region has accepted.
func (c *Core) Term() uint64 { return c.node.registration.term }

// Coordinator returns the authority that this region obeys, or zero before the first.
func (c *Core) Coordinator() member.ID { return c.node.registration.obeyed }

// Registered reports whether the authority that the view names has this region's report.
func (c *Core) Registered() bool { return c.node.registration.isRegistered() }

// Arrived reports whether this region has learned the highest term from the other members.
func (c *Core) Arrived() bool { return c.node.registration.arrival.isComplete() }

// Disagrees reports whether the authority has other settings, so that no message will get a home.
func (c *Core) Disagrees() bool { return c.node.registration.isMismatched }

// Last reports whether this node is leaving, and no other member can take its shards.
func (c *Core) Last(now time.Time) bool { return c.node.departure.isLastHost(now, &c.node) }

// Hosted returns the shards that are hosted here, sorted by name.
func (c *Core) Hosted() (hosted []protocol.Hosted) {
	for _, s := range c.shards.sorted {
		if s.hosting != nil {
			hosted = append(hosted, s.hosting.describe())
		}
	}
	return hosted
}

// Peers returns the expected authority and the known hosts, each once.
func (c *Core) Peers() []member.ID {
	known := maps.Clone(c.node.homes)
	known[c.node.registration.expected]++
	delete(known, member.ID{})
	return sorting.Collect(maps.Keys(known), member.ID.Compare)
}

// Leaving returns the other node that is handing a shard off and since when, if there is one.
func (c *Core) Leaving(name string) (home protocol.Home, since time.Time, ok bool) {
	s := c.shards.find(name)
	if s == nil || !s.route.isHandedOff() {
		return protocol.Home{}, time.Time{}, false
	}
	home = s.route.acked.from
	return home, s.route.acked.beganAt, home.Node != c.node.self && c.node.members.lives(home.Node)
}

// Moving reports whether a shard is in a handoff that is still within its timeouts, and whose
// current host is reachable. Such a shard may have no home or no answering owner for a while.
func (c *Core) Moving(name string, now time.Time) bool {
	n, s := &c.node, c.shards.find(name)
	if s == nil || n.members.view == nil {
		return false
	}
	switch r := &s.route; {
	case r.isHandedOff():
		// These are the waits for acknowledgements, for markers, for an earlier backlog, and for the drain.
		limit := 2*n.set.MarkTimeout + n.set.BacklogTimeout + n.set.HandOffTimeout
		host := r.acked.from.Node
		return now.Sub(r.acked.beganAt) < limit && n.members.lives(host) && n.members.view.Reachable(host)
	case r.home == n.self:
		return !s.hosting.isOpen()
	default:
		return !r.home.IsZero() && now.Before(r.opensBy) && n.members.view.Reachable(r.home)
	}
}

// Why returns what a shard waits for on this node, or nothing if it does not wait.
func (c *Core) Why(name string) []member.Wait {
	s := c.shards.find(name)
	if s == nil {
		return nil
	}
	return whyShard(&c.node, s)
}

// Waits returns all that this node waits for: first for the whole type, and then for the shards in order.
func (c *Core) Waits() []protocol.Waiting {
	n := &c.node
	var waits []protocol.Waiting
	if !c.isRemoved && n.registration.mustRegister() {
		waits = append(waits, protocol.Waiting{Wait: whyUnregistered(n, member.Wait{What: protocol.WaitDecider})})
	}
	if c.isDrainStalled() {
		waits = append(waits, protocol.Waiting{Wait: member.Wait{
			What: protocol.WaitDrain, Why: "the drain of this node is stalled: no other node takes its shards",
			Act: "start or resume another node that may host the type, or resume this one",
		}})
	}
	for _, s := range c.shards.sorted {
		for _, w := range whyShard(n, s) {
			waits = append(waits, protocol.Waiting{Shard: s.name, Wait: w})
		}
	}
	return waits
}

// isDrainStalled reports whether this node is drained and has shards, none of which is moving.
func (c *Core) isDrainStalled() bool {
	if c.isRemoved || c.node.departure.drain != drained || c.node.hosted == 0 {
		return false
	}
	return !slices.ContainsFunc(c.shards.sorted, func(s *shard) bool { return s.hosting != nil && s.hosting.stage != running })
}

func whyShard(n *node, s *shard) (waits []member.Wait) {
	if s.hosting != nil {
		waits = s.hosting.why()
	}
	isExplainedByRing := n.set.InRing && s.route.home.IsZero() // the ring knows more about a missing home
	if (s.route.state == resolving || s.route.hasBacklog) && !isExplainedByRing {
		waits = append(waits, whyHeld(n, &s.route))
	}
	return waits
}

// whyHeld explains why a shard's buffered messages or its backlog are still on this node.
func whyHeld(n *node, r *route) member.Wait {
	w := member.Wait{What: protocol.WaitHome, Since: r.since}
	switch reg := &n.registration; {
	case !r.home.IsZero():
		w.What = protocol.WaitHandOver
		w.Why = "buffered messages are being sent to its home"
		w.On = member.Blockers([]member.ID{r.home}, "takes it slowly")
	case reg.expected.IsZero():
		w.Why = "there is no member that is Up and can coordinate"
		w.Act = "start a node that may host the type"
		w = protocol.NameRole(w, n.set.Role)
	case !reg.arrival.isComplete():
		w.Why = "this node has just joined the type, and asks which coordinators there have been"
		w.On = member.Blockers(reg.arrival.unanswered, "has not answered")
	case !reg.isRegistered():
		w = whyUnregistered(n, w)
	case r.hasBacklog:
		w.What = protocol.WaitHandOver
		w.Why = "its handoff backlog waits here for the next home"
		w.On = member.Blockers([]member.ID{reg.obeyed}, "coordinates, and has not assigned a home")
	default:
		w.Why = "messages wait here for a home"
		w.On = member.Blockers([]member.ID{reg.obeyed}, "coordinates, and has not assigned a home")
	}
	return w
}

// whyUnregistered completes a wait for the expected authority.
func whyUnregistered(n *node, w member.Wait) member.Wait {
	state := "should coordinate, and has not confirmed"
	if !n.set.InRing && !n.registration.unservedSince.IsZero() {
		state = "should coordinate, and has not joined the type"
		w.Act = "start a node that hosts the type"
	}
	w.Why = "this node is not registered with the coordinator"
	w.On = member.Blockers([]member.ID{n.registration.expected}, state)
	return w
}
