package coordinator

import "slices"

// Check passes each invariant of the core to require, with the shard that it concerns, if any. The
// simulation calls it after every step.
func (c *Core) Check(require func(holds bool, shard, invariant string)) {
	r := c.reign
	if r == nil {
		return
	}
	require(c.Coordinator() == c.self, "", "only the oldest eligible member has a term")
	for _, s := range r.sorted {
		h, allocated := c.home(s)
		p := r.parties[h.Node]
		_, waits := r.wanted[s.name]
		require(!allocated || p != nil && p.answered && !p.proxy && !s.epoch.IsZero(), s.name, "a home is a registered host, and has an epoch")
		require(!allocated || !waits, s.name, "a shard that waits for a home has none")
		require(s.move == nil || allocated && s.started, s.name, "only a started shard is handed off")
		require(!r.inTransit(s) || slices.Contains(r.active.Listed(), s), s.name, "a shard in transit is on the work list")
	}
}
