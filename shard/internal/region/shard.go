package region

import (
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A shard is the state machine of one shard in this region. Its methods are the steps that concern both
// its route and its hosting. They are in the order of a shard's life: a message needs a home, the shard
// starts, and it is handed off or cancelled.
type shard struct {
	name    string
	route   route
	hosting *hosting       // nil unless the shard is hosted here
	ended   protocol.Epoch // the latest epoch that has ended here, or was refused

	// storeHas is the highest epoch for which the store has refused a write of this node. It does not limit the routes:
	// the authority may not know it, and learns of it only when messages make the host write.
	storeHas protocol.Epoch
}

// hosts reports whether the shard is hosted here with this epoch.
func (s *shard) hosts(epoch protocol.Epoch) bool {
	return s.hosting != nil && s.hosting.tenure.Epoch == epoch
}

func (s *shard) needsTick() bool {
	return s.route.needsTick() || s.hosting != nil && s.hosting.needsTick()
}

// wanted takes the shell's report that messages are buffered. If a home has been learned since the shell
// sent that report, the route is repeated.
func (s *shard) wanted(now time.Time, n *node) {
	switch {
	case s.route.home.IsZero() && n.registration.isMismatched: // no authority will name a home
	case s.route.home.IsZero():
		s.route.resolve(now, n)
	case s.route.home == n.self && !s.hosting.isOpen():
		s.route.hold() // Open will deliver them
	default:
		s.route.flush(&n.out)
	}
}

// learnHome takes an entry of ShardHomes.
func (s *shard) learnHome(now time.Time, n *node, h protocol.Home) {
	runsHere := s.hosts(h.Epoch) && !s.hosting.isStopping()
	switch {
	case h.Epoch.Less(s.route.known): // it is outdated
	case h.Node == n.self && !runsHere:
		s.disclaim(n, h.Epoch)
	case h.Node != n.self && !n.members.lives(h.Node): // this node's view is behind, or the authority's is
		s.route.askLater(now.Add(n.set.tickInterval()))
	default:
		s.route.learn(now, h, n)
	}
}

// start takes an entry of HostShards. An earlier tenure must end first, and the authority repeats its
// command until then.
func (s *shard) start(now time.Time, n *node, a protocol.Assignment) {
	if s.hosting == nil {
		if !s.mayStart(n, a.Epoch) {
			s.refuse(n, a.Epoch)
			return
		}
		s.hosting = startHosting(now, a, n)
		s.route.connectHere(a.Tenure, n)
		n.hosted++
	}
	if s.hosts(a.Epoch) {
		n.sendToAuthority(protocol.ShardsStarted{Shards: []protocol.Tenure{a.Tenure}})
	}
}

// highest returns the highest epoch that this region has heard of, from an authority or from the store.
func (s *shard) highest() protocol.Epoch { return protocol.Later(s.route.known, s.storeHas) }

func (s *shard) mayStart(n *node, epoch protocol.Epoch) bool {
	isLatest := s.ended.Less(epoch) && !epoch.Less(s.highest())
	return isLatest && !n.departure.refusesShards() && !n.isProxy() && n.set.Exists(s.name)
}

// refuse declines to host an epoch. It also gives the reason, if the authority can do something about it.
func (s *shard) refuse(n *node, epoch protocol.Epoch) {
	if n.departure.refusesShards() {
		n.sendToAuthority(protocol.GracefulShutdown{})
	}
	n.registration.demandTerm(termNeeded(epoch, s.highest()), &n.out)
	s.disclaim(n, epoch)
}

// termNeeded returns the lowest term that a coordinator needs before a region can accept its epochs
// for a shard, or zero if counting on from the offered epoch will do. known is the highest epoch of
// the shard that the region has heard of.
//
// A coordinator answers a refused epoch with the next one at once. If it cannot get above known in
// that way, it must be told, or the two would exchange offers and refusals without end.
func termNeeded(offered, known protocol.Epoch) uint64 {
	switch {
	case offered.Term < known.Term:
		return known.Term
	case offered.Less(known) && offered.N>>protocol.CountBits != known.N>>protocol.CountBits:
		return known.Term + 1 // two coordinators have had this term, and one had not got it from the store
	}
	return 0
}

// disclaim tells the authority that an epoch is not hosted here, and never will be.
func (s *shard) disclaim(n *node, epoch protocol.Epoch) {
	if s.hosts(epoch) {
		return // it is still stopping, and its end will be reported
	}
	s.ended = protocol.Later(s.ended, epoch)
	if n.set.InRing && s.hosting == nil && s.route.home.IsZero() {
		// In a ring, the next owner cannot know that this tenure never began, and waits for its backlog.
		s.route.oweMarker()
	}
	n.sendToAuthority(protocol.ShardsStopped{Shards: []protocol.Tenure{{Shard: s.name, Epoch: epoch}}})
}

// backlogDone takes the marker of the previous host.
func (s *shard) backlogDone(now time.Time, n *node, in BacklogDone) {
	if s.hosts(in.Epoch) && s.hosting.previousHost == in.From {
		s.hosting.open(&n.out)
		s.drainIfReady(now, n)
	}
}

// beginHandOff takes an entry of BeginHandOff, which is the first step of a handoff on every node.
//
// If this node still has a backlog for the host, the acknowledgement waits until that has been sent. The
// backlog would otherwise go to the next host, which does not wait for it, and arrive behind newer messages.
func (s *shard) beginHandOff(now time.Time, n *node, m protocol.Move) {
	if s.route.hasBacklog && m.Host != n.self {
		s.learnHome(now, n, protocol.Home{Tenure: m.Tenure, Node: m.Host})
		isDeferred := s.route.deferIfRouted(m)
		if isDeferred {
			return
		}
	}
	s.route.acknowledge(now, m, n)
}

// flushed takes the shell's report that nothing waits for the current home any more.
func (s *shard) flushed(now time.Time, n *node, epoch protocol.Epoch) {
	deferred := s.route.flushed(epoch)
	if deferred != nil {
		s.beginHandOff(now, n, *deferred)
	}
}

// handOff takes an entry of HandOff, which is the second step of a handoff, on the host. senders are
// the nodes that have sent a marker.
func (s *shard) handOff(now time.Time, n *node, a protocol.Attempt, senders []member.ID) {
	switch {
	case !s.hosts(a.Epoch):
		s.disclaim(n, a.Epoch)
	case s.hosting.stage == running:
		s.hosting.awaitMarkers(now, a.Next, senders, n)
		s.drainIfReady(now, n)
	}
}

// marked takes the marker of a sender.
func (s *shard) marked(now time.Time, n *node, in Marked) {
	if s.hosting != nil {
		s.hosting.mark(in.From, in.Epoch)
		s.drainIfReady(now, n)
	}
}

// drainIfReady stops the entities gracefully, once all messages that were sent to them have arrived.
func (s *shard) drainIfReady(now time.Time, n *node) {
	if s.hosting.isReadyToDrain() {
		s.stopRoutingHere(now, n)
		s.hosting.drain(now, n)
	}
}

// drainAlone stops the entities without a handoff, because this node is the last host and is leaving.
func (s *shard) drainAlone(now time.Time, n *node) {
	if s.hosting != nil && !s.hosting.isStopping() {
		s.hosting.stopWaiting(&n.out)
		s.drainIfReady(now, n)
	}
}

// stopRoutingHere makes this node's own messages wait for the shard's next home.
func (s *shard) stopRoutingHere(now time.Time, n *node) {
	if s.route.home == n.self {
		s.route.disconnect(now, n)
	}
}

// entitiesEnded is the last step of a handoff on the host. ShardsStopped is sent until the next home is
// known, to which the backlog then goes. A ring is told even if that home is known already, because it
// would otherwise keep a lock that a restored store has given back to it.
func (s *shard) entitiesEnded(now time.Time, n *node, epoch protocol.Epoch) {
	if !s.hosts(epoch) || !s.hosting.isStopping() {
		return
	}
	s.hosting, s.ended = nil, protocol.Later(s.ended, epoch)
	n.hosted--
	s.route.addBacklog(now, &n.out)
	if n.set.InRing && !s.route.home.IsZero() {
		s.disclaim(n, epoch)
	}
	s.route.confirmStop(now, s.ended, n)
}

// stop takes an entry of StopShards.
func (s *shard) stop(now time.Time, n *node, epoch protocol.Epoch) {
	switch {
	case !s.hosts(epoch):
		s.disclaim(n, epoch)
	case s.hosting.stage != cancelled:
		s.cancel(now, n)
	}
}

// fenced cancels a tenure whose writes the store refuses, whether or not the authority knows of the later
// owner. That owner's term can be one that no running node has heard of, as after a restart of the whole
// cluster. No lower term can then own the shard, so the coordinator must take a higher one.
func (s *shard) fenced(now time.Time, n *node, in Fenced) {
	if !s.hosts(in.Epoch) || s.hosting.stage == cancelled {
		return
	}
	s.storeHas = protocol.Later(s.storeHas, in.Highest)
	n.out.emit(ShardFenced(in))
	s.cancel(now, n)
	n.registration.demandTerm(in.Highest.Term, &n.out)
}

func (s *shard) cancel(now time.Time, n *node) {
	s.stopRoutingHere(now, n)
	s.hosting.cancel(now, &n.out)
}

// misrouted takes a message that another node has sent for an epoch that is not hosted here.
func (s *shard) misrouted(now time.Time, n *node, in StaleRoute) {
	isNotified := s.route.notifyStale(now, in.From, in.Epoch, n)
	// An authority announces a home only after its host has confirmed it. So if this epoch is not
	// hosted here by now, it has ended, and the authority does not know that.
	isUnreported := !in.Epoch.Less(s.route.known) && s.ended.Less(in.Epoch)
	if isNotified && isUnreported && n.registration.isRegistered() {
		s.disclaim(n, in.Epoch)
	}
}

// beginTerm drops what the previous authority has left unfinished. The new one repeats a handoff if it
// still wants it.
func (s *shard) beginTerm(isProxy bool) {
	s.route.beginTerm(isProxy)
	if s.hosting != nil {
		s.hosting.abandonHandoff()
	}
}

// forgetGone drops a route to a node that was downed or removed, and stops waiting for crashed ones.
func (s *shard) forgetGone(now time.Time, n *node, crashed []member.ID) {
	if s.route.home != n.self && !n.members.lives(s.route.home) {
		s.route.disconnect(now, n)
	}
	if s.hosting != nil {
		s.hosting.forgetCrashed(crashed, &n.out)
		s.drainIfReady(now, n)
	}
}

// shortenBacklogWait limits the wait for a previous host that has exited and may have sent no backlog.
// That is so if it had another declaration, or if it found no successor because this node had not joined.
func (s *shard) shortenBacklogWait(now time.Time, n *node) {
	if s.hosting == nil || n.members.lives(s.hosting.previousHost) {
		return
	}
	if n.registration.wasMismatched || n.members.isPredecessor(s.hosting.previousHost) {
		s.hosting.shortenBacklogWait(now.Add(n.set.Retry))
	}
}

// repeatQuestions sends the messages to the authority that are due.
func (s *shard) repeatQuestions(now time.Time, n *node) {
	s.route.askForHome(now, n)
	s.route.confirmStop(now, s.ended, n)
}

// tick repeats the shard's messages, and ends the waits whose time is over.
func (s *shard) tick(now time.Time, n *node) {
	s.repeatQuestions(now, n)
	if s.hosting != nil {
		s.hosting.expire(now, &n.out)
		s.drainIfReady(now, n)
	}
}

// A shardSet has the shards that this region has heard of. The invariant is that each shard which needs
// a tick is on the work list, so that the timers need not visit the others.
type shardSet struct {
	byName map[string]*shard
	sorted []*shard // by name, so that no output depends on map order
	active protocol.Worklist[*shard]
}

// find returns a shard that the caller only reads, or nil.
func (ss *shardSet) find(name string) *shard { return ss.byName[name] }

// get returns a shard that the caller may change. It adds the shard if necessary, and puts it on the work list.
func (ss *shardSet) get(name string) *shard {
	s := ss.byName[name]
	if s == nil {
		s = &shard{name: name, route: route{shard: name}}
		ss.byName[name] = s
		at, _ := slices.BinarySearchFunc(ss.sorted, s, byName)
		ss.sorted = slices.Insert(ss.sorted, at, s)
	}
	ss.active.Add(s)
	return s
}

// waiting returns the shards that need a tick, in order. It is valid until the next call.
func (ss *shardSet) waiting() []*shard { return ss.active.Sorted((*shard).needsTick, byName) }

func (ss *shardSet) needsTick() bool { return ss.active.Any((*shard).needsTick) }

// holdsMessages reports whether messages or a backlog of any shard wait on this node.
func (ss *shardSet) holdsMessages() bool {
	return slices.ContainsFunc(ss.active.Listed(), func(s *shard) bool { return s.route.holdsMessages() })
}

func byName(a, b *shard) int { return strings.Compare(a.name, b.name) }
