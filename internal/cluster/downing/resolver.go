package downing

import (
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
)

// Resolver is one node's split brain resolver. It tracks its data center's membership and how long
// that has been stable.
//
// Only a side's leader applies a decision. If reachability never stabilizes, every node downs all
// members, because leadership may be unstable too.
type Resolver struct {
	self       member.ID
	dataCenter string
	settings   Settings

	members      []member.Member // in the order of member.ID.Compare
	unreachable  member.Set
	unreached    unreached // counts them
	observations []member.Observation
	seen         []member.ID
	leader       member.ID
	wasIn        bool // this node has seen itself in another status than Joining; one that leaves before it came up may lead, too
	down         bool // this node is on its way out and decides nothing any more

	changed  time.Time // when stability was disturbed last
	unstable time.Time // when reachability began to change; zero while it has come to rest
	stranded time.Time // since when this node is Exiting and may be cut off; zero otherwise
	settled  bool      // nothing to do for this situation: the last decision downed nobody
	again    time.Time // when to see whether a member that was silent at the time of decision has spoken
	pending  *Decision // waits for its lease
	view     *member.View
	downed   []member.Member // downed without the verdict log and not removed yet, as they were before
	replaced []member.Member // removed by a successor without the verdict log, until all members have seen that
	outvoted bool            // the replaced members may have survived together

	rehearsed bool  // a dry run has decided about what has not changed since
	watch     watch // what was told
	pause     pause
}

// NewResolver makes the resolver of a node that knows nobody yet.
func NewResolver(self member.ID, dataCenter string, s Settings) *Resolver {
	return &Resolver{self: self, dataCenter: dataCenter, settings: s.withDefaults(), view: &member.View{}}
}

// Step feeds one input and returns what must be done.
func (r *Resolver) Step(now time.Time, in Input) Output {
	var out Output
	switch in := in.(type) {
	case Tick:
		out = r.tick(now, in)
	case LeaseReply:
		out = r.leaseReply(now, in.Acquired)
	default:
		r.learn(now, in)
		r.followExit(now)
		r.settled, r.pause.needless = false, false
		if r.unreached.downable == 0 {
			r.pause.since = time.Time{}
		}
	}
	if e := r.news(now); e != nil {
		out.Events = append(out.Events, e)
	}
	out.Wake = r.wake()
	return out
}

// learn takes in a fact.
func (r *Resolver) learn(now time.Time, in Input) {
	switch in := in.(type) {
	case ViewChanged:
		r.observe(now, in.View)
	case Changed:
		for _, m := range r.local(in.Members) {
			r.memberChanged(now, m)
		}
	case Removed:
		for _, m := range r.local(in.Members) {
			r.memberRemoved(m.ID)
		}
	case Unreachable:
		for _, m := range r.local(in.Members) {
			r.reachabilityChanged(now, m, false)
		}
	case Reachable:
		for _, m := range r.local(in.Members) {
			r.reachabilityChanged(now, m, true)
		}
	case LeaderChanged:
		r.leader = in.Leader
	case Reachability:
		r.observations = in.Observations
	case Seen:
		r.seen = in.By
	case Stalled:
		r.disturbed(now)
		if !r.unstable.IsZero() {
			r.unstable = now
		}
	}
}

// local are the members of the own data center.
func (r *Resolver) local(members []member.Member) []member.Member {
	return slices.DeleteFunc(slices.Clone(members), func(m member.Member) bool { return m.DataCenter != r.dataCenter })
}

func (r *Resolver) memberChanged(now time.Time, m member.Member) {
	if m.Status == member.Down {
		r.rememberDowned(m.ID)
		r.down = r.down || m.ID == r.self
		r.reachabilityChanged(now, m, false)
		return
	}
	if m.Status == member.Up || m.Status == member.Exiting {
		r.disturbed(now)
	}
	if m.ID == r.self && m.Status != member.Joining {
		r.wasIn = true
	}
	r.put(m)
}

func (r *Resolver) memberRemoved(id member.ID) {
	r.downed = slices.DeleteFunc(r.downed, func(m member.Member) bool { return m.ID == id })
	r.drop(id)
	r.comeToRest()
}

// reachabilityChanged also stands for downed, which is as good as unreachable.
func (r *Resolver) reachabilityChanged(now time.Time, m member.Member, reachable bool) {
	if m.ID == r.self {
		return
	}
	// A process that crashes in a loop must not postpone the decision on other members for ever.
	isBesideTheDecision := m.UpNumber == member.NeverUp && r.unreached.downable > 0
	r.put(m)
	r.reach(m.ID, reachable)
	if reachable && !r.pause.since.IsZero() { // A decision may wait long for the store, and must not name a member that is back.
		r.pending = nil
	}
	if !isBesideTheDecision {
		r.disturbed(now)
	}
	if r.unstable.IsZero() {
		r.unstable = now
	}
	r.comeToRest()
}

// disturbed begins the wait for stability anew.
func (r *Resolver) disturbed(now time.Time) {
	r.changed, r.rehearsed = now, false
}

// comeToRest ends a time of instability when all who are still unreachable are
// on their way out or never had a part.
func (r *Resolver) comeToRest() {
	if r.unreached.unsettled > 0 {
		return
	}
	r.unstable = time.Time{}
	if r.unreached.downable == 0 {
		r.pending = nil // it asked for a lease that nobody needs any more
	}
}

func (r *Resolver) find(id member.ID) (int, bool) {
	return slices.BinarySearchFunc(r.members, id, func(m member.Member, id member.ID) int { return m.ID.Compare(id) })
}

func (r *Resolver) tick(now time.Time, in Tick) Output {
	giveUp := r.pauseIfOverdue(now)
	switch {
	case giveUp:
		return r.carryOut(now, r.waited(now, r.decision(DownSelf, "this is the smaller side, and the store has not let it stay in time")))
	case timing.Due(r.exitOverdueAt(), now):
		r.stranded = time.Time{}
		return r.carryOut(now, r.waited(now, r.abandonExit()))
	case r.outvoted:
		r.outvoted = false
		return r.carryOut(now, r.waited(now, r.decision(DownSelf, "the members that were replaced at the same time may still run, and would survive together")))
	case r.idle():
		return Output{}
	case r.orphaned():
		return r.carryOut(now, r.waited(now, r.downSelf()))
	case r.tooLongUnstable(now):
		return r.carryOut(now, r.waited(now, r.giveUpOnStability(now, in.Late)))
	case !r.responsible() || now.Before(r.stableAt()):
	case in.Awaiting && now.Before(r.awaitsUntil()):
		r.again = timing.Earliest(now.Add(awaitedFor/6), r.awaitsUntil())
	default:
		d := r.waited(now, Decide(r.settings.Strategy, r.situation()))
		if d.NeedsLease() && len(d.Down) > 0 && !d.DryRun {
			return Output{Events: []Event{d}, Acquire: r.request(now, d)}
		}
		return r.carryOut(now, d)
	}
	return Output{}
}

// idle tells that there is nothing to decide whatever the time.
func (r *Resolver) idle() bool { return r.down || r.settled || r.rehearsed || r.pending != nil }

// orphaned tells whether this node was just being let in by a membership of
// which all others have been downed. Whoever downed them may not have known of
// it, so that it would come up as a cluster of its own, perhaps beside another
// orphan: it goes, and starts over.
func (r *Resolver) orphaned() bool {
	downed, joining := false, false
	for _, m := range r.members {
		switch m.Status {
		case member.Joining, member.WeaklyUp:
			joining = joining || m.ID == r.self
		case member.Down:
			downed = true
		default:
			return false
		}
	}
	return downed && joining
}

func (r *Resolver) leaseReply(now time.Time, acquired bool) Output {
	if r.pending == nil {
		return Output{Release: acquired}
	}
	d := r.waited(now, *r.pending)
	r.pending = nil
	if acquired {
		return r.carryOut(now, d.granted())
	}
	return r.carryOut(now, d.Denied())
}

// waited adds what the resolver knows of a decision beyond its rule.
func (r *Resolver) waited(now time.Time, d Decision) Decision {
	if !r.watch.since.IsZero() {
		d.Waited = now.Sub(r.watch.since)
	}
	d.DryRun = r.settings.DryRun
	return d
}

// carryOut orders the downs of a final decision: this node comes last, because
// being down ends it.
func (r *Resolver) carryOut(now time.Time, d Decision) Output {
	if len(d.Down) == 0 {
		r.settled = true
		return Output{}
	}
	if r.pause.allowed && d.Lease != LeaseGranted { // Without the log's word, the others may be the survivors.
		d.Down = []member.ID{r.self}
	}
	out := Output{Events: []Event{d}}
	r.changed, r.unstable = now, time.Time{}
	if d.DryRun {
		r.rehearsed = true
		return out
	}
	self := []member.ID{r.self}
	out.Down = append(subtract(d.Down, self), intersect(d.Down, self)...)
	return out
}

// responsible reports whether there is something to decide, by this node. Any paused member may,
// because the leader may be the only one that cannot reach the store.
func (r *Resolver) responsible() bool {
	return (r.leader == r.self || !r.pause.since.IsZero()) && r.wasIn && len(r.unreachable) > 0
}

// stableAt is when the strategy is applied. A paused side does not wait for stability for ever. Any
// member that it cuts off has seen the same instability, and so has paused or stopped too.
func (r *Resolver) stableAt() time.Time {
	return timing.Earliest(r.changed, r.pause.since).Add(r.settings.stableAfter(r.size()))
}

// size returns the number of members that the waiting times follow. It leaves out joiners, which the
// other side may not know: this side would otherwise outlive the margin that the other one counts.
func (r *Resolver) size() (n int) {
	for _, m := range r.members {
		if m.Status != member.Joining && m.Status != member.WeaklyUp {
			n++
		}
	}
	return n
}

// awaitedFor is for how long a decision waits for a member that counts as
// reachable and yet is silent: it may just have been cut off. It then knows of
// other observations than this side does, and each would decide by its own.
const awaitedFor = 3 * time.Second

// awaitsUntil is when that wait ends. It is no reason to down everybody.
func (r *Resolver) awaitsUntil() time.Time {
	return timing.Earliest(r.stableAt().Add(awaitedFor), r.unstableUntil())
}

// unstableUntil is when patience with changing reachability ends; zero for never.
func (r *Resolver) unstableUntil() time.Time {
	limit, ok := r.settings.unstableAfter(r.size())
	if r.unstable.IsZero() || !ok || !r.pause.since.IsZero() {
		return time.Time{}
	}
	return r.unstable.Add(limit)
}

func (r *Resolver) tooLongUnstable(now time.Time) bool {
	until := r.unstableUntil()
	return !until.IsZero() && now.After(until)
}

// giveUpOnStability ends a wait that has lasted for too long. A node whose tick is late may not have read
// the decision that ended it for the others, so it downs only itself. Each of them has its own deadline.
func (r *Resolver) giveUpOnStability(now time.Time, isLate bool) Decision {
	if isLate {
		return r.decision(DownSelf, "the time for a decision has run out, and this node has stalled meanwhile")
	}
	return r.decision(DownEverybody, fmt.Sprintf("reachability has kept changing for %v, so that the sides cannot agree", now.Sub(r.unstable)))
}

func (r *Resolver) downSelf() Decision {
	return r.decision(DownSelf, "all members that could have let this node come up were downed")
}

// decision is one that the strategy has no part in.
func (r *Resolver) decision(a Action, reason string) Decision {
	s := newSides(r.situation())
	d := Decision{
		Strategy:            r.settings.Strategy.Name(),
		Action:              a,
		IndirectlyConnected: s.doubtful,
		Reason:              reason,
		Situation:           s.Situation,
	}
	d.Down, _ = s.downs(nil, a)
	return d
}

func (r *Resolver) wake() time.Time {
	if r.outvoted {
		return r.changed // at once
	}
	wake := timing.Earliest(r.overdueAt(), r.exitOverdueAt())
	if !r.down && r.wasIn && r.hasNews() {
		wake = timing.Earliest(wake, r.watch.next)
	}
	if r.idle() {
		return wake
	}
	if r.orphaned() {
		return r.changed // at once
	}
	if until := r.unstableUntil(); !until.IsZero() {
		wake = timing.Earliest(wake, until.Add(1))
	}
	if r.responsible() {
		wake = timing.Earliest(wake, timing.Later(r.stableAt(), r.again))
	}
	return wake
}
