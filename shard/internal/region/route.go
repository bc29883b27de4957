package region

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A route says where this node's messages for one shard go. It has these invariants:
//
//   - Only a shard without a home asks for one, and only a shard with a home is flushed.
//   - A route to this node implies a hosted shard that has not begun to drain.
//   - A handoff is acknowledged only after a marker has followed the last message to its host.
type route struct {
	shard string

	state    routeState
	home     member.ID      // zero unless it is flushing or open
	lastHome protocol.Home  // the latest home that it has had; a marker must follow what was sent there
	known    protocol.Epoch // the latest epoch that this node has heard of, on any node
	askAt    time.Time      // when GetShardHomes is repeated

	hasBacklog bool      // a tenure has ended here, and its backlog and marker have not gone to the next home
	confirmAt  time.Time // when ShardsStopped is repeated

	acked    ackedHandoff
	deferred *protocol.Move // a handoff that is acknowledged once the backlog has gone to its host
	opensBy  time.Time      // after a handoff, the new host stops waiting for the backlog by this time

	lastStale staleNotice
	since     time.Time // when the current wait began, for Why
}

type routeState uint8

const (
	unknown    routeState = iota // there is no home, and no message waits for one
	refreshing                   // the route has proved stale, so a home is asked for even without messages
	resolving                    // messages wait for a home
	flushing                     // the home is known, and the shell is still sending what had waited
	open                         // messages go straight to the home
)

// An ackedHandoff is the latest handoff that this region has acknowledged.
type ackedHandoff struct {
	attempt  protocol.Epoch
	from     protocol.Home // the tenure that it ends
	isMarked bool          // a marker went to that host
	beganAt  time.Time
}

// A staleNotice is the latest StaleRoute that this region has sent.
type staleNotice struct {
	to    member.ID
	epoch protocol.Epoch
	at    time.Time
}

// holdsMessages reports whether messages or a backlog wait on this node.
func (r *route) holdsMessages() bool {
	return r.hasBacklog || r.state == resolving || r.state == flushing
}

func (r *route) needsTick() bool { return r.holdsMessages() || r.state == refreshing }

// isHandedOff reports whether the shard has no home because its latest host is handing it off.
func (r *route) isHandedOff() bool {
	return r.home.IsZero() && r.acked.from.Epoch == r.known && !r.acked.from.Node.IsZero()
}

func (r *route) hear(e protocol.Epoch) { r.known = protocol.Later(r.known, e) }

// resolve records that messages wait for a home, and asks for one.
func (r *route) resolve(now time.Time, n *node) {
	if r.state != resolving {
		r.state, r.since = resolving, now
	}
	r.askAt = now
	r.askForHome(now, n)
}

// askForHome sends GetShardHomes, if that is due.
func (r *route) askForHome(now time.Time, n *node) {
	needsHome := r.state == resolving || r.state == refreshing
	if needsHome && n.registration.isRegistered() && !now.Before(r.askAt) {
		r.askAt = now.Add(n.set.Retry)
		n.sendToAuthority(protocol.GetShardHomes{Shards: []string{r.shard}})
	}
}

// askLater delays the next question.
func (r *route) askLater(at time.Time) { r.askAt = at }

// stopAsking ends the wait for a home, because a mismatched authority will name none.
func (r *route) stopAsking() {
	if r.home.IsZero() {
		r.state = unknown
	}
}

// learn takes a home that is not older than the known epoch, and routes the shard's messages there.
func (r *route) learn(now time.Time, h protocol.Home, n *node) {
	if r.isHandedOff() && r.known.Less(h.Epoch) {
		r.opensBy = now.Add(n.set.BacklogTimeout)
	}
	r.hear(h.Epoch)
	r.deferred = nil // that handoff is over, or abandoned
	if r.home != h.Node || r.lastHome.Epoch != h.Epoch {
		r.connect(h, n)
		r.sendRoute(&n.out)
	}
}

// connectHere routes the shard to this node, which starts to host it. The Host action delivers a
// backlog that is still here.
func (r *route) connectHere(t protocol.Tenure, n *node) {
	r.hear(t.Epoch)
	r.connect(protocol.Home{Tenure: t, Node: n.self}, n)
	r.hasBacklog = false
}

func (r *route) connect(h protocol.Home, n *node) {
	mustFlush := r.holdsMessages()
	r.setHome(h.Node, n)
	r.state, r.lastHome = open, h
	if mustFlush {
		r.state = flushing
	}
}

// hold records that the shell holds messages for the current home, and will report when they have gone.
func (r *route) hold() { r.state = flushing }

// flush makes the shell send what waits to the current home.
func (r *route) flush(out *outbox) {
	r.hold()
	r.sendRoute(out)
}

func (r *route) sendRoute(out *outbox) {
	out.do(Route{Shard: r.shard, Home: r.home, Epoch: r.lastHome.Epoch, Mark: r.hasBacklog})
}

// flushed takes the shell's Flushed, and returns a handoff that has waited for it, or nil. It ignores
// the answer for an earlier route.
func (r *route) flushed(epoch protocol.Epoch) (deferred *protocol.Move) {
	if r.home.IsZero() || r.lastHome.Epoch != epoch {
		return nil
	}
	deferred = r.deferred
	r.state, r.hasBacklog, r.deferred = open, false, nil
	return deferred
}

// disconnect makes the shell buffer the shard's messages, if it has a home.
func (r *route) disconnect(now time.Time, n *node) {
	if !r.home.IsZero() {
		r.clearHome(now, n)
		n.out.do(Buffer{Shard: r.shard})
	}
}

// clearHome removes the home. The messages that had not gone out yet wait for the next one.
func (r *route) clearHome(now time.Time, n *node) {
	r.setHome(member.ID{}, n)
	switch r.state {
	case flushing:
		r.state, r.askAt, r.since = resolving, now, now
	case open:
		r.state = unknown
	default:
	}
	if n.registration.isMismatched {
		r.stopAsking()
	}
}

// setHome also keeps the node's count of shards for each home.
func (r *route) setHome(home member.ID, n *node) {
	n.homes[r.home]--
	if n.homes[r.home] <= 0 {
		delete(n.homes, r.home)
	}
	r.home = home
	if !home.IsZero() {
		n.homes[home]++
	}
}

// acknowledge stops sending to the host of a handoff, and acknowledges it. If this node has had a route
// to that tenure, a marker follows its last message. A repeated BeginHandOff gets the same answer.
func (r *route) acknowledge(now time.Time, m protocol.Move, n *node) {
	if r.acked.attempt.Less(m.Next) {
		from := protocol.Home{Tenure: m.Tenure, Node: m.Host}
		r.acked = ackedHandoff{attempt: m.Next, from: from, isMarked: r.lastHome == from, beganAt: now}
		r.hear(m.Epoch)
		switch {
		case r.acked.isMarked:
			r.clearHome(now, n)
			n.out.do(Buffer{Shard: r.shard, MarkTo: m.Host, Epoch: m.Next})
		case r.lastHome.Epoch.Less(m.Epoch):
			r.disconnect(now, n)
		}
	}
	if r.acked.attempt == m.Next {
		n.sendToAuthority(protocol.BeginHandOffAck{Acks: []protocol.Ack{{Shard: r.shard, Next: m.Next, Marked: r.acked.isMarked}}})
	}
}

// deferIfRouted postpones a handoff until the route to its host has been flushed, and reports whether
// there is such a route.
func (r *route) deferIfRouted(m protocol.Move) (isDeferred bool) {
	if r.home.IsZero() || r.lastHome != (protocol.Home{Tenure: m.Tenure, Node: m.Host}) {
		return false
	}
	r.deferred = &m
	return true
}

// beginTerm forgets a handoff that the previous authority has left unfinished.
//
// A proxy also forgets its epochs. A coordinator does not wait for proxies, so if all hosts have ended
// together with their term, it can issue epochs below those that a proxy remembers.
func (r *route) beginTerm(isProxy bool) {
	r.deferred = nil
	if isProxy {
		r.known, r.acked.attempt = protocol.Epoch{}, protocol.Epoch{}
	}
}

// markStale takes another region's StaleRoute. If that concerns the current route, a new one is needed.
func (r *route) markStale(now time.Time, from member.ID, epoch protocol.Epoch, n *node) {
	if r.home != from || epoch.Less(r.lastHome.Epoch) {
		return
	}
	r.disconnect(now, n)
	if r.state == unknown && !n.registration.isMismatched {
		r.state = refreshing
	}
}

// notifyStale tells a sender that its route is stale, and reports whether it has done so. Each of that
// sender's messages leads here, so one notice is repeated at most once in a tick interval.
func (r *route) notifyStale(now time.Time, sender member.ID, epoch protocol.Epoch, n *node) (isSent bool) {
	last := r.lastStale
	isRepetition := last.to == sender && last.epoch == epoch && now.Before(last.at.Add(n.set.tickInterval()))
	if sender == n.self || isRepetition {
		return false
	}
	r.lastStale = staleNotice{to: sender, epoch: epoch, at: now}
	n.out.send(sender, protocol.StaleRoute{Shard: r.shard, Epoch: epoch})
	return true
}

// oweMarker records that the next host waits for a marker from this node, although there is no backlog.
func (r *route) oweMarker() { r.hasBacklog = true }

// addBacklog records that a tenure has ended here. If another owner is already known, its home gets
// the backlog at once.
func (r *route) addBacklog(now time.Time, out *outbox) {
	r.hasBacklog, r.confirmAt, r.since = true, now, now
	if !r.home.IsZero() {
		r.flush(out)
	}
}

// confirmStop sends ShardsStopped for a backlog without a home, if that is due.
func (r *route) confirmStop(now time.Time, ended protocol.Epoch, n *node) {
	if r.hasBacklog && r.home.IsZero() && n.registration.isRegistered() && !now.Before(r.confirmAt) {
		r.confirmAt = now.Add(n.set.Retry)
		n.sendToAuthority(protocol.ShardsStopped{Shards: []protocol.Tenure{{Shard: r.shard, Epoch: ended}}})
	}
}

// repeatNow makes the route's questions due, for an authority that has just confirmed this region.
func (r *route) repeatNow(now time.Time) { r.askAt, r.confirmAt = now, now }
