package region

import "slices"

// UnlessRestored is the one invariant that a restored store can break. A later epoch can then be
// refused here while the entities of an earlier one are still being stopped.
const UnlessRestored = "a hosted epoch is above every one that has ended here"

// Check passes each invariant of the core to require, with the shard that it concerns, if any. The
// simulation calls it after every step.
func (c *Core) Check(require func(holds bool, shard, invariant string)) {
	for _, s := range c.sorted {
		t := s.tenancy
		require(s.home != c.self || t != nil && t.stage < draining, s.name, "a route to this node implies a host that has not begun to drain")
		require(s.home.IsZero() || !s.wanted && !s.stale, s.name, "only a shard without a home asks for one")
		require(!s.home.IsZero() || !s.flushing, s.name, "only a shard with a home is flushed")
		require(t == nil || t.stage != draining || t.await.IsZero(), s.name, "a shard drains only after the previous host's backlog")
		require(t == nil || s.ended.Less(t.epoch), s.name, UnlessRestored)
		require(!s.waits() || slices.Contains(c.active.Listed(), s), s.name, "a shard that waits is on the work list")
	}
}
