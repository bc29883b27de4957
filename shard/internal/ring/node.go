package ring

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A node groups the parts that exist once, so that a shard's state machine can take them as one
// argument. A shard only reads them, except that it adds to the two queues and counts its handoff.
type node struct {
	self       member.ID
	set        Settings
	members    members
	lease      lease
	table      table
	assignment assignment
	agreement  agreement

	store    requests
	out      outbox
	handoffs int // the number of shards that this node is handing off
}

// mayAcquire reports whether this node may acquire more locks.
func (n *node) mayAcquire() bool {
	return n.lease.isHeld() && !n.lease.isLeaving() && !n.members.isShuttingDown && n.agreement.holds()
}

// canTake reports whether a node can be given a shard now.
func (n *node) canTake(id member.ID) bool { return n.members.isAvailable(id) && n.table.isServing(id) }

// awaitsAnnouncement reports whether this node is drained, and must not hand off its shards yet.
//
// The others learn of a drain only from this node's lease. Until then, they would see that it lacks
// shards, and hand off their own to it. A leave is announced by the membership instead.
//
// The wait also ends when only a third of the lease remains, which means that renewals are slow or
// failing. The entities can then still stop gracefully, whereas the end of the lease would cancel them.
func (n *node) awaitsAnnouncement(now time.Time) bool {
	isUnannounced := n.lease.isLeaving() && n.canTake(n.self)
	return isUnannounced && n.lease.validUntil.Sub(now) > n.set.Lease/3
}

// members is what this node knows of the cluster. It decides to which nodes messages go, whereas the
// table decides which nodes may own a shard.
type members struct {
	view           *member.View // nil before the first
	retired        member.Set   // the leaving members that have ended their part in the type
	isShuttingDown bool         // the whole cluster is stopping, so no shard is acquired any more
}

// see takes a new view, and returns the members of the previous one that are now downed or removed.
func (m *members) see(v *member.View) (gone []member.ID) {
	before := m.view
	m.view, m.isShuttingDown = v, member.ShuttingDown(v.Members)
	if before == nil {
		return nil
	}
	gone = member.SelectIDs(before.Members, func(old member.Member) bool { return !m.lives(old.ID) })
	for _, id := range gone {
		m.retired.Remove(id)
	}
	return gone
}

// noteAbsent records that a node takes no part in the type. A leaving one will never do so again.
func (m *members) noteAbsent(id member.ID) {
	if member.Leaves(m.view, id) {
		m.retired.Add(id)
	}
}

// lives reports whether a node is a member that has not been downed.
func (m *members) lives(id member.ID) bool { return member.Lives(m.view, id) }

// isAvailable reports whether a node is Up and reachable.
func (m *members) isAvailable(id member.ID) bool {
	return member.StatusIn(m.view, id) == member.Up && m.view.Reachable(id)
}

// senders returns all nodes that may send messages to a shard, including this one.
func (m *members) senders() member.Set {
	return member.SelectIDs(m.view.Members, func(other member.Member) bool {
		return other.DataCenter == m.view.DataCenter && m.lives(other.ID) && !slices.Contains(m.retired, other.ID)
	})
}

// An outbox collects the packets and events of one step, and numbers the commands to this node's
// region. Those commands are never lost or overtaken.
type outbox struct {
	self    member.ID
	members *members

	term, seq uint64 // of the latest command
	packets   protocol.Outbox
	events    []Event
}

// send queues a message for another node, unless that has been downed or removed.
func (o *outbox) send(to member.ID, m protocol.Message) {
	if o.members.lives(to) {
		o.packets.Add(to, m)
	}
}

// header returns the header of the next command.
func (o *outbox) header() protocol.Header {
	o.seq++
	return protocol.Header{Term: o.term, Seq: o.seq}
}

// command queues a command for this node's region.
func (o *outbox) command(m protocol.Command) { o.packets.Add(o.self, m) }

// claim makes the region obey this core, in a term that is at least this high. The region drops
// what it had begun in an earlier term, and later ticks repeat those commands.
func (o *outbox) claim(term uint64) {
	o.term = max(o.term, term)
	o.command(protocol.Claim{Header: o.header()})
}

// route tells the region where a shard lives.
func (o *outbox) route(h protocol.Home) {
	o.command(protocol.ShardHomes{Header: o.header(), Homes: []protocol.Home{h}})
}

// beginHandOff tells the region to stop sending to a shard's host.
func (o *outbox) beginHandOff(m protocol.Move) {
	o.command(protocol.BeginHandOff{Header: o.header(), Moves: []protocol.Move{m}})
}

// stop tells the region to cancel a tenure at once.
func (o *outbox) stop(t protocol.Tenure) {
	o.command(protocol.StopShards{Header: o.header(), Shards: []protocol.Tenure{t}})
}

func (o *outbox) emit(e Event) { o.events = append(o.events, e) }

func (o *outbox) takeEvents() []Event {
	events := o.events
	o.events = nil
	return events
}
