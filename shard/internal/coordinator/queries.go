package coordinator

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/handoff"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// Term returns the current term, or zero if this node does not lead.
func (c *Core) Term() uint64 {
	if c.term == nil {
		return 0
	}
	return c.term.number
}

// Coordinator returns the node that should lead according to this node's view, or zero if there is none.
func (c *Core) Coordinator() member.ID {
	if c.members.view == nil {
		return member.ID{}
	}
	oldest, _ := c.members.view.Oldest(c.set.Role, member.Up)
	return oldest.ID
}

// MarginEnd returns when the downing margin of a removed node ends, and zero for other nodes.
func (c *Core) MarginEnd(id member.ID) time.Time { return c.members.removed.Until(id) }

// Awaited returns the nodes that this coordinator needs: those with shards, and those that have yet to
// report theirs. It is empty on other nodes.
func (c *Core) Awaited() (ids []member.ID) {
	t := c.term
	if t == nil {
		return nil
	}
	for _, r := range t.shards.state.Regions() {
		if len(r.Shards) > 0 {
			ids = append(ids, r.ID)
		}
	}
	if t.regions.isRecovered {
		return ids
	}
	ids = append(ids, member.SelectIDs(c.members.view.Members, t.regions.isUnreported)...)
	for _, d := range c.members.removed.Gone() {
		if t.regions.isUnreported(d.Member) {
			ids = append(ids, d.ID)
		}
	}
	return ids
}

// Why returns what a shard waits for. It returns nothing if the shard is settled, or if this node does
// not lead.
func (c *Core) Why(name string) []member.Wait {
	if c.term == nil {
		return nil
	}
	s := c.term.shards.find(name)
	if s == nil || c.term.shards.isSettled(s) {
		return nil
	}
	return []member.Wait{whyUnsettled(c.term, s)}
}

// Waits returns all that this core waits for: first the store, and then the shards in order.
func (c *Core) Waits() []protocol.Waiting {
	var waits []protocol.Waiting
	if w, isWaiting := c.candidacy.why(); isWaiting {
		waits = append(waits, protocol.Waiting{Wait: w})
	}
	if c.term == nil {
		return waits
	}
	for _, s := range c.term.shards.sorted {
		if !c.term.shards.isSettled(s) {
			waits = append(waits, protocol.Waiting{Shard: s.name, Wait: whyUnsettled(c.term, s)})
		}
	}
	return waits
}

// Describe returns the state as text, for logs and tests. It has a line for the term, one for each
// region, and one for each shard that waits.
func (c *Core) Describe() string {
	t := c.term
	if t == nil {
		return "not the coordinator\n"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "term %d, %d shards", t.number, len(t.shards.state.homes))
	if !t.regions.isRecovered {
		b.WriteString(", still asking")
	}
	b.WriteByte('\n')
	for _, r := range t.shards.state.Regions() {
		fmt.Fprintf(&b, "region %s: %s\n", r.ID, strings.Join(r.Shards, " "))
	}
	for _, s := range t.shards.sorted {
		if !t.shards.isSettled(s) {
			fmt.Fprintf(&b, "shard %s waits for %s\n", s.name, whyUnsettled(t, s))
		}
	}
	return b.String()
}

// whyUnsettled explains why the regions are not told a home for a shard.
func whyUnsettled(t *term, s *shard) member.Wait {
	w := member.Wait{What: protocol.WaitHome, Since: s.since}
	onHost := func(why string) []member.Blocker { return member.Blockers([]member.ID{s.host}, why) }
	switch {
	case s.phase == unallocated && !t.regions.isRecovered && s.epoch.IsZero():
		return whyRecovering(t)
	case s.phase == unallocated:
		return whyUntaken(t, s)
	case !t.members.lives(s.host):
		w.Since, w.Until = t.members.removed.Since(s.host), t.members.removed.Until(s.host)
		w.Why = "its host was removed; waiting for the downing margin before starting it elsewhere"
		w.On = onHost("may still run it")
	case s.phase == mustMove:
		return whyUntaken(t, s)
	case s.phase == starting && !t.replication.hasRecorded(s):
		w.Why = "its allocation has not been replicated to a majority of the members"
	case s.phase == starting:
		w.Why = "the node that was chosen for it has not confirmed that it hosts it"
		w.On = onHost("has not confirmed")
	case s.handoff.Stage() == handoff.Announcing:
		w.What, w.Until = protocol.WaitHandOver, s.handoff.Deadline()
		w.Why = "all nodes must acknowledge that they have stopped sending to it"
		w.On = member.Blockers(s.handoff.Unacknowledged(), "has not acknowledged")
	default:
		w.What, w.Until = protocol.WaitHandOver, s.handoff.Deadline()
		w.Why = "its host stops its entities"
		w.On = onHost("has not confirmed that they stopped")
		w.Act = "wait for the handoff timeout; then inspect the entities named in the host's log, or stop that process"
	}
	return w
}

// whyRecovering names the nodes that keep the recovery from ending.
func whyRecovering(t *term) member.Wait {
	w := member.Wait{
		What: protocol.WaitHome, Since: t.beganAt,
		Why: "a new coordinator allocates shards only after every host has reported its own",
	}
	for _, id := range member.SelectIDs(t.members.view.Members, t.regions.isUnreported) {
		why := "has not answered"
		if !t.members.view.Reachable(id) {
			why = "cannot be reached, and has to come back or be removed"
		}
		w.On = append(w.On, member.Blocker{Node: id, Why: why})
	}
	for _, d := range t.members.removed.Gone() {
		if t.regions.isUnreported(d.Member) {
			w.On = append(w.On, member.Blocker{Node: d.ID, Why: "was removed and may not know it yet"})
			w.Until = d.Until
		}
	}
	if len(w.On) == 0 {
		w.Why = "waiting for the downing margin of nodes removed before this coordinator started"
		w.Until = t.members.removed.BlindUntil()
	}
	return w
}

// whyUntaken explains for each member of this data center why it does not get a shard.
func whyUntaken(t *term, s *shard) member.Wait {
	w := member.Wait{What: protocol.WaitHome, Since: s.since, Why: "no node takes it"}
	for _, m := range t.members.view.Members {
		if m.DataCenter != t.members.view.DataCenter {
			continue
		}
		if why := t.regions.whyUnfit(m.ID); why != "" {
			w.On = append(w.On, member.Blocker{Node: m.ID, Why: why})
		} else {
			w.Why = "the strategy " + t.set.Strategy.Name() + " has chosen no node yet"
		}
	}
	w.Act = "start a node, or fix the listed problems of the running ones"
	if t.set.Role != "" {
		w.Act = "start a node with the role " + strconv.Quote(t.set.Role) + ", or fix the listed problems of the running ones"
	}
	return w
}
