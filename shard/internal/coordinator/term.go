package coordinator

import (
	"fmt"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/shard/internal/handoff"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// epochs draws the epochs of a term. The order in which they are drawn is the order of owners.
type epochs struct{ latest protocol.Epoch }

func (e *epochs) next() protocol.Epoch {
	e.latest.N++
	return e.latest
}

// A term is the coordinator's work while it leads with one term number. It starts without knowledge,
// and asks every region for its shards. Its methods are the steps that concern more than one part.
type term struct {
	number  uint64
	beganAt time.Time
	tickAt  time.Time // the earliest time of the next tick

	set     *Settings
	members *members
	out     *outbox

	epochs      epochs
	regions     regions
	shards      allocations
	mover       mover
	pins        pins
	balancer    balancer
	replication replication
}

func newTerm(now time.Time, start termStart, self member.ID, set *Settings, m *members, out *outbox) *term {
	t := &term{number: start.number, beganAt: now, set: set, members: m, out: out}
	t.epochs = epochs{latest: protocol.Epoch{Term: start.number, N: start.firstCount}}
	t.regions = newRegions(set, m)
	t.shards = newAllocations(m, set.Retry)
	t.mover = mover{
		timeouts: handoff.Timeouts{Retry: set.Retry, Ack: set.AckTimeout, Stop: set.HandOffTimeout},
		members:  m, regions: &t.regions, shards: &t.shards, epochs: &t.epochs, out: out,
	}
	t.pins = newPins(set, m, &t.regions)
	t.balancer = balancer{
		set: set, members: m, regions: &t.regions, shards: &t.shards, pins: &t.pins,
		loads: map[string]placement.Load{}, rebalanceAt: now.Add(set.RebalanceEvery),
	}
	t.replication = replication{
		self: self, term: start.number, set: set, members: m, regions: &t.regions, recorded: map[string]protocol.Epoch{},
	}
	return t
}

// seeMembers takes a new view.
func (t *term) seeMembers(now time.Time) {
	t.regions.seeMembers(now)
	for _, s := range t.unsettled() {
		t.mover.skipDead(now, s)
	}
	t.balancer.seeMembers(now)
	t.replication.markChanged()
	t.tickAt = now // new members must be claimed, and leaving ones must hand off their shards
	t.completeRecovery(now)
}

// unsettled returns the shards that a timer may concern, in order. That is those in transit, or all
// shards while a host must give up its own.
func (t *term) unsettled() []*shard {
	if t.regions.anyMustGiveUp(t.shards.state) {
		return t.shards.sorted
	}
	return t.shards.inTransit()
}

// receive takes a message that [regions.accepts], and that does not end the term.
func (t *term) receive(now time.Time, from member.ID, msg protocol.RegionMessage) {
	switch m := msg.(type) {
	case protocol.Report:
		t.reported(now, from, m)
	case protocol.GetShardHomes:
		protocol.Each(m.Shards, func(name string) { t.requestHome(now, from, name) })
	case protocol.ShardsStarted:
		protocol.Each(m.Shards, func(at protocol.Tenure) { t.started(now, protocol.Home{Tenure: at, Node: from}) })
	case protocol.BeginHandOffAck:
		protocol.Each(m.Acks, func(ack protocol.Ack) { t.mover.acked(now, from, ack) })
	case protocol.ShardsStopped:
		protocol.Each(m.Shards, func(at protocol.Tenure) { t.stopped(now, protocol.Home{Tenure: at, Node: from}) })
	case protocol.GracefulShutdown:
		t.regions.setLeaving(now, from, true)
		t.mover.evictAll(now, from)
	case protocol.Resumed:
		t.regions.setLeaving(now, from, false)
		t.regions.confirm(from, t.out)
	case protocol.PinsKept:
		protocol.Each(m.Kept, func(kept protocol.Tenure) { t.pins.confirmed(from, kept) })
	case protocol.Loads:
		protocol.Each(m.Loads, func(l protocol.Load) { t.balancer.measured(from, l) })
	case protocol.Refused, protocol.GetHighestTerm: // the core has handled these
	}
}

// reported takes a region's report.
func (t *term) reported(now time.Time, from member.ID, report protocol.Report) {
	if report.Term < t.number {
		t.out.send(from, protocol.Claim{Header: t.out.header()})
		return
	}
	wasJoining := t.regions.byID[from].isJoining
	isFirst := t.regions.register(now, from, report, t.out)
	if isFirst {
		t.adoptReport(now, from, report)
		t.sendAllHomes(from)
	}
	t.regions.confirm(from, t.out)
	if isFirst || wasJoining {
		t.completeRecovery(now)
		t.placeAll(now)
	}
	if t.regions.isLeaving(from) {
		t.mover.evictAll(now, from)
	}
}

// adoptReport takes the pins, shards and backlogs of a region's first report.
func (t *term) adoptReport(now time.Time, from member.ID, report protocol.Report) {
	t.mover.catchUp(from)
	t.pins.learn(now, from, report.Pins) // before a shard of this report is placed
	t.shards.addRegion(from, report.Proxy)
	if !report.Proxy {
		protocol.Each(report.Hosted, func(h protocol.Hosted) { t.adoptShard(now, from, h) })
	}
	protocol.Each(report.Released, func(at protocol.Tenure) { t.addBacklog(now, protocol.Home{Tenure: at, Node: from}) })
}

// adoptShard takes a shard that a region hosts. It stays there with its epoch, if it can.
func (t *term) adoptShard(now time.Time, from member.ID, hosted protocol.Hosted) {
	if !t.set.Exists(hosted.Shard) {
		t.shards.stopDuplicate(now, protocol.Home{Tenure: hosted.Tenure, Node: from}, t.out)
		return
	}
	s := t.shards.get(hosted.Shard)
	isKept := t.shards.adopt(now, s, from, hosted, t.out)
	if isKept {
		t.shards.announce(s, t.out)
		t.mover.evict(now, s)
	}
}

// addBacklog takes a tenure that has ended on a region, which has its backlog and needs the next home.
func (t *term) addBacklog(now time.Time, ended protocol.Home) {
	if !t.set.Exists(ended.Shard) {
		return
	}
	s := t.shards.get(ended.Shard)
	t.shards.addBacklog(s, ended)
	t.shards.announce(s, t.out)
	t.shards.want(now, s)
	t.place(now, s)
}

// sendAllHomes tells a new region where all shards live, so that its first messages need not wait.
// A region that reports during recovery already has the homes from the previous coordinator.
func (t *term) sendAllHomes(to member.ID) {
	if !t.regions.isRecovered || t.regions.byID[to].isMismatched() {
		return
	}
	for _, s := range t.shards.sorted {
		if t.shards.isSettled(s) {
			t.out.sendHome(to, s.home())
		}
	}
}

func (t *term) completeRecovery(now time.Time) {
	hasCompleted := t.regions.completeRecovery(now)
	if hasCompleted {
		t.replication.markChanged()
		t.out.emit(Recovered{Term: t.number, Shards: len(t.shards.state.homes)})
	}
}

// absent takes a node's answer that it has no part in the type. Nothing waits for it any more.
func (t *term) absent(now time.Time, id member.ID) {
	counts := t.regions.markAbsent(id)
	if !counts {
		return
	}
	for _, s := range t.shards.sorted {
		t.mover.skip(now, s, id)
	}
	t.completeRecovery(now)
	t.placeAll(now)
}

// terminate forgets a node that has certainly stopped. Its shards lose their home.
func (t *term) terminate(now time.Time, id member.ID) {
	t.mover.terminated(now, id)
	r := t.regions.remove(id)
	t.shards.forgetNode(now, id, r)
}

// requestHome takes a region's GetShardHomes. It answers at once, or when the shard has started.
func (t *term) requestHome(now time.Time, from member.ID, name string) {
	if !t.set.Exists(name) {
		return
	}
	s := t.shards.get(name)
	if t.shards.isSettled(s) {
		t.out.sendHome(from, s.home())
		return
	}
	s.inquirers.Add(from)
	t.shards.want(now, s)
	t.place(now, s)
}

// placeAll places the shards that were asked for, that must always run, or that have lost their home.
func (t *term) placeAll(now time.Time) {
	for _, name := range t.set.Always {
		t.shards.want(now, t.shards.get(name))
	}
	for _, name := range t.shards.homeless() {
		t.place(now, t.shards.get(name))
	}
}

// place gives an unallocated shard a home, if it is certain that no other node runs it. During recovery,
// that holds only if this term has seen its last tenure end, or if the replicated record proves it.
func (t *term) place(now time.Time, s *shard) {
	if s.phase != unallocated {
		return
	}
	isVacant := t.regions.isRecovered || !s.epoch.IsZero() || t.replication.provesVacant(now, s)
	if !isVacant {
		return
	}
	to, ok := t.balancer.chooseHome(s)
	if !ok {
		return
	}
	t.shards.allocate(now, s, to, t.epochs.next())
	t.balancer.moved(s.name)
	t.sendHostCommand(now, s)
}

// sendHostCommand tells a starting shard's host to run it, and repeats that until the host confirms.
func (t *term) sendHostCommand(now time.Time, s *shard) {
	if s.phase != starting || !t.replication.hasRecorded(s) || now.Before(s.startAt) {
		return
	}
	s.startAt = now.Add(t.set.ShardStartTimeout)
	assignment := protocol.Assignment{Tenure: s.home().Tenure, Previous: s.previous.Node}
	t.out.send(s.host, protocol.HostShards{Header: t.out.header(), Shards: []protocol.Assignment{assignment}})
}

// started takes a region's ShardsStarted, and tells the waiting regions the home.
func (t *term) started(now time.Time, at protocol.Home) {
	s := t.shards.find(at.Shard)
	if s == nil {
		return
	}
	wasStarting := t.shards.started(now, s, at)
	if wasStarting {
		t.out.emit(Placed{Home: at})
		t.shards.announce(s, t.out)
		t.mover.evict(now, s)
	}
}

// stopped takes a region's ShardsStopped, and places the shard again once it is free.
func (t *term) stopped(now time.Time, at protocol.Home) {
	t.shards.duplicateStopped(at)
	if !t.set.Exists(at.Shard) {
		return
	}
	s := t.shards.get(at.Shard)
	if s.home() != at {
		t.addBacklog(now, at)
		return
	}
	isFree := t.mover.stopped(now, s)
	if isFree {
		t.place(now, s)
	}
}

// pin takes an operator's pin, and begins the shard's handoff if it can.
func (t *term) pin(now time.Time, in Pin) error {
	to, isMember := t.members.view.At(in.To)
	switch {
	case !t.set.Exists(in.Shard):
		return fmt.Errorf("%w: %q", ErrNoShard, in.Shard)
	case in.Now && !isMember:
		return fmt.Errorf("%w: there is no member at %s", ErrUnfit, in.To)
	case in.Now && !t.regions.isFit(to.ID):
		return fmt.Errorf("%w: %s %s", ErrUnfit, to.ID, t.regions.whyUnfit(to.ID))
	}
	t.setPin(now, in.Shard, in.To)
	if s := t.shards.find(in.Shard); s != nil && in.To.Host != "" {
		s.avoidance = avoidance{} // the pin is newer than any release or rebalance
		t.moveToPin(now, s)
	}
	return nil
}

func (t *term) setPin(now time.Time, name string, to member.Address) {
	t.pins.add(now, protocol.Pin{Shard: name, To: to, At: t.epochs.next()})
	t.pins.sendIfDue(now, t.pins.byShard[name], t.out)
}

func (t *term) moveToPin(now time.Time, s *shard) {
	mustBegin := t.pins.scheduleMove(now, s)
	if mustBegin {
		t.mover.begin(now, s)
	}
}

// followPins completes the pins that could not be carried out at once, whether or not rebalancing is
// on. The shard may have been starting, its handoff abandoned, or the coordinator replaced.
func (t *term) followPins(now time.Time) {
	for _, p := range protocol.ByShard(t.pins.unfinished) {
		s := t.shards.find(p.Shard)
		t.pins.renewIfFenced(now, p, &t.epochs)
		t.pins.checkDone(p, s, t.number)
		if s != nil && t.pins.isRetryDue(now, p) {
			t.moveToPin(now, s)
		}
	}
}

// release takes an operator's request to remove a shard's pin and to hand the shard off.
func (t *term) release(now time.Time, name string) error {
	s := t.shards.find(name)
	switch {
	case !t.set.Exists(name):
		return fmt.Errorf("%w: %q", ErrNoShard, name)
	case s == nil:
		return fmt.Errorf("%w: shard %s is unallocated and has no waiting messages", ErrUnsettled, name)
	case !t.shards.isSettled(s):
		return fmt.Errorf("%w: shard %s: %s", ErrUnsettled, name, whyUnsettled(t, s))
	case !t.regions.anyFit():
		return fmt.Errorf("%w: shard %s: no node can take it", ErrUnfit, name)
	}
	if t.pins.byShard[name] != nil {
		t.setPin(now, name, member.Address{})
	}
	s.avoidance = avoidance{node: s.host}
	t.mover.begin(now, s)
	return nil
}

// recorded takes the answer to a successful write of the replicated record.
func (t *term) recorded(now time.Time, sent *Record, answer Recorded) {
	wasClaim := t.replication.written(sent, answer)
	if wasClaim {
		t.placeAll(now)
	}
	for _, h := range sent.Homes {
		t.sendHostCommand(now, t.shards.get(h.Shard))
	}
}

// nextRecord returns the next write of the replicated record, or nil.
func (t *term) nextRecord(now time.Time) *Record {
	hasChanged := t.shards.takeChanged()
	if hasChanged {
		t.replication.markChanged()
	}
	return t.replication.next(now, t.shards.sorted)
}

// tick runs the timers, at most once in each tick interval.
func (t *term) tick(now time.Time) {
	if now.Before(t.tickAt) {
		return
	}
	t.tickAt = now.Add(t.set.tickInterval())
	t.regions.claim(now, t.shards.state, t.out)
	t.completeRecovery(now)
	for _, s := range t.unsettled() {
		t.sendHostCommand(now, s)
		t.mover.tick(now, s)
	}
	t.shards.stopDuplicates(now, t.out)
	t.pins.distribute(now, t.out)
	t.followPins(now)
	t.placeAll(now)
	t.rebalance(now)
}

// rebalance begins the handoffs of a round, if one is due.
func (t *term) rebalance(now time.Time) {
	for _, name := range t.balancer.propose(now) {
		s := t.shards.get(name)
		if s.canBeginHandoff() {
			s.avoidance = t.balancer.avoidanceInRound(s.host)
		}
		t.mover.begin(now, s)
	}
}

// wake returns when the next tick is needed, or zero. mayRecord says that no write is in flight.
func (t *term) wake(mayRecord bool) time.Time {
	isInMargin := len(t.members.removed.Gone()) > 0
	hasWork := isInMargin || t.regions.needsTick(t.shards.state) || t.pins.needsTick() || t.shards.needsTick()
	switch {
	case hasWork, mayRecord && t.replication.needsWrite():
		return t.tickAt
	case t.set.RebalanceEvery > 0:
		return timing.Later(t.balancer.rebalanceAt, t.tickAt)
	}
	return time.Time{}
}
