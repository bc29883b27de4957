package coordinator

import "slices"

// Check passes each invariant of the core to require, with the shard that it concerns, if any. The
// simulation calls it after every step.
func (c *Core) Check(require func(holds bool, shard, invariant string)) {
	t := c.term
	leads := c.candidacy.state == leading || c.candidacy.state == leadingUnconfirmed
	require(leads == (t != nil), "", "a node has a term exactly while it leads")
	if t == nil {
		return
	}
	require(c.Coordinator() == c.self, "", "only the oldest eligible member has a term")
	for _, s := range t.shards.sorted {
		home, isAllocated := t.shards.state.Home(s.name)
		r := t.regions.byID[home]
		_, isWanted := t.shards.wanted[s.name]
		require(home == s.host && isAllocated == (s.phase != unallocated), s.name, "a shard agrees with the State on its home")
		require(!isAllocated || r != nil && r.hasReported() && !r.isProxy() && !s.epoch.IsZero(), s.name, "a home is a registered host, and has an epoch")
		require(!isAllocated || !isWanted, s.name, "a shard that waits for a home has none")
		require((s.handoff != nil) == (s.phase == handingOff), s.name, "a shard has a handoff exactly while it is handed off")
		require(!s.isInTransit() || slices.Contains(t.shards.active.Listed(), s), s.name, "a shard in transit is on the work list")
	}
}
