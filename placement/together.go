package placement

import (
	"cmp"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/appversion"
	"github.com/troupe-go/troupe/internal/basics/member"
)

// Together keeps the entities of several types on the same node, so that their calls and transactions
// do not cross the network. Give it to each of those types, and host them on the same nodes.
//
// Without a Group, one node hosts all their entities, and has all their memory and CPU load. The other
// nodes forward calls, and take over when it leaves or crashes.
//
// Each type moves by itself, so the types can be apart for a while. That affects only their speed.
type Together struct {
	// Group returns the group of an entity ID, such as its tenant. Each group then lives on one node, and
	// the groups spread over the nodes by a hash. The types must have the same number of shards.
	//
	// Group takes the place of the type's ShardOf, so it must be pure and accept any ID. To add, change
	// or remove it for a type with stored data, stop all nodes and run "troupe reshard".
	Group func(id string) string
}

// Name is "together".
func (Together) Name() string { return "together" }

// Allocate returns the oldest node. While versions differ, it is the oldest one of the highest version
// that has shards, or of the highest version if none has any. With a Group, Allocate instead returns the
// node whose address has the highest hash with the shard (rendezvous hashing).
func (t Together) Allocate(s State, shard string) (region member.ID, ok bool) {
	hosts := t.hosts(s)
	if len(hosts) == 0 {
		return s.mostSuitable()
	}
	return rendezvous(hosts, shard), true
}

// Rebalance returns all shards that are not where Allocate would put them. It moves them in one round,
// because transactions are slow until the last one has arrived.
func (t Together) Rebalance(s State, inProgress []string) (moves []string) {
	hosts := t.hosts(s)
	if len(hosts) == 0 || s.Hold() != "" {
		return nil
	}
	for _, r := range s.Regions {
		for _, shard := range r.Shards {
			if rendezvous(hosts, shard) != r.ID && !slices.Contains(inProgress, shard) {
				moves = append(moves, shard)
			}
		}
	}
	return moves
}

// hosts returns the regions that should have shards. Once all nodes have one version, the result
// depends only on the members, so the coordinators of all types agree without a message.
func (t Together) hosts(s State) []candidate {
	staying := slices.DeleteFunc(slices.Collect(s.candidates()), candidate.going)
	if t.Group != nil || len(staying) == 0 {
		return staying
	}
	// A newer node gets nothing until the present host has gone. Otherwise a canary would get the shards
	// that are first used after its start, and would split the types.
	inUse := map[appversion.Version]int{} // 1 for a version that has unpinned shards
	for _, c := range staying {
		if slices.ContainsFunc(c.Shards, func(shard string) bool { return s.Homes[shard] != c.ID.Address }) {
			inUse[c.version] = 1
		}
	}
	return []candidate{slices.MaxFunc(staying, func(a, b candidate) int {
		first, _ := member.Find(s.Members, a.ID)
		second, _ := member.Find(s.Members, b.ID)
		return cmp.Or(inUse[a.version]-inUse[b.version], a.version.Compare(b.version), second.CompareAge(first))
	})}
}

func rendezvous(hosts []candidate, shard string) member.ID {
	return slices.MaxFunc(hosts, func(a, b candidate) int { return cmp.Compare(a.affinity(shard), b.affinity(shard)) }).ID
}
