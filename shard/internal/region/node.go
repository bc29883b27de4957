package region

import (
	"slices"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A node groups the parts that exist once, so that a shard's state machine can take them as one
// argument. A shard adds to the outbox and the counts, and can raise the registration's minimum term.
// It only reads the rest.
type node struct {
	self         member.ID
	set          Settings
	members      members
	registration registration
	departure    departure

	out    outbox
	homes  map[member.ID]int // how many shards are routed to each node
	hosted int               // how many shards are hosted here
}

// isProxy reports whether this node lacks the type's role, so that it only routes.
func (n *node) isProxy() bool {
	self, _ := n.members.view.SelfMember()
	return !self.HasRole(n.set.Role)
}

// sendToAuthority queues a message for the authority that this region obeys.
func (n *node) sendToAuthority(m protocol.RegionMessage) { n.out.send(n.registration.obeyed, m) }

// members is what this node knows of the cluster.
type members struct {
	view         *member.View // nil before the first
	predecessors []member.ID  // the members that were leaving when this node came Up
}

// see takes a new view, and returns the members that have crashed or were downed since the previous one.
// A member that has exited gracefully is not among them. It has sent all its messages, and they can
// arrive later than the news of its removal.
func (m *members) see(next *member.View) (crashed []member.ID) {
	before := m.view
	m.view = next
	if !hasBeenUp(before) {
		m.predecessors = member.SelectIDs(next.Members, func(other member.Member) bool {
			return other.Status == member.Leaving || other.Status == member.Exiting
		})
	}
	if before == nil {
		return nil
	}
	return member.SelectIDs(before.Members, func(old member.Member) bool {
		current, isMember := next.Member(old.ID)
		end, _ := next.End(old.ID)
		return isMember && current.Status == member.Down || !isMember && end != member.Exited
	})
}

func hasBeenUp(v *member.View) bool {
	if v == nil {
		return false
	}
	self, isMember := v.SelfMember()
	return isMember && self.UpNumber != member.NeverUp
}

// lives reports whether a node is a member that has not been downed.
func (m *members) lives(id member.ID) bool { return member.Lives(m.view, id) }

func (m *members) isPredecessor(id member.ID) bool { return slices.Contains(m.predecessors, id) }

// An outbox collects the packets, actions and events of one step.
type outbox struct {
	packets protocol.Outbox
	actions []Action
	events  []Event
}

func (o *outbox) send(to member.ID, m protocol.Message) { o.packets.Add(to, m) }

func (o *outbox) do(a Action) { o.actions = append(o.actions, a) }

func (o *outbox) emit(e Event) { o.events = append(o.events, e) }

// take empties the outbox.
func (o *outbox) take() Output {
	out := Output{Send: o.packets.Take(), Do: o.actions, Events: o.events}
	o.actions, o.events = nil, nil
	return out
}
