package gossip

import "github.com/troupe-go/troupe/internal/basics/member"

// This file has a member's handling of the joins and the gossip that it receives.

// receiveInitJoin answers a node that looks for the cluster.
func (m *Machine) receiveInitJoin(from member.ID, msg InitJoin) {
	if msg.Former == m.state.ID && m.perspective().onlyJoiners() { // It accepts no offer of a joiner.
		m.startOver("another joiner has given up the cluster, of which no member is Up")
		m.out.send(from, InitJoinNack{Cluster: m.cfg.Cluster})
		return
	}
	answer, mismatch := answerInitJoin(m.cfg, m.summary(), from, msg)
	if mismatch != "" {
		m.out.note(JoinerRefused{from, mismatch})
	} else if m.declines(from) {
		return
	}
	if ack, isOffer := answer.(InitJoinAck); isOffer && msg.Former == m.state.ID {
		ack.Established = m.standing.established
		answer = ack
	}
	m.out.send(from, answer)
}

// declines reports whether this member must not let a node replace its predecessor, and tells the node so.
func (m *Machine) declines(node member.ID) bool {
	reason, isLast := m.standing.checkReplacement(m.perspective(), node)
	switch {
	case reason == "":
		return false
	case isLast:
		m.startOver("the only member that could vouch for it has restarted")
		m.out.send(node, InitJoinNack{Cluster: m.cfg.Cluster})
	default:
		m.out.send(node, InitJoinNack{Cluster: m.cfg.Cluster, Declined: reason})
	}
	return true
}

// admit adds a joiner to the cluster and welcomes it, unless it must be refused.
func (m *Machine) admit(join Join) {
	if refused := checkAdmission(m.summary(), join); refused != nil {
		m.out.reject(join.Node, refused)
		if refused.reason == WasRemoved { // It would ask forever unless it sees its tombstone.
			m.gossip.sendState(m.state, join.Node)
		}
		return
	}
	if err := checkReleases(m.cfg, m.state, join.Node, join.Release); err != nil {
		m.out.send(join.Node, refusal(m.cfg, m.state, err))
		m.out.note(JoinerRefused{join.Node, err.Error()})
		return
	}
	if m.declines(join.Node) || m.standing.mayMissFirstMember(m.perspective(), join) {
		m.out.ignore(Undecided)
		return
	}
	next, outdated := withJoiner(m.now, m.state, join, &m.departures)
	if outdated != nil {
		m.out.reject(join.Node, outdated)
		return
	}
	isNew := next != m.state
	m.change(next)
	m.gossip.sendWelcome(m.state, join.Node, m.margins.ages(m.now, m.state))
	if isNew {
		m.gossip.announceJoin(m.perspective(), join.Node)
	}
}

// receiveOffer handles an offer to join, which matters to a member only if it is from another cluster.
func (m *Machine) receiveOffer(from member.ID, msg InitJoinAck) {
	if msg.ID == m.state.ID {
		m.out.ignore(Late)
		return
	}
	m.reportOtherCluster(from, msg.ID, msg.CameUp)
	if msg.ID == 0 {
		return
	}
	if stop := superseded(m.state, from, msg); stop != nil {
		m.out.stop(stop)
	} else if msg.Invitation { // Both clusters should report that there are two.
		m.out.send(from, offer(m.cfg, m.state, nil))
	}
}

// reportOtherCluster reports a node of another cluster with the same name. If it was admitted here
// too, it is downed once it has been Up there. Until then it may start over and come here, so the
// message may be outdated. A joiner does not wait for that, and starts over itself.
func (m *Machine) reportOtherCluster(from member.ID, cluster member.ClusterID, cameUp bool) {
	m.out.otherCluster(from, cluster)
	switch p := m.perspective(); {
	case cluster == 0, !isPeer(p, from):
	case cameUp:
		m.change(markTerminated(p, from))
		m.down(from)
	case p.onlyJoiners():
		m.startOver("another joiner has gone to another cluster")
	}
}

func (m *Machine) receiveStatus(from member.ID, msg GossipStatus) {
	switch {
	case msg.ID != m.state.ID:
		m.reportOtherCluster(from, msg.ID, msg.CameUp)
	case !acceptsGossip(m.perspective(), from):
		m.gossip.refuse(m.perspective(), from)
	default:
		m.standing.recognizedBy(m.state, from)
		m.gossip.answerStatus(m.state, from, msg)
	}
}

func (m *Machine) receiveState(from member.ID, packed Packed) {
	remote, err := packed.unpack()
	switch {
	case err != nil:
		m.out.reject(from, rejectf(Malformed, "gossip: %v", err))
	case remote.ID != m.state.ID:
		m.reportOtherCluster(from, remote.ID, remote.cameUp(from))
		m.gossip.sendStatus(m.state, from)
	case !remote.Has(m.cfg.Self):
		m.out.ignore(WithoutSelf)
		m.omittedBy(from, remote)
	case !acceptsGossip(m.perspective(), from) && !isNewcomer(m.perspective(), remote, from):
		m.gossip.refuse(m.perspective(), from)
	default:
		m.standing.recognizedBy(m.state, from)
		m.merge(from, remote.sharing(m.state))
	}
}

// omittedBy handles a state of this cluster that lacks this node.
func (m *Machine) omittedBy(from member.ID, remote *State) {
	switch {
	case !m.state.Has(from):
	case remote.tombstoned(m.cfg.Self):
		m.out.stop(removedBy(m.cfg, from))
	case m.standing.omittedBy(m.now):
		m.startOver("the member that admitted it is gone, and the others do not know it")
	case m.perspective().foreign(from) && m.state.cameUp(m.cfg.Self): // See isNewcomer.
		m.gossip.sendState(m.state, from)
	}
}

// merge combines a member's state with the own one, and answers if that member lacks anything.
func (m *Machine) merge(from member.ID, remote *State) {
	next, senderIsBehind := chooseVersion(m.now, m.perspective(), remote)
	if stop := excludesSelf(m.cfg, next); stop != nil {
		m.out.stop(stop)
		return
	}
	newlySeen := !remote.SeenBy(m.cfg.Self) && !m.exit.handingOff(m.state)
	m.state = m.exit.markSeen(next)
	if senderIsBehind || newlySeen {
		m.gossip.sendState(m.state, from)
	}
}
