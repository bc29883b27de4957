package ring

import (
	"slices"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/versions"
)

// A choice has the two assignments between which a ring chooses while its versions differ. All slices
// but the members are indexed by shard.
type choice struct {
	members   []member.Member // those that can take a shard
	holders   []member.Address
	hosts     []lastHost       // zero for a shard that must follow the preference
	preferred []member.Address // with the preference for the newest version
	even      []member.Address // without it
}

// A lastHost is what this node knows of the latest node that has held a shard.
type lastHost struct {
	member.Member
	isLeaving bool
}

// homes returns the preferred assignment, unless that would crowd a runner. In that case, each shard that
// needs a new host goes to its even home, if [versions.Lowest] allows that. Running shards stay in place.
func (c choice) homes() []member.Address {
	c.hosts = c.hosts[:min(len(c.hosts), len(c.preferred), len(c.even))] // a custom assigner may return fewer
	if !c.crowds() {
		return c.preferred
	}
	homes := slices.Clone(c.preferred)
	for n, last := range c.hosts {
		if last.ID.IsZero() || homes[n] == c.holders[n] {
			continue
		}
		lowest := versions.Lowest(last.Member, last.isLeaving, c.members)
		isAllowedHome := func(m member.Member) bool { return m.Address == c.even[n] && !versions.Less(m.AppVersion, lowest) }
		if slices.ContainsFunc(c.members, isAllowedHome) {
			homes[n] = c.even[n]
		}
	}
	return homes
}

// crowds reports whether the preference would raise a runner above one and a half shares. Shards
// without a known host do not count, because a lazy ring may never need them.
func (c choice) crowds() bool {
	gets, has, share := map[member.Address]int{}, map[member.Address]int{}, map[member.Address]int{}
	for n, last := range c.hosts {
		has[c.holders[n]]++
		share[c.even[n]]++
		if !last.ID.IsZero() {
			gets[c.preferred[n]]++
		}
	}
	return slices.ContainsFunc(c.members, func(m member.Member) bool {
		return gets[m.Address] > max(has[m.Address], 2+3*share[m.Address]/2)
	})
}
