package region

import (
	"cmp"
	"maps"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// Why tells what a shard waits for at this node; nothing when it does not wait.
func (c *Core) Why(name string) []member.Wait {
	s, ok := c.shards[name]
	if !ok {
		return nil
	}
	var waits []member.Wait
	if t := s.tenancy; t != nil {
		waits = append(waits, t.why()...)
	}
	told := c.set.Own && s.home.IsZero() // by the authority of this node, which knows more
	if (s.wanted || s.owed) && !told {
		waits = append(waits, c.whyHeld(s))
	}
	return waits
}

// Waits lists all that this node waits for, the region itself first, then shards in
// order.
func (c *Core) Waits() []protocol.Waiting {
	var waits []protocol.Waiting
	if c.view != nil && !c.over && c.unregistered() {
		waits = append(waits, protocol.Waiting{Wait: c.whyUnregistered(member.Wait{What: protocol.WaitDecider})})
	}
	if c.drainStalled() {
		waits = append(waits, protocol.Waiting{Wait: member.Wait{
			What: protocol.WaitDrain, Why: "the drain of this node is stalled: no other node takes its shards",
			Act: "start or resume another node that may host the type, or resume this one",
		}})
	}
	for _, s := range c.sorted {
		if s.tenancy == nil && !s.holdsMessages() {
			continue
		}
		for _, w := range c.Why(s.name) {
			waits = append(waits, protocol.Waiting{Shard: s.name, Wait: w})
		}
	}
	return waits
}

// Peers lists the coordinator and the known hosts, each once.
func (c *Core) Peers() []member.ID {
	known := maps.Clone(c.routes)
	known[c.link.expected]++
	delete(known, member.ID{})
	return sorting.Collect(maps.Keys(known), member.ID.Compare)
}

// drainStalled reports whether this node is drained and has shards, none of which is moving.
func (c *Core) drainStalled() bool {
	if !c.spared || c.over {
		return false
	}
	for _, s := range c.shards { // any order: only whether there is one
		if s.tenancy != nil && s.tenancy.stage != hosting {
			return false
		}
	}
	return c.hosts()
}

// whyHeld tells why what was told to a shard, or left over by it, is still here.
func (c *Core) whyHeld(s *shard) member.Wait {
	w := member.Wait{What: protocol.WaitHome, Since: s.since}
	switch {
	case !s.home.IsZero():
		w.What = protocol.WaitHandOver
		w.Why = "buffered messages are being sent to its home"
		w.On = member.Holdups([]member.ID{s.home}, "takes it slowly")
	case c.link.expected.IsZero():
		w.Why = "there is no member that is Up and can coordinate"
		w.Act = "start a node that may host the type"
		w = protocol.NameRole(w, c.set.Role)
	case !c.link.arrived():
		w.Why = "this node has just joined the type, and asks which coordinators there have been"
		w.On = member.Holdups(c.link.unheard, "has not answered")
	case !c.Registered():
		w = c.whyUnregistered(w)
	case s.owed:
		w.What = protocol.WaitHandOver
		w.Why = "its handoff backlog waits here for the next home"
		w.On = member.Holdups([]member.ID{c.link.obeyed}, "coordinates, and has not assigned a home")
	default:
		w.Why = "messages wait here for a home"
		w.On = member.Holdups([]member.ID{c.link.obeyed}, "coordinates, and has not assigned a home")
	}
	return w
}

// whyUnregistered completes a wait for the expected coordinator.
func (c *Core) whyUnregistered(w member.Wait) member.Wait {
	state := "should coordinate, and has not confirmed"
	if !c.set.Own && !c.link.without.IsZero() {
		state = "should coordinate, and has not joined the type"
		w.Act = "start a node that hosts the type"
	}
	w.Why = "this node is not registered with the coordinator"
	w.On = member.Holdups([]member.ID{c.link.expected}, state)
	return w
}

func (t *tenancy) why() []member.Wait {
	var waits []member.Wait
	handOver := func(w member.Wait) {
		w.What, w.Since = cmp.Or(w.What, protocol.WaitHandOver), t.since
		waits = append(waits, w)
	}
	if !t.await.IsZero() {
		handOver(member.Wait{
			Why: "it opens here when the previous host has sent its backlog", Until: t.awaitUntil,
			On: member.Holdups([]member.ID{t.await}, "has not finished sending its backlog"),
		})
	}
	switch t.stage {
	case hosting:
	case marking:
		handOver(member.Wait{
			Why: "it is handed over, and its entities stop when the last messages of all nodes have come", Until: t.until,
			On: member.Holdups(t.expect, "has not marked its last message"),
		})
	case draining:
		handOver(member.Wait{
			What: protocol.WaitEnd, Why: "it is being handed off, and its entities are stopping", Until: t.until,
			Act: "wait for the handoff timeout; then inspect the entities named in the log, or stop this process",
		})
	case killed:
		handOver(member.Wait{
			What: protocol.WaitEnd, Why: "its entities were cancelled and are finishing their current message",
			Act: "see what the entities that the log names are doing, or end this process",
		})
	}
	return waits
}
