package placement

import (
	"slices"

	"github.com/troupe-go/troupe/internal/basics/appversion"
	"github.com/troupe-go/troupe/internal/basics/member"
)

// newest are the servers of the newest version: all, unless there is a roll-out.
func newest(servers []server) []server {
	if !slices.ContainsFunc(servers, func(s server) bool { return s.version != servers[0].version }) {
		return servers
	}
	compare := func(a, b server) int { return appversion.Of(a.version).Compare(appversion.Of(b.version)) }
	top := slices.MaxFunc(servers, compare)
	return slices.DeleteFunc(slices.Clone(servers), func(s server) bool { return compare(s, top) < 0 })
}

// rollOut assigns while some servers are still to be replaced. All keep what they
// hold, and the new ones share what the old ones do not hold: so a new server gets
// what it will have in the end from the old one that it replaces.
func rollOut(g Group, servers, fresh []server, holders []member.Address) []member.Address {
	old := make(map[member.Address]bool, len(servers))
	for _, s := range servers {
		old[s.address] = true
	}
	for _, s := range fresh {
		old[s.address] = false
	}
	homes := g.homeless()
	rest := len(homes)
	for shard, holder := range holders {
		if old[holder] {
			homes[shard] = holder
			rest--
		}
	}
	spread(g, homes, rest, fresh, holders)
	for shard, holder := range holders {
		if _, stays := old[holder]; stays {
			homes[shard] = holder
		}
	}
	return homes
}
