package gossip

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
)

// A disseminator decides which nodes get the state, and when. It never changes the state.
//
// The periodic rounds alone spread every version to all members. The announce and spread methods
// only save time, so any of their packets may be lost.
type disseminator struct {
	cfg *Config
	out *outbox

	roundAt     time.Time
	extraRounds int // in the current gossip interval

	downNoticesAt time.Time
	downNotices   int // members that were downed at that instant

	// Caches, each with the state that it was computed from.
	packed   Packed
	packedOf *State
	digest   uint64
	digestOf *State
}

const (
	urgentRounds = 3 // rounds in a gossip interval while there is urgent news

	maxFanout   = 32 // members to which a node sends its own urgent change
	relayFanout = 2  // members to which each of those relays it in a larger cluster; more would be a flood
	finalFanout = 5  // members that get the last state of a node that stops

	preferUnseen     = 0.8 // probability of choosing among the members that lack the current version
	preferUnseenUpTo = 400 // members, above which it falls; see DifferentViewProbability

	crossCenterNodes  = 5   // the oldest members of each data center gossip with the other ones
	crossCenterChance = 0.2 // the least probability that one of them does so in a round
)

func (d *disseminator) start(at time.Time) { d.roundAt = at }

// tick runs a gossip round if one is due.
func (d *disseminator) tick(now time.Time, p Perspective) {
	if !timing.Due(d.roundAt, now) {
		return
	}
	d.gossipOnce(p)
	interval := d.cfg.Times.Gossip
	short := interval / urgentRounds
	if d.extraRounds < urgentRounds-1 && hasUrgentNews(p.State) {
		d.roundAt = now.Add(short)
		d.extraRounds++
		return
	}
	d.roundAt = now.Add(interval - short*time.Duration(d.extraRounds))
	d.extraRounds = 0
}

func hasUrgentNews(s *State) bool {
	isDown := func(m member.Member) bool { return m.Status == member.Down }
	return len(s.Seen) < len(s.Members)/2 || slices.ContainsFunc(s.Members, isDown)
}

// gossipOnce pushes the state to a random member. One that may have it already gets only the version.
func (d *disseminator) gossipOnce(p Perspective) {
	switch to, ok := pickTarget(d.cfg.Rand, p); {
	case !ok:
	case p.SeenBy(to) || p.foreign(to):
		d.sendStatus(p.State, to)
	default:
		d.sendState(p.State, to)
	}
}

func pickTarget(r *rand.Rand, p Perspective) (member.ID, bool) {
	if len(p.Members) < 2 {
		return member.ID{}, false
	}
	unseenFirst := r.Float64() < DifferentViewProbability(preferUnseen, preferUnseenUpTo, len(p.Members))
	centers := p.otherDataCenters()
	local, oldest := true, crossCenterNodes
	if len(centers) > 0 {
		// The members of a small data center make up for the missing ones. A single one always crosses.
		missing := crossCenterNodes - len(p.oldest(p.DataCenter, crossCenterNodes))
		local = r.Float64() >= max(float64(missing)/(crossCenterNodes-1), crossCenterChance)
		if r.Float64() < crossCenterChance { // The oldest ones may all have been replaced during a partition.
			oldest = len(p.Members)
		}
	}
	targets := p.Targets(local, unseenFirst, sample(r, centers, len(centers)), oldest)
	if len(targets) == 0 {
		return member.ID{}, false
	}
	return targets[r.IntN(len(targets))], true
}

// answerStatus sends the state to a member that lacks something, or pulls a newer one by sending the own version.
func (d *disseminator) answerStatus(s *State, from member.ID, msg GossipStatus) {
	if len(msg.Version) > maxNodes {
		d.out.reject(from, rejectf(Malformed, "gossip status with %d counts", len(msg.Version)))
		return
	}
	own := d.seenDigest(s)
	seenDiffers := own != msg.Seen && own != 0 && msg.Seen != 0
	switch order := Clock(msg.Version).Compare(s.Version); {
	case seenDiffers, order == Before, order == Concurrent:
		d.sendState(s, from)
	case order == After:
		d.sendStatus(s, from)
	}
}

// refuse counts gossip that is not accepted. A sender that is not a member gets the state, from which
// it learns that; see standing.omittedBy. It never answers such a state, so this cannot loop.
func (d *disseminator) refuse(p Perspective, from member.ID) {
	switch {
	case p.Has(from):
		d.out.ignore(SenderUnreachable)
	case p.tombstoned(from):
		d.out.ignore(WasRemoved)
		d.sendState(p.State, from)
	default:
		d.out.ignore(Stranger)
		if p.cameUp(p.Self) && !going(p.selfMember().Status) {
			d.sendState(p.State, from)
		}
	}
}

// announceDown informs downed members, reachable or not. It informs at most maxFanout at one instant,
// because each gets the whole state. The others decide for themselves, or learn it when they return.
func (d *disseminator) announceDown(now time.Time, p Perspective, downed []member.ID) {
	if !now.Equal(d.downNoticesAt) {
		d.downNoticesAt, d.downNotices = now, 0
	}
	for _, id := range downed {
		switch {
		case id == p.Self:
			d.sendFinalState(p)
		case d.downNotices < maxFanout:
			d.downNotices++
			d.sendState(p.State, id)
		}
	}
}

// announceJoin informs the members that can be a joiner's witnesses. If it crashed before they knew it, none
// could evict it. A large cluster leaves that to the rounds.
func (d *disseminator) announceJoin(p Perspective, joiner member.ID) {
	if len(p.Members) > maxFanout {
		return
	}
	for _, to := range p.Targets(true, true, nil, 0) {
		if to != joiner && p.cameUp(to) {
			d.sendState(p.State, to)
		}
	}
}

// announceExiting informs members that they are Exiting, and those that take over from them.
func (d *disseminator) announceExiting(p Perspective, exiting []member.ID) {
	successors := ids(p.ExitingTargets(exiting))
	for _, to := range successors.union(exiting[:min(len(exiting), maxFanout)]) {
		if p.validTarget(to) {
			d.sendState(p.State, to)
		}
	}
}

// announceOwnExit informs all members that this node may be removed. The next leaders need that, and
// so does any member that admits this node's successor: it would otherwise record this node as
// downed, which costs a downing margin.
func (d *disseminator) announceOwnExit(p Perspective) {
	d.sendFinalState(p)
	unreachable, _ := p.suspects()
	first := p.leader(unreachable, "", p.Self)
	second := p.leader(unreachable, "", p.Self, first)
	for _, m := range p.Members {
		if m.ID == first || m.ID == second || p.validTarget(m.ID) {
			d.out.send(m.ID, ExitingConfirmed{})
		}
	}
}

// spreadCrash sends a new version on at once, while a member that was evicted or has exited is being removed.
func (d *disseminator) spreadCrash(before *State, p Perspective) {
	switch {
	case changedBySelf(before, p):
		d.sendToUnseen(p, maxFanout)
	case len(p.Members) > maxFanout && p.Version.Compare(before.Version) != Same:
		d.sendToUnseen(p, relayFanout)
	}
}

// spreadOwnLeave drives convergence if this node is the first Leaving member: it sends each new
// version to all, and the converged one to the leader. A large cluster leaves that to the rounds.
func (d *disseminator) spreadOwnLeave(before *State, s Summary) {
	if len(s.Members) > maxFanout {
		return
	}
	first := slices.IndexFunc(s.Members, func(m member.Member) bool { return m.Status == member.Leaving })
	if first < 0 || s.Members[first].ID != s.Self {
		return
	}
	was, _ := before.Member(s.Self)
	sentByStartLeave := was.Status != member.Leaving && changedBySelf(before, s.Perspective)
	// A merge with an old state may keep the version, but still forgets who has seen it.
	isNew := s.Version.Compare(before.Version) != Same || len(s.Seen) < len(before.Seen)
	switch {
	case len(s.blocking) == 0 && s.validTarget(s.leader):
		d.sendState(s.State, s.leader)
	case isNew && !sentByStartLeave:
		d.sendToUnseen(s.Perspective, maxFanout)
	}
}

func changedBySelf(before *State, p Perspective) bool {
	return p.Version.count(p.Self) > before.Version.count(p.Self)
}

// sendToUnseen sends the state to random members that have not seen it.
func (d *disseminator) sendToUnseen(p Perspective, limit int) {
	for _, to := range sample(d.cfg.Rand, p.Targets(true, true, nil, 0), limit) {
		if !p.SeenBy(to) {
			d.sendState(p.State, to)
		}
	}
}

// sendFinalState sends the state to a few random members, because this node may run no more rounds.
// Other data centers get it too. They cannot remove the last member of this one unless they see it go.
func (d *disseminator) sendFinalState(p Perspective) {
	foreign := member.SelectIDs(p.Members, func(m member.Member) bool { return m.DataCenter != p.DataCenter && !going(m.Status) })
	for _, candidates := range [][]member.ID{p.Targets(true, false, nil, 0), foreign} {
		for _, to := range sample(d.cfg.Rand, candidates, finalFanout) {
			d.sendState(p.State, to)
		}
	}
}

func (d *disseminator) sendStatus(s *State, to member.ID) {
	d.out.send(to, GossipStatus{Version: s.Version, Seen: d.seenDigest(s), ID: s.ID, CameUp: s.cameUp(d.cfg.Self)})
}

func (d *disseminator) sendState(s *State, to member.ID) {
	d.out.send(to, GossipEnvelope{Cluster: d.cfg.Cluster, To: to, Gossip: d.pack(s)})
}

func (d *disseminator) sendWelcome(s *State, to member.ID, ages []uint32) {
	d.out.send(to, Welcome{Cluster: d.cfg.Cluster, To: to, Gossip: d.pack(s), Ages: ages})
}

func (d *disseminator) pack(s *State) Packed {
	if d.packedOf != s {
		d.packed, d.packedOf = packAfter(s, d.packedOf, d.packed), s
	}
	return d.packed
}

func (d *disseminator) seenDigest(s *State) uint64 {
	if d.digestOf != s {
		d.digest, d.digestOf = digest(s.Seen), s
	}
	return d.digest
}

// sample shuffles list in place, and returns at most n of its elements.
func sample[T any](r *rand.Rand, list []T, n int) []T {
	r.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list[:min(n, len(list))]
}

// digest returns the 64-bit FNV-1a hash of a set, or zero if it is empty. It is part of the wire format.
func digest(seen ids) uint64 {
	if len(seen) == 0 {
		return 0
	}
	const offset, prime = 14695981039346656037, 1099511628211
	h := uint64(offset)
	for _, id := range seen {
		for i := range len(id.Host) {
			h = (h ^ uint64(id.Host[i])) * prime
		}
		h = (h ^ uint64(id.Port)) * prime
		h = (h ^ uint64(id.UID)) * prime
	}
	return h
}
