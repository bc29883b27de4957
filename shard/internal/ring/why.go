package ring

import (
	"fmt"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// Why tells what a shard waits for at this node; nothing when it does not wait.
func (c *Core) Why(name string) []member.Wait {
	s, ok := c.shards[name]
	if !ok {
		return nil
	}
	var waits []member.Wait
	switch {
	case s.move != nil:
		waits = append(waits, s.move.why(s))
	case s.wanted || !s.lock.IsZero() && !s.settled():
		waits = append(waits, c.whyHomeless(s))
	}
	if len(waits) > 0 && !c.desk.failing.IsZero() {
		waits = append(waits, c.desk.outage())
	}
	return waits
}

// outage describes the wait for a store that does not answer.
func (d *desk) outage() member.Wait {
	return member.Wait{
		What: member.WaitStore, Why: "the store does not answer: " + d.cause,
		Since: d.failing, Act: "check the database and the network path to it",
	}
}

func (m *move) why(s *shard) member.Wait {
	w := member.Wait{What: protocol.WaitHandOver, Since: s.since, Until: m.deadline}
	if !m.stopping {
		w.Why = "it is being handed off, and all nodes must buffer its messages"
		w.On = member.Holdups(m.waiting, "has not acknowledged")
		return w
	}
	w.Why = fmt.Sprintf("it is given to %s when its entities have ended here", m.to)
	if m.slow {
		w.Act = "see what the entities that the log names are doing, or end this process"
	}
	return w
}

// whyHomeless tells why a shard is not hosted, neither here nor elsewhere, as far
// as this node knows.
func (c *Core) whyHomeless(s *shard) member.Wait {
	w := member.Wait{What: protocol.WaitHome, Since: s.since}
	who := c.holder(s)
	_, giving := c.desk.giving[s.name]
	_, taking := c.desk.taking[s.name]
	switch {
	case c.table.misfit != nil:
		w.Why = fmt.Sprintf("this node declares the type differently: %q, not %q", c.set.Agree, c.table.misfit.Agree)
		w.On = member.Holdups([]member.ID{c.table.misfit.Node}, "has the oldest ring lease in use, so its settings apply")
		w.Act = "give all nodes the same settings"
	case giving:
		w.Why = "its entities have ended here, and the store is asked to free its lock"
	case taking:
		w.Why = "the store is asked for its lock"
	case !s.told.IsZero() && s.told != s.lock:
		w.Why = "its entities were cancelled because the ring lease was lost, and are still running"
	case !s.rest.IsZero():
		w.Why, w.Until = "its previous host is unknown and may have a backlog", s.rest
	case !s.lock.IsZero():
		w.Why = "the region is told to host it"
	case c.table.at.IsZero():
		w.Why = "the ring's leases and locks have not been read yet"
	case who.IsZero():
		w.Why = "no eligible node has a ring lease"
		w.Act = "start a node that may host the type"
		w = protocol.NameRole(w, c.set.Role)
	case who == c.self:
		w.Why = "it is assigned to this node, which has no ring lease at present"
	case !c.lives(who):
		w.Why = "the ring lease of its last owner has not expired"
		w.On = member.Holdups([]member.ID{who}, "is not a member of this cluster now")
	default:
		w.Why = "it is assigned to another node"
		w.On = member.Holdups([]member.ID{who}, "has not acknowledged the assignment")
	}
	return w
}
