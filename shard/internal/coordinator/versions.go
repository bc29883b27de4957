package coordinator

import (
	"slices"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/margin"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/shard/internal/versions"
)

// choose asks the strategy for a shard's next home. If that node has older code than the last host,
// choose asks again with only the nodes that [versions.Lowest] allows.
func (c *Core) choose(s *shard, candidates []placement.Region) (member.ID, bool) {
	state := c.placementState(candidates)
	id, ok := c.strategy(state).Allocate(state, s.name)
	last := s.lastHost
	if last.ID.IsZero() {
		last = c.crashed
	}
	isPinned := id.Address == state.Homes[s.name]
	isDowngrade := !last.ID.IsZero() && versions.Less(c.member(id).AppVersion, last.AppVersion)
	if !ok || isPinned || !isDowngrade || !followsVersions(c.set.Strategy) {
		return id, ok
	}
	hosts := make([]member.Member, len(candidates))
	for i, r := range candidates {
		hosts[i] = c.member(r.ID)
	}
	// A crashed host is no party any more by the time that its shards are placed.
	p := c.reign.parties[last.ID]
	isPlanned := p != nil && (p.leaving || c.reign.isOverdue)
	lowest := versions.Lowest(last, isPlanned, hosts)
	state.Regions = slices.DeleteFunc(slices.Clone(candidates), func(r placement.Region) bool {
		return versions.Less(c.member(r.ID).AppVersion, lowest)
	})
	return c.strategy(state).Allocate(state, s.name)
}

func (c *Core) member(id member.ID) member.Member {
	m, _ := c.view.Member(id)
	return m
}

// newestCrashed returns the member with the highest version among an earlier result and those that have
// gone without leaving. A member counts only while its version excludes some members and admits others.
func newestCrashed(newest member.Member, gone []margin.Departure, v *member.View) member.Member {
	counts := func(crashed member.Member) bool {
		lower := member.SelectIDs(v.Members, func(m member.Member) bool { return versions.Less(m.AppVersion, crashed.AppVersion) })
		return len(lower) > 0 && len(lower) < len(v.Members)
	}
	if !newest.ID.IsZero() && !counts(newest) {
		newest = member.Member{}
	}
	for _, d := range gone {
		hasCrashed := d.UpNumber != member.NeverUp && d.Status != member.Leaving && d.Status != member.Exiting
		isNewer := newest.ID.IsZero() || versions.Less(newest.AppVersion, d.AppVersion)
		if hasCrashed && isNewer && counts(d.Member) {
			newest = d.Member
		}
	}
	return newest
}

// followsVersions reports whether [versions.Lowest] applies to a strategy. The others keep their own answers.
func followsVersions(s placement.Strategy) bool {
	if external, ok := s.(placement.External); ok {
		return external.Otherwise == nil || followsVersions(external.Otherwise)
	}
	return slices.Contains([]string{placement.LeastShards{}.Name(), placement.LeastLoad{}.Name(), placement.Together{}.Name()}, s.Name())
}

// wouldReturn reports whether mixed versions would send a shard straight back to its home after a handoff.
func (c *Core) wouldReturn(s *shard, candidates []placement.Region) bool {
	home, _ := c.home(s)
	i := slices.IndexFunc(candidates, func(r placement.Region) bool { return r.ID == home.Node })
	if i < 0 || c.reign.mixed.IsZero() || !followsVersions(c.set.Strategy) {
		return false
	}
	after := slices.Clone(candidates)
	after[i].Shards = slices.DeleteFunc(slices.Clone(after[i].Shards), func(name string) bool { return name == s.name })
	next, _ := c.choose(s, after)
	return next == home.Node
}
