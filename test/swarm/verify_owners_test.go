package swarm

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard"
)

// This file checks that an entity has one owner, and the cluster one surviving side. Every excuse is
// about one process at one time, so a fault elsewhere or earlier never turns a check off.

// An instance is an entity or the singleton, between its activation and its cleanup.
type instance struct {
	on    *app
	began time.Time
}

// leaseMargin is the time between a node's loss of its ring lease and the lease's expiry in the store.
const leaseMargin = 3 * time.Second / 8

// outlastsLease reports whether a callback's defect may have kept the instance running after its node lost a ring
// lease, for longer than the margin. Nothing can interrupt a callback that ignores its context.
func (i *instance) outlastsLease() bool {
	var lost bool
	i.on.locked(func() {
		lost = slices.ContainsFunc(i.on.leasesLost, func(at time.Time) bool { return !at.Before(i.began) && time.Since(at) >= leaseMargin })
	})
	return lost && i.on.failedIn(since(time.Now()), application)
}

// startOfLoad returns when an account that is activated now may have begun to start. That is earlier only if a callback
// of its load has just stopped hanging. The caller holds the mutex.
func (a *app) startOfLoad() time.Time {
	began := time.Now()
	for _, f := range a.callbackFaults {
		holdsLoads := f.defect == hangs && (f.callback == indexFunction || f.callback == eventHandler)
		hasJustEnded := time.Since(f.until) >= 0 && time.Since(f.until) <= 2*hangPoll
		if holdsLoads && hasJustEnded && (f.node == allNodes || f.node == a.index) && f.from.Before(began) {
			began = f.from
		}
	}
	return began
}

// halted reports whether a real process would execute nothing now. A simulated one still runs its timers.
func (a *app) halted() (halted bool) {
	a.locked(func() { halted = time.Now().Before(a.frozen) })
	return halted || a.conn.Dead.Load()
}

// mayBeReplaced reports whether others may have taken over what this process still has in memory.
func (a *app) mayBeReplaced() bool {
	return a.halted() || a.node.Paused()
}

// isLeftBehind reports whether a second cluster has formed under the bootstrap conditions of the guarantee "One cluster per name": links have failed, and
// this process has been unable to renew its registration for 18 s. It must end as soon as it reaches the store again.
func (a *app) isLeftBehind() bool { return !a.leftBehindAt().IsZero() }

// leftBehindAt returns when a process that is left behind lost the store, and zero for any other process.
func (a *app) leftBehindAt() time.Time {
	outage, lost := a.registrationLost(since(time.Now()), database, a.index)
	if !lost || !a.failedIn(outage.period, network) {
		return time.Time{}
	}
	for i := range a.nodes {
		if id := a.cluster.App(i).node.View().Cluster; id != 0 && id != a.node.View().Cluster {
			return outage.from
		}
	}
	return time.Time{}
}

func (a *app) activate(c entity.Ctx) (cleanup func(), _ error) { return a.startInstance(c, c.ID()) }

// startInstance checks that no other instance with the ID is active on a working process.
func (a *app) startInstance(ctx context.Context, id string) (cleanup func(), _ error) {
	var others []*instance
	own := &instance{on: a, began: time.Now()}
	a.locked(func() {
		if !slices.Contains(beaconIDs, id) {
			own.began = a.startOfLoad()
		}
		others = slices.Clone(a.owners[id])
		a.owners[id] = append(a.owners[id], own)
	})
	// The load of an entity can begin before a pause and end within it. The entity then starts, but gets no message.
	endsLoad := a.node.Paused() && !slices.Contains(beaconIDs, id)
	for _, other := range others {
		excused := a.halted() || endsLoad || other.on.mayBeReplaced() || id != singletonID && (other.outlastsLease() || own.outlastsLease())
		if !excused && !a.isLeftBehind() && !other.on.isLeftBehind() {
			a.failf("owner: %s starts on node %d while it is active on node %d", id, a.index, other.on.index)
		}
	}
	end := func() {
		a.locked(func() { a.owners[id] = slices.DeleteFunc(a.owners[id], func(i *instance) bool { return i == own }) })
	}
	if err := a.misbehave(ctx, activation); err != nil {
		end()
		return nil, err
	}
	a.active.Add(1)
	return func() {
		a.active.Add(-1)
		end()
		_ = a.misbehave(a.ctx, deactivation) // a cleanup has no result
	}, nil
}

// checkNotReplaced checks that a beacon's instance handles no message that was sent after its successor had
// begun. A pause is no excuse, since a paused node may finish only the messages that it already had.
func (a *app) checkNotReplaced(id string, instance, sent int64) {
	if a.halted() || a.isLeftBehind() { // its instances replace none of the new cluster's
		return
	}
	var newest int64
	a.locked(func() {
		newest = max(a.newestInstance[id], instance)
		a.newestInstance[id] = newest
	})
	if instance < newest && newest < sent {
		a.failf("owner: %s handles a new message on node %d after another instance has replaced it", id, a.index)
	}
}

// monitor looks at all nodes every second, until the simulation ends.
func (sim *simulation) monitor() {
	for sleep(sim.ctx, time.Second) == nil && !sim.failed() {
		for i := range sim.nodes {
			a := sim.cluster.App(i)
			a.noteHosting()
			a.checkDecides()
			for j := range i {
				sim.checkSameCluster(a, sim.cluster.App(j))
			}
		}
		sim.noteDeadLetters()
	}
}

// checkDowned checks that a node is downed only after a failure of links or processes. An outage of the store
// or a callback that hangs is no reason, but an outage can delay the decision.
func (sim *simulation) checkDowned(p *process) {
	sim.count("nodes downed")
	var lastSettled time.Time
	sim.locked(func() { lastSettled = p.lastSettled })
	if !sim.failedIn(since(lastSettled), network) {
		sim.failf("downed: node %d, although no link or process has failed", p.index)
	}
}

// decideWithin bounds how long a working node sees the same member as unreachable while the store answers.
const decideWithin = time.Minute

// checkDecides checks that a cluster does not wait for the end of a partition, or for a crashed node's return.
func (a *app) checkDecides() {
	now, unreachable := time.Now(), a.node.View().Unreachable
	if len(unreachable) == 0 && !a.mayBeReplaced() {
		a.locked(func() { a.lastSettled = now })
	}
	excused := a.halted() || a.failedIn(since(now), database) || len(unreachable) > 0 && a.isJoiningAgain()
	waitsSince := map[troupe.ID]time.Time{}
	for _, id := range unreachable {
		waitsSince[id] = a.unreachableSince[id]
		if excused || waitsSince[id].IsZero() {
			waitsSince[id] = now
		}
		if now.Sub(waitsSince[id]) > decideWithin {
			a.failf("undecided: node %d has not reached %v for %v; %s", a.index, id, decideWithin, a.why())
		}
	}
	a.unreachableSince = waitsSince
}

// isJoiningAgain reports whether a node that has never been Up has given up its cluster and asks to
// be admitted again. It decides nothing, and keeps its last view until a member admits it.
func (a *app) isJoiningAgain() bool {
	self, isMember := a.node.View().SelfMember()
	if !isMember || self.Status != troupe.Joining && self.Status != troupe.WeaklyUp {
		return false
	}
	return slices.ContainsFunc(a.node.Why().Waits, func(w troupe.Wait) bool {
		// A member that only waits to become Up has a wait of the same kind, which begins with an address.
		return w.What == member.WaitJoin && strings.HasPrefix(w.Why, "this node ")
	})
}

// checkSameCluster fails if each of two working nodes has settled on a cluster without the other.
func (sim *simulation) checkSameCluster(a, b *app) {
	areApart := a.hasSettledWithout(b) && b.hasSettledWithout(a) && !a.mayBeReplaced() && !b.mayBeReplaced()
	if areApart && !a.isLeftBehind() && !b.isLeftBehind() {
		sim.failf("split brain: the nodes %d and %d are up, and neither has the other as a member", a.index, b.index)
	}
}

func (a *app) hasSettledWithout(other *app) bool {
	view := a.node.View()
	self, isMember := view.SelfMember()
	listsOther := slices.ContainsFunc(view.Members, func(m troupe.Member) bool { return m.ID == other.node.ID() })
	return isMember && self.Status == troupe.Up && len(view.Unreachable) == 0 && !listsOther
}

// A hosting says that a process has had the shard of a tally.
type hosting struct {
	by    *process
	tally string
}

// noteHosting records which tallies the process hosts now.
func (a *app) noteHosting() {
	if a.tallies == nil {
		return
	}
	region := a.tallies.Region()
	hosted := region.Hosted()
	for _, id := range []string{"n0", "n1", sink, broken} {
		if !slices.ContainsFunc(hosted, func(s shard.ShardStat) bool { return s.Shard == region.ShardOf(id) }) {
			continue
		}
		a.locked(func() {
			p, known := a.hostings[hosting{a.process, id}]
			if !known {
				p.from = time.Now()
			}
			if a.ended.IsZero() {
				p.to = time.Now()
			}
			a.hostings[hosting{a.process, id}] = p
		})
	}
}

// noteDeadLetters records when each dead letter was first seen, since the store does not say when it became one.
func (sim *simulation) noteDeadLetters() {
	for after := int64(0); ; {
		page, _ := sim.db.DeadLetters(sim.ctx, "troupe", after, 1000) // the memory store, without faults
		if len(page) == 0 {
			return
		}
		sim.locked(func() {
			for _, m := range page {
				if sim.deadSince[m.ID].IsZero() {
					sim.deadSince[m.ID] = time.Now()
				}
			}
		})
		after = page[len(page)-1].ID
	}
}

// hostsLost counts the processes that hosted a dead letter's tally while the message waited, and that have failed.
func (v *verifier) hostsLost(l deliver.DeadLetter) (lost int) {
	v.locked(func() {
		for h, p := range v.hostings {
			overlaps := p.to.Add(time.Second).After(l.Sent) && p.from.Before(v.deadSince[l.ID])
			if h.tally == l.Entity && overlaps && h.by.hasFailed {
				lost++
			}
		}
	})
	return lost
}
