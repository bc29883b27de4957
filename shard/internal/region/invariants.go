package region

import "slices"

// UnlessRestored is the one invariant that a restored store can break. A later epoch can then be
// refused here while the entities of an earlier one are still being stopped.
const UnlessRestored = "a hosted epoch is above every one that has ended here"

// Check passes each invariant of the core to require, with the shard that it concerns, if any. The
// simulation calls it after every step.
func (c *Core) Check(require func(holds bool, shard, invariant string)) {
	hosted := 0
	for _, s := range c.shards.sorted {
		r, h := &s.route, s.hosting
		require(r.home != c.node.self || h != nil && !h.isStopping(), s.name, "a route to this node implies a host that has not begun to drain")
		require(r.home.IsZero() != (r.state == flushing || r.state == open), s.name, "a route has a home exactly while it is flushing or open")
		require(!s.needsTick() || slices.Contains(c.shards.active.Listed(), s), s.name, "a shard that waits is on the work list")
		if h != nil {
			hosted++
			require(h.stage != draining || h.isOpen(), s.name, "a shard drains only after the previous host's backlog")
			require(s.ended.Less(h.tenure.Epoch), s.name, UnlessRestored)
		}
	}
	require(hosted == c.node.hosted, "", "every hosted shard is counted")
}
