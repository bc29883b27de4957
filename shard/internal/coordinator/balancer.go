package coordinator

import (
	"math"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/versions"
)

// A balancer calls the type's strategy: for the home of a shard, and periodically for a rebalance. It
// adds the pins, the loads and the rule on versions. It only proposes, and changes no allocation.
//
// It postpones a rebalance during a rollout, in which nodes go and come one after another. Shards that
// were spread over the current nodes would have to move again when the next one goes.
type balancer struct {
	set     *Settings
	members *members
	regions *regions
	shards  *allocations
	pins    *pins

	loads       map[string]placement.Load
	rebalanceAt time.Time

	hosts          []member.ID // the Up members that may host
	hostsChangedAt time.Time   // zero if they have not changed in this term
	postponedSince time.Time   // zero unless rebalancing is being postponed
	mixedSince     time.Time   // since when the candidates have had several versions; zero if they have one
	isOverdue      bool        // at the last rebalance, versions had differed for longer than RollOut
}

// An avoidance names a node that gets a shard back only if no other can take it. The zero value names none.
type avoidance struct {
	node member.ID
	// among has the regions for which a rebalance was planned, and is nil after a release. If they
	// change, the old host may rightly be the strategy's choice again.
	among []member.ID
}

func (a avoidance) isFromRebalance() bool { return a.among != nil }

// nodeAmong returns the node to avoid, given the current regions, or zero.
func (a avoidance) nodeAmong(rs *regions) member.ID {
	if a.isFromRebalance() && !slices.Equal(a.among, rs.fit()) {
		return member.ID{}
	}
	return a.node
}

// chooseHome returns the region that should get an unallocated shard, if there is one. A custom strategy
// may accept only the avoided node. The shard then returns there, because it would otherwise have no home.
func (b *balancer) chooseHome(s *shard) (id member.ID, ok bool) {
	candidates := b.regions.candidates(b.shards.state)
	avoided := s.avoidance.nodeAmong(b.regions)
	if s.avoidance.isFromRebalance() {
		// The strategy has planned the move with all regions. With one fewer it may choose differently, as a
		// hash modulo their number does, and it would then move the shard again in every round.
		id, ok = b.chooseAmong(s, candidates)
		if !ok || id != avoided {
			return id, ok
		}
	}
	others := slices.DeleteFunc(slices.Clone(candidates), func(r placement.Region) bool { return r.ID == avoided })
	id, ok = b.chooseAmong(s, others)
	if ok || len(others) == len(candidates) {
		return id, ok
	}
	return b.chooseAmong(s, candidates)
}

// chooseAmong returns the strategy's choice, if that is one of the candidates.
func (b *balancer) chooseAmong(s *shard, candidates []placement.Region) (id member.ID, ok bool) {
	if len(candidates) == 0 {
		return member.ID{}, false
	}
	id, ok = b.allocate(s, candidates)
	return id, ok && slices.ContainsFunc(candidates, func(r placement.Region) bool { return r.ID == id })
}

// allocate asks the strategy for a shard's next home. If that node has older code than the last host,
// it asks again with only the nodes that [versions.Lowest] allows.
func (b *balancer) allocate(s *shard, candidates []placement.Region) (member.ID, bool) {
	state := b.stateOf(candidates)
	id, ok := b.strategy().Allocate(state, s.name)
	last := s.lastHost
	if last.ID.IsZero() {
		last = b.members.newestCrashed
	}
	isPinned := id.Address == state.Homes[s.name]
	isDowngrade := !last.ID.IsZero() && versions.Less(b.versionOf(id), last.AppVersion)
	if !ok || isPinned || !isDowngrade || !followsVersions(b.set.Strategy) {
		return id, ok
	}
	hosts := make([]member.Member, len(candidates))
	for i, r := range candidates {
		hosts[i] = b.members.get(r.ID)
	}
	// A crashed host has no region any more by the time that its shards are placed.
	r := b.regions.byID[last.ID]
	isPlanned := r != nil && (r.isLeaving || b.isOverdue)
	lowest := versions.Lowest(last, isPlanned, hosts)
	state.Regions = slices.DeleteFunc(slices.Clone(candidates), func(r placement.Region) bool {
		return versions.Less(b.versionOf(r.ID), lowest)
	})
	return b.strategy().Allocate(state, s.name)
}

// propose returns the shards to hand off, if a rebalance is due.
func (b *balancer) propose(now time.Time) []string {
	if b.set.RebalanceEvery < 0 || now.Before(b.rebalanceAt) {
		return nil
	}
	b.rebalanceAt = now.Add(b.set.RebalanceEvery)
	candidates := b.regions.candidates(b.shards.state)
	if !b.regions.isRecovered || len(candidates) == 0 {
		return nil
	}
	isPostponed := b.timePostponement(now)
	if isPostponed {
		if calmAt := b.hostsChangedAt.Add(b.set.RebalanceEvery); calmAt.After(now) {
			b.rebalanceAt = calmAt
		}
		return nil
	}
	var inProgress []string
	for _, s := range b.shards.sorted {
		if s.phase == starting || s.phase == handingOff {
			inProgress = append(inProgress, s.name)
		}
	}
	b.timeVersions(now, candidates)
	state := b.stateOf(candidates)
	state.Impatient = b.isOverdue
	moves := slices.Clone(b.strategy().Rebalance(state, inProgress))
	return slices.DeleteFunc(moves, func(name string) bool { return b.wouldReturn(name, candidates) })
}

// wouldReturn reports whether mixed versions would send a shard straight back to its host. It tries each
// move alone, so it does not judge a custom strategy, in which one shard may follow another of the round.
func (b *balancer) wouldReturn(name string, candidates []placement.Region) bool {
	s := b.shards.find(name)
	if s == nil || b.mixedSince.IsZero() || !followsVersions(b.set.Strategy) {
		return false
	}
	i := slices.IndexFunc(candidates, func(r placement.Region) bool { return r.ID == s.host })
	if i < 0 {
		return false
	}
	after := slices.Clone(candidates)
	after[i].Shards = slices.DeleteFunc(slices.Clone(after[i].Shards), func(other string) bool { return other == name })
	next, _ := b.allocate(s, after)
	return next == s.host
}

// avoidanceInRound returns what a shard avoids if the current round hands it off from this host.
//
// With pins, [placement.External] has dropped the moves that would return. It has tried them in one
// order, however, and the handoffs may end in another. The host must not get the shard back merely
// because another one has not arrived there yet. While versions are mixed, the host may be the only
// node that the shard is allowed to run on.
func (b *balancer) avoidanceInRound(host member.ID) avoidance {
	if len(b.pins.homes) == 0 || !b.mixedSince.IsZero() {
		return avoidance{}
	}
	return avoidance{node: host, among: b.regions.fit()}
}

// seeMembers notes when the possible hosts change.
func (b *balancer) seeMembers(now time.Time) {
	hosts := member.SelectIDs(b.members.view.Members, func(m member.Member) bool {
		return m.Status == member.Up && b.members.mayHost(m, b.set.Role)
	})
	if b.hosts != nil && !slices.Equal(b.hosts, hosts) {
		b.hostsChangedAt = now
	}
	b.hosts = hosts
}

// timePostponement reports whether a rebalance must wait for a rollout. It waits for at most RollOut.
func (b *balancer) timePostponement(now time.Time) (isPostponed bool) {
	if !b.isRollingOut(now) {
		b.postponedSince = time.Time{}
		return false
	}
	if b.postponedSince.IsZero() {
		b.postponedSince = now
	}
	return now.Before(b.postponedSince.Add(b.set.RollOut))
}

// isRollingOut reports whether a host has come or gone within the last interval, or whether a leaving
// or drained one still has shards.
func (b *balancer) isRollingOut(now time.Time) bool {
	if !b.hostsChangedAt.IsZero() && now.Before(b.hostsChangedAt.Add(b.set.RebalanceEvery)) {
		return true
	}
	return slices.ContainsFunc(b.members.view.Members, func(m member.Member) bool {
		return b.regions.isLeaving(m.ID) && len(b.shards.state.Shards(m.ID)) > 0
	})
}

// timeVersions records since when the candidates' versions have differed, and whether that is too long.
func (b *balancer) timeVersions(now time.Time, candidates []placement.Region) {
	first := b.versionOf(candidates[0].ID)
	isMixed := slices.ContainsFunc(candidates, func(r placement.Region) bool { return b.versionOf(r.ID) != first })
	switch {
	case !isMixed:
		b.mixedSince = time.Time{}
	case b.mixedSince.IsZero():
		b.mixedSince = now
	}
	b.isOverdue = isMixed && !now.Before(b.mixedSince.Add(b.set.RollOut))
}

// measured takes the load of a shard, if it comes from the shard's host.
func (b *balancer) measured(from member.ID, l protocol.Load) {
	if s := b.shards.find(l.Shard); s == nil || s.host != from {
		return
	}
	b.loads[l.Shard] = placement.Load{
		Messages: float64(l.Messages) / 1000, Bytes: float64(l.Bytes) / 1000,
		Over: time.Duration(min(l.Seconds, math.MaxInt32)) * time.Second,
	}
}

// moved keeps a shard's load as an estimate, which has not been measured on its new host.
func (b *balancer) moved(name string) {
	if load, ok := b.loads[name]; ok {
		load.Over = 0
		b.loads[name] = load
	}
}

func (b *balancer) versionOf(id member.ID) string { return b.members.get(id).AppVersion }

// stateOf returns the argument of the strategy.
func (b *balancer) stateOf(candidates []placement.Region) placement.State {
	view := b.members.view
	return placement.State{
		Regions: candidates, Members: view.Members, Unreachable: view.Unreachable, DataCenter: view.DataCenter,
		Homes: b.pins.homes, Loads: b.loads,
	}
}

// strategy returns the type's strategy, wrapped so that pins take precedence if there are any.
func (b *balancer) strategy() placement.Strategy {
	if _, isExternal := b.set.Strategy.(placement.External); isExternal || len(b.pins.homes) == 0 {
		return b.set.Strategy
	}
	return placement.External{Otherwise: b.set.Strategy}
}

// followsVersions reports whether [versions.Lowest] applies to a strategy. The others keep their own answers.
func followsVersions(s placement.Strategy) bool {
	if external, ok := s.(placement.External); ok {
		return external.Otherwise == nil || followsVersions(external.Otherwise)
	}
	return slices.Contains([]string{placement.LeastShards{}.Name(), placement.LeastLoad{}.Name(), placement.Together{}.Name()}, s.Name())
}
