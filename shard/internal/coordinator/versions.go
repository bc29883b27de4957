package coordinator

import (
	"slices"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/margin"
	"github.com/troupe-go/troupe/placement"
)

// choose asks the strategy for a shard's next home. A strategy that prefers the newest version turns
// to older nodes once the newer ones are full. A shard that newer code has already hosted is exempt
// from that, because it may have runs that older code cannot execute, or fields that it would erase.
func (c *Core) choose(s *shard, candidates []placement.Region) (member.ID, bool) {
	state := c.placementState(candidates)
	id, ok := c.strategy(state).Allocate(state, s.name)
	isPinned := id.Address == state.Homes[s.name]
	if !ok || isPinned || !c.isDowngrade(s, id) || !prefersNewest(c.set.Strategy) {
		return id, ok
	}
	state.Regions = slices.DeleteFunc(slices.Clone(candidates), func(r placement.Region) bool { return c.isDowngrade(s, r.ID) })
	if len(state.Regions) == 0 {
		return id, ok
	}
	return c.strategy(state).Allocate(state, s.name)
}

// isDowngrade reports whether a node has older code than the shard's last host. If this term knows of
// no host, any departed member may have been it.
func (c *Core) isDowngrade(s *shard, to member.ID) bool {
	m, _ := c.view.Member(to)
	if !s.lastHost.ID.IsZero() {
		return upgrades(s.lastHost, m.AppVersion, c.view)
	}
	return slices.ContainsFunc(c.departed, func(host member.Member) bool { return upgrades(host, m.AppVersion, c.view) })
}

// upgrades reports whether a host has joined as an upgrade from a version. A lower version is instead
// taken for a rollback if all its members have joined after that host.
func upgrades(host member.Member, from string, v *member.View) bool {
	predatesHost := func(m member.Member) bool { return m.AppVersion == from && m.CompareAge(host) < 0 }
	if from == host.AppVersion || !slices.ContainsFunc(v.Members, predatesHost) {
		return false
	}
	before, _ := placement.ParseVersion(from) // a node does not start with an invalid one
	after, _ := placement.ParseVersion(host.AppVersion)
	return before.Compare(after) < 0
}

// withDepartures keeps the youngest departed member of each version, while older code is still present.
func withDepartures(departed []member.Member, gone []margin.Departure, v *member.View) []member.Member {
	for _, d := range gone {
		i := slices.IndexFunc(departed, func(m member.Member) bool { return m.AppVersion == d.AppVersion })
		switch {
		case d.UpNumber == member.NeverUp: // it has hosted nothing
		case i < 0:
			departed = append(departed, d.Member)
		case departed[i].CompareAge(d.Member) < 0:
			departed[i] = d.Member
		}
	}
	return slices.DeleteFunc(departed, func(host member.Member) bool {
		return !slices.ContainsFunc(v.Members, func(m member.Member) bool { return upgrades(host, m.AppVersion, v) })
	})
}

func prefersNewest(s placement.Strategy) bool {
	if external, ok := s.(placement.External); ok {
		return external.Otherwise == nil || prefersNewest(external.Otherwise)
	}
	return s.Name() == placement.LeastShards{}.Name() || s.Name() == placement.LeastLoad{}.Name()
}

// wouldReturn reports whether mixed versions would send a shard straight back to its home after a handoff.
func (c *Core) wouldReturn(s *shard, candidates []placement.Region) bool {
	home, _ := c.home(s)
	i := slices.IndexFunc(candidates, func(r placement.Region) bool { return r.ID == home.Node })
	if i < 0 || c.reign.mixed.IsZero() || !prefersNewest(c.set.Strategy) {
		return false
	}
	after := slices.Clone(candidates)
	after[i].Shards = slices.DeleteFunc(slices.Clone(after[i].Shards), func(name string) bool { return name == s.name })
	next, _ := c.choose(s, after)
	return next == home.Node
}
