package gossip

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
)

// A joiner runs the join handshake. It exists only until the node is a member.
//
//	phase    sends                   and waits for
//	asking   InitJoin to all seeds   an offer, which is the InitJoinAck of a member
//	waiting  Join to that member     its Welcome
//
// A request is repeated every Times.JoinRetry. If a phase times out, the joiner starts over, or
// bootstraps a cluster if it is the first seed.
//
// Invariant: it accepts a Welcome only from its current target, and only for this incarnation.
type joiner struct {
	cfg      *Config
	out      *outbox
	contacts *contacts

	phase  joinPhase
	target joinTarget // valid while waiting

	wanted       member.ClusterID // the cluster that the store lists; zero for any
	firstOtherAt time.Time        // when a cluster other than that first made an offer

	former formerCluster // zero unless this node starts over

	// isContested says that the earlier process at this address may have outlived the other members.
	isContested bool

	retryAt    time.Time
	phaseEndAt time.Time
	giveUpAt   time.Time
}

// A formerCluster is what a node that starts over remembers.
type formerCluster struct {
	id    member.ClusterID
	wasUp bool        // this node was Up in it, but not established
	up    []member.ID // members that may be Up, and whose addresses have not answered otherwise
}

// isJustAsStranded reports whether an offer comes from a member of that cluster that has come no further
// than this node. The two would admit each other for ever.
func (f formerCluster) isJustAsStranded(offer InitJoinAck) bool {
	return offer.ID == f.id && (!offer.CameUp || f.wasUp && !offer.Established)
}

type joinPhase uint8

const (
	idle joinPhase = iota // the node has not been told to join
	asking
	waiting
)

// A joinTarget is the member that is asked to admit this node.
type joinTarget struct {
	address member.Address
	cluster member.ClusterID // zero for any
	closing bool             // it has said that its cluster is shutting down
}

// A joinResult ends the handshake: it is a bootstrap, a welcomed or a *Stop. With nil, it continues.
//
//sumtype:decl
type joinResult interface{ endsJoin() }

type (
	// bootstrap makes this node the first member of a new cluster.
	bootstrap struct {
		cluster member.ClusterID
		quorum  int // see State.Quorum
	}
	// welcomed makes it a member of an existing one.
	welcomed struct {
		by    member.ID
		state *State
		ages  []uint32 // see Welcome
	}
)

func (bootstrap) endsJoin() {}
func (welcomed) endsJoin()  {}
func (*Stop) endsJoin()     {}

func (j *joiner) handle(now time.Time, in Input) joinResult {
	switch in := in.(type) {
	case Received:
		return j.receive(now, in)
	case JoinSeeds:
		return j.joinSeeds(now, in.Seeds)
	case JoinAddress:
		return j.joinAddress(now, in.Address)
	case JoinContacts:
		return j.joinContacts(now, in)
	case Found: // Any member whose Welcome is still awaited has gone, or the store would list it.
		if j.phase != idle && in.ID != 0 && in.ID != j.former.id {
			return j.unlessContested(bootstrap{cluster: in.ID})
		}
	case SeedRefused:
		if j.phase == asking {
			j.contacts.recordRefusal(in.Address, in.Text)
		}
	case SeedIdentified:
		return j.seedIdentified(now, in)
	case SeedLocked:
		j.contacts.recordLocked(now, in.Address)
	case Leave:
		if in.Address == j.cfg.Self.Address {
			return stopf(Left, "left before it had joined")
		}
	case Expelled:
		return stopf(Removed, "%v has seen this node removed from cluster %q before it was welcome: restart it to join again", in.By, j.cfg.Cluster)
	default: // The other inputs only let time pass.
	}
	return nil
}

// receive handles a valid message. If a Welcome was lost, members already treat this node as one of
// them, so it must answer their heartbeats and obey its tombstone.
func (j *joiner) receive(now time.Time, in Received) joinResult {
	switch msg := in.Msg.(type) {
	case InitJoin:
		j.answerInitJoin(now, in.From, msg)
	case InitJoinNack:
		j.receiveNack(now, in.From, msg)
	case InitJoinAck:
		if msg.Refusal != "" {
			return j.receiveRefusal(in.From, msg.Refusal)
		}
		return j.receiveOffer(now, in.From, msg, in.OtherStore)
	case Welcome:
		return j.receiveWelcome(in.From, msg)
	case GossipEnvelope:
		j.askIfFormer(now, in.From, msg.Gossip.ID)
		return j.receiveState(in.From, msg.Gossip)
	case Heartbeat:
		if j.former.id == 0 || j.phase == waiting { // A cluster that it has given up must not wait for it.
			j.out.send(in.From, HeartbeatRsp{msg.Seq})
		}
	case HeartbeatRsp, LastAnswer:
		j.out.ignore(Late)
	case GossipStatus:
		j.askIfFormer(now, in.From, msg.ID)
		j.out.ignore(NotMember)
	case Join:
		j.out.ignore(NotMember)
	case ExitingConfirmed:
		j.out.ignore(Stranger)
	}
	return nil
}

// askIfFormer asks a node that gossips for the cluster which this node has given up. That cluster may
// have promoted this node meanwhile, and then waits for it.
func (j *joiner) askIfFormer(now time.Time, from member.ID, cluster member.ClusterID) {
	if cluster != 0 && cluster == j.former.id && j.phase == asking {
		j.out.send(from, j.question(now))
	}
}

func (j *joiner) question(now time.Time) InitJoin {
	return InitJoin{
		Cluster: j.cfg.Cluster, Settings: j.cfg.Agree, Former: j.former.id,
		Choice: j.contacts.choice(now), FirstByAlias: j.contacts.isFirstByAlias(),
	}
}

// tick runs the timers that are due, until one ends the handshake.
func (j *joiner) tick(now time.Time) (result joinResult) {
	if timing.Due(j.retryAt, now) {
		result = j.sendRequest(now)
	}
	if result == nil && timing.Due(j.phaseEndAt, now) {
		result = j.phaseTimedOut(now)
	}
	if result == nil && timing.Due(j.giveUpAt, now) {
		result = stopf(JoinTimedOut, "no seed of %v let this node into cluster %q within %v: see whether they run, or allow more time",
			j.contacts.addresses(), j.cfg.Cluster, j.cfg.Times.GiveUp)
	}
	return result
}

func (j *joiner) nextTimer() time.Time { return timing.Earliest(j.retryAt, j.phaseEndAt, j.giveUpAt) }

func (j *joiner) joinSeeds(now time.Time, seeds []member.Address) joinResult {
	if len(seeds) == 0 {
		return nil
	}
	j.begin(now)
	j.contacts.useSeeds(seeds)
	if len(j.contacts.seeds) == 0 { // This node is the only seed.
		return j.newCluster(0)
	}
	return j.startAsking(now)
}

// seedIdentified starts a new round, so that no node bootstraps before it has asked the new addresses.
func (j *joiner) seedIdentified(now time.Time, in SeedIdentified) joinResult {
	if !j.contacts.identified(in) {
		return nil
	}
	if len(j.contacts.configured[0].nodes) > 1 {
		j.contacts.startVote()
	}
	if j.phase != asking {
		return nil
	}
	return j.startAsking(now)
}

func (j *joiner) joinAddress(now time.Time, a member.Address) joinResult {
	j.begin(now)
	j.contacts.reset(byAddress)
	if a == j.cfg.Self.Address {
		j.contacts.firstSeed = true
		return j.newCluster(0)
	}
	return j.startWaiting(now, joinTarget{address: a})
}

// joinContacts handles each result of discovery. It asks at once if the store lists a new cluster.
func (j *joiner) joinContacts(now time.Time, in JoinContacts) joinResult {
	if j.phase == idle {
		j.begin(now)
		j.contacts.reset(byDiscovery)
	}
	if j.contacts.mode != byDiscovery {
		return nil
	}
	j.contacts.discovered(in)
	isNewCluster := in.ID != 0 && in.ID != j.wanted
	j.wanted = in.ID
	if j.phase == idle || j.phase == asking && isNewCluster {
		return j.startAsking(now)
	}
	return nil
}

// startOver begins to ask the seeds and the members of a state. It waits for one retry first, because
// a Welcome may bring back the very state that the node has given up.
func (j *joiner) startOver(now time.Time, p Perspective, mayHaveBegun bool) {
	j.begin(now)
	j.former.id, j.former.wasUp = p.ID, p.cameUp(p.Self)
	j.former.up = member.SelectIDs(p.Members, func(m member.Member) bool {
		mayBeUp := m.UpNumber != member.NeverUp || mayHaveBegun
		return mayBeUp && !going(m.Status) && m.ID != p.Self
	})
	j.former.up = sample(j.cfg.Rand, j.former.up, maxFanout)
	if j.contacts.mode == byAddress {
		j.contacts.mode = bySeeds
	}
	j.contacts.startRound()
	j.contacts.abstainFor(j.former.up)
	j.phase = asking
	j.retryAt = now.Add(j.cfg.Times.JoinRetry)
	j.phaseEndAt = j.retryAt.Add(j.cfg.Times.SeedTimeout)
}

// mayBootstrap reports whether this node is the first seed, and has no sign of a running cluster.
func (j *joiner) mayBootstrap(now time.Time) bool {
	c := j.contacts
	isCertainlyFirst := c.firstSeed && !c.awaitsJoiner() && !c.translated
	return isCertainlyFirst && !c.anyLocked(now) && len(j.former.up) == 0
}

// begin prepares for a new order to join. Times.GiveUp counts from the first one.
func (j *joiner) begin(now time.Time) {
	j.wanted = 0
	if j.phase == idle && j.cfg.Times.GiveUp > 0 {
		j.giveUpAt = now.Add(j.cfg.Times.GiveUp)
	}
}

func (j *joiner) startAsking(now time.Time) joinResult {
	j.phase = asking
	j.phaseEndAt = now.Add(j.cfg.Times.SeedTimeout)
	j.contacts.startRound()
	return j.sendRequest(now)
}

func (j *joiner) startWaiting(now time.Time, target joinTarget) joinResult {
	j.phase, j.target = waiting, target
	j.phaseEndAt = now.Add(j.cfg.Times.JoinTimeout)
	return j.sendRequest(now)
}

// sendRequest sends the request of the current phase, unless this node has won the bootstrap vote.
func (j *joiner) sendRequest(now time.Time) joinResult {
	j.retryAt = now.Add(j.cfg.Times.JoinRetry)
	if j.phase == waiting {
		j.out.send(member.ID{Address: j.target.address}, joinRequest(j.cfg, j.target.cluster))
		return nil
	}
	j.contacts.abstainFor(j.former.up)
	won := j.contacts.updateVote(now)
	if won {
		return j.newCluster(j.contacts.quorum())
	}
	request := j.question(now)
	for _, a := range j.contacts.addresses() {
		j.out.send(member.ID{Address: a}, request)
	}
	for _, id := range j.former.up {
		if findSeed(j.contacts.seeds, id.Address) == nil {
			j.out.send(member.ID{Address: id.Address}, request)
		}
	}
	return nil
}

func (j *joiner) phaseTimedOut(now time.Time) joinResult {
	switch c := j.contacts; {
	case c.mode == byAddress:
		return j.startWaiting(now, j.target)
	case j.phase == asking && c.allRefuse():
		return stopf(JoinRefused, "every seed of %v refuses this node of cluster %q; %v says: %s",
			c.addresses(), j.cfg.Cluster, c.seeds[0].Address, c.seeds[0].refusal)
	case j.phase == asking && j.mayBootstrap(now):
		return j.newCluster(0)
	default:
		return j.startAsking(now)
	}
}

// newCluster draws a cluster ID, which is never zero.
func (j *joiner) newCluster(quorum int) joinResult {
	return j.unlessContested(bootstrap{cluster: member.ClusterID(j.cfg.Rand.Uint64() | 1), quorum: quorum})
}

// unlessContested stops this node instead of letting it bootstrap a cluster beside its predecessor.
func (j *joiner) unlessContested(b bootstrap) joinResult {
	if j.isContested {
		return stopf(JoinRefused, "the other members of cluster %q have stopped in favor of the earlier process at this address, "+
			"which may still run: make sure that it has stopped, and restart this node; with Config.Store, the others survive", j.cfg.Cluster)
	}
	return b
}

// answerInitJoin answers another joiner. This node votes only while it knows of no cluster.
func (j *joiner) answerInitJoin(now time.Time, from member.ID, msg InitJoin) {
	nack := InitJoinNack{Cluster: j.cfg.Cluster}
	j.contacts.wasAsked = true
	aliasHasOtherNodes := msg.FirstByAlias || !msg.Choice.IsZero()
	if j.contacts.isFirstByAlias() && aliasHasOtherNodes {
		j.contacts.startVote()
	}
	if j.phase == asking {
		j.contacts.recordNack(now, from.Address, msg.Choice)
		nack.Choice = j.contacts.choice(now)
	}
	j.out.send(from, nack)
}

func (j *joiner) receiveNack(now time.Time, from member.ID, msg InitJoinNack) {
	if j.awaits(from) { // It has taken its offer back, but another member may admit this node.
		j.phase, j.phaseEndAt = asking, now.Add(j.cfg.Times.SeedTimeout)
	}
	if j.phase != asking {
		return
	}
	if wrong := checkClusterName(j.cfg, msg.Cluster); wrong != nil {
		j.out.reject(from, wrong)
		return
	}
	if msg.Declined != "" {
		j.isContested = j.isContested || msg.Contested
		j.contacts.recordDeclined(now, from.Address, msg.Declined)
		return
	}
	j.former.up = slices.DeleteFunc(j.former.up, func(id member.ID) bool { return id == from || from.Replaces(id) })
	j.contacts.recordNack(now, from.Address, msg.Choice)
	// If no seed is a member, the first one need not wait for the timeout. It still waits for one
	// retry, because all seeds may have restarted, and the remaining members then invite them. Under
	// an alias it waits for the timeout, because they must first find its new address.
	if j.contacts.firstSeed && !j.contacts.isFirstByAlias() && j.contacts.allNacked() {
		j.phaseEndAt = timing.Earliest(j.phaseEndAt, now.Add(j.cfg.Times.JoinRetry))
	}
}

// receiveOffer joins through the first member that fits. See [Received] for otherStore.
func (j *joiner) receiveOffer(now time.Time, from member.ID, msg InitJoinAck, otherStore string) joinResult {
	switch {
	case j.phase != asking:
		j.out.ignore(Late)
	case msg.ID == 0 || len(msg.Settings) > maxSettings:
		j.out.reject(from, rejectf(Malformed, "answer of a seed: cluster %v, %d settings", msg.ID, len(msg.Settings)))
	case j.former.isJustAsStranded(msg):
		j.out.ignore(Late)
	case j.wanted != 0 && msg.ID != j.wanted:
		// That cluster may just have replaced the wanted one, so the store gets time to list it.
		j.firstOtherAt = timing.Earliest(j.firstOtherAt, now)
		if now.Sub(j.firstOtherAt) > j.cfg.Times.JoinRetry {
			j.out.otherCluster(from, msg.ID)
		}
	case otherStore != "" && msg.Invitation: // A mistake in another cluster's seeds must not stop this node.
		j.out.otherCluster(from, msg.ID)
	case otherStore != "":
		return stopf(JoinRefused, "%s", otherStore)
	default:
		if stop := incompatible(j.cfg, from, msg); stop != nil {
			return stop
		}
		return j.startWaiting(now, joinTarget{from.Address, msg.ID, msg.Closing})
	}
	return nil
}

func (j *joiner) receiveRefusal(from member.ID, reason string) joinResult {
	if !j.awaits(from) {
		j.out.ignore(Late)
		return nil
	}
	return stopf(JoinRefused, "%.1000s", reason)
}

func (j *joiner) receiveWelcome(from member.ID, msg Welcome) joinResult {
	if !j.awaits(from) {
		j.out.ignore(Late)
		return nil
	}
	switch s, err := msg.Gossip.unpack(); {
	case msg.To != j.cfg.Self:
		j.out.ignore(OtherSelf)
	case err != nil:
		j.out.reject(from, rejectf(Malformed, "welcome: %v", err))
	case !s.Has(j.cfg.Self) || !s.Has(from):
		j.out.ignore(WithoutSelf)
	case j.target.cluster != 0 && s.ID != j.target.cluster:
		j.out.otherCluster(from, s.ID)
	default:
		return welcomed{by: from, state: s, ages: msg.Ages}
	}
	return nil
}

// receiveState only looks for this node's tombstone.
func (j *joiner) receiveState(from member.ID, packed Packed) joinResult {
	switch s, err := packed.unpack(); {
	case err != nil:
		j.out.reject(from, rejectf(Malformed, "gossip: %v", err))
	case s.Has(j.cfg.Self):
		j.out.ignore(NotMember)
	default:
		j.out.ignore(WithoutSelf)
		if s.tombstoned(j.cfg.Self) {
			return removedBy(j.cfg, from)
		}
	}
	return nil
}

func (j *joiner) awaits(from member.ID) bool {
	return j.phase == waiting && from.Address == j.target.address
}

// incompatible returns why this node must stop instead of accepting an offer, or nil.
func incompatible(cfg *Config, from member.ID, msg InitJoinAck) *Stop {
	if err := cfg.CheckRelease(cfg.Release, msg.Release); err != nil {
		return stopf(JoinRefused, "%v (member %v)", err, from.Address)
	}
	mismatch := differences(cfg.Agree, msg.Settings)
	if mismatch == "" && msg.Check == Incompatible {
		mismatch = "see its log"
	}
	if mismatch != "" && !cfg.JoinAnyway {
		return stopf(IncompatibleConfig, "the configuration differs from that of %v: %s", from, mismatch)
	}
	return nil
}

// joinRequest describes this node to the member that is to admit it.
func joinRequest(cfg *Config, cluster member.ClusterID) Join {
	return Join{
		Cluster: cfg.Cluster, ID: cluster, Node: cfg.Self,
		Roles: cfg.Roles, DataCenter: cfg.DataCenter, AppVersion: cfg.AppVersion, Release: cfg.Release,
	}
}
