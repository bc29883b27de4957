package gossip

import (
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// initJoin answers a joiner's question: is this a member, and would the two
// agree on the configuration?
func (m *Machine) initJoin(from member.ID, msg InitJoin) {
	switch {
	case m.wrongCluster(from, msg.Cluster):
	case len(msg.Settings) > maxSettings:
		m.ignore(from, Malformed, "%d settings to check", len(msg.Settings))
	case !m.admits(from):
		if m.phase == asking {
			m.hear(from.Address, msg.Choice)
		}
		m.send(from, InitJoinNack{m.cfg.Cluster, m.choice()})
	default:
		m.send(from, m.checked(from, msg.Settings))
	}
}

// takesIn tells whether this node is a member that stays.
func (m *Machine) takesIn() bool { return m.phase == joined && !going(m.self().Status) }

// admits reports whether this node may add a joiner. While all members are leaving, only the leader does. It
// could otherwise exit without having heard of the joiner, which would then take the exit for a failure.
func (m *Machine) admits(joiner member.ID) bool {
	if !m.takesIn() {
		return false
	}
	stays := func(other member.Member) bool { return settled(other.Status) && other.Status != member.Leaving }
	allLeave := m.self().Status == member.Leaving && !slices.ContainsFunc(m.state.Members, stays)
	return !allLeave || m.summary().leader == m.cfg.Self || m.state.Has(joiner)
}

// checked compares a joiner's settings with the own ones and gives it the own
// ones of the same names, so that both can say what differs.
func (m *Machine) checked(from member.ID, theirs []Setting) InitJoinAck {
	ack := m.ack(common(m.cfg.Agree, theirs))
	if len(theirs) == 0 {
		return ack
	}
	ack.Check = Compatible
	if text := differences(m.cfg.Agree, theirs); text != "" {
		ack.Check = Incompatible
		m.notes = append(m.notes, JoinerRefused{from, text})
	}
	return ack
}

// ack tells of the cluster that this node is a member of.
func (m *Machine) ack(settings []Setting) InitJoinAck {
	return InitJoinAck{Cluster: m.cfg.Cluster, ID: m.state.ID, Stage: m.state.stage(), Settings: settings, Closing: m.ShuttingDown(), Release: m.cfg.Release}
}

// letIn adds a joiner to the cluster.
//
// An earlier incarnation on the same address is dead, for the new one holds its
// port. It is removed in the same version: to wait for agreement would lock the
// node out as long as anybody else is unreachable. The tombstone makes the
// removal stick in states that did not know of it. A later incarnation shows
// that it is the join that is late: it was overtaken by the restart of its
// sender.
func (m *Machine) letIn(from member.ID, msg Join) {
	switch err := m.checkJoin(from, msg); {
	case m.wrongCluster(from, msg.Cluster):
		return
	case err != nil:
		m.ignore(from, Malformed, "join: %v", err)
		return
	case m.phase != joined:
		m.ignore(from, NotMember, "join")
		return
	case !m.admits(from), m.ShuttingDown():
		m.ignore(from, Departing, "join")
		return
	case msg.ID != 0 && msg.ID != m.state.ID:
		m.ignore(from, OtherID, "join of cluster %v", msg.ID)
		return
	case m.state.tombstoned(from):
		m.sendState(from) // it was removed before it was welcome, and asks for ever
		m.ignore(from, WasRemoved, "join")
		return
	}
	if err := m.checkReleases(m.state, from, msg.Release); err != nil {
		m.refuseJoin(from, err)
		return
	}
	next := m.state
	switch there, ok := m.state.at(from.Address); {
	case there.ID == from: // it has missed the welcome
	case there.Replaces(from) && there.Status != member.Down:
		m.ignore(from, Outdated, "join of %v: a member that was started later, %v, is at its address; if not, "+
			"the clock there was set back, and the node gets in once that member is down", from, there.ID)
		return
	default:
		if m.confirmed.has(there.ID) { // it left, and restarted before the leader removed it
			next = next.remove(there.ID, m.now.UnixMilli(), member.Exited)
		} else if ok {
			next = next.Remove(there.ID, m.now.UnixMilli())
		}
		next = next.Update(newMember(msg))
		m.change(next)
	}
	m.send(from, Welcome{Cluster: m.cfg.Cluster, To: from, Gossip: m.pack()})
}

// checkJoin tells whether a join could come from a correct node.
func (m *Machine) checkJoin(from member.ID, msg Join) error {
	if msg.Node != from {
		return fmt.Errorf("%v asks for %v", from, msg.Node)
	}
	if from.Address == m.cfg.Self.Address {
		return fmt.Errorf("%v claims the address of this node: give each its own", from)
	}
	if err := CheckSizes(msg.Roles, msg.DataCenter, msg.AppVersion); err != nil {
		return err
	}
	if len(msg.Release) > maxText {
		return fmt.Errorf("a release of %d bytes is longer than %d", len(msg.Release), maxText)
	}
	if msg.DataCenter == "" || slices.Contains(msg.Roles, "") {
		return fmt.Errorf("the data center %q or a role of %q has no name", msg.DataCenter, msg.Roles)
	}
	return checkNode(from)
}

// CheckSizes tells whether what a member says of itself fits into gossip.
func CheckSizes(roles []string, dataCenter, version string) error {
	if len(roles) > maxRoles {
		return fmt.Errorf("%d roles are more than %d", len(roles), maxRoles)
	}
	for _, text := range append([]string{dataCenter, version}, roles...) {
		if len(text) > maxText {
			return fmt.Errorf("a role, data center or version of %d bytes is longer than %d", len(text), maxText)
		}
	}
	return nil
}

// invite tells seeds that are not in this cluster that it exists. A seed that
// was restarted asks the other seeds only, and if none of them is a member it
// would found another cluster. The leader is enough to do that, and it goes on
// twice in a round of the seed's questions until the seed is in.
func (m *Machine) invite() {
	if m.summary().leader != m.cfg.Self || !m.takesIn() {
		return
	}
	for _, a := range m.otherSeeds() {
		if !m.state.occupied(a) {
			invitation := m.ack(m.cfg.Agree)
			invitation.Invitation = true
			m.send(member.ID{Address: a}, invitation)
			m.timers.set(inviteTimer, m.now.Add(m.cfg.Times.JoinRetry/2))
		}
	}
}
