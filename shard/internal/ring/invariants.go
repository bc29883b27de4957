package ring

// Check passes each invariant of the core to require, with the shard that it concerns, if any. The
// simulation calls it after every step.
func (c *Core) Check(require func(holds bool, shard, invariant string)) {
	moving := 0
	for _, s := range c.sorted {
		_, acquiring := c.desk.taking[s.name]
		_, releasing := c.desk.giving[s.name]
		locked := !s.lock.IsZero()
		require(c.seat.token != 0 || !locked && !acquiring, s.name, "a lock is held or acquired only under a lease")
		require(!c.leaving || !acquiring, s.name, "a leaving node acquires no lock")
		require(!(locked && acquiring) && (locked || !releasing), s.name, "only a free lock is acquired, and only a held one is released")
		require(!locked || releasing || s.spent.Less(s.lock), s.name, "a lock in use is above every epoch that this node has released or lost")
		require(s.move == nil || locked && s.started && s.told == s.lock, s.name, "a handoff exists only for a shard that runs under the present lock")
		require(!s.settled() || !s.wanted, s.name, "the region does not wait for the home of a shard that runs here")
		if s.move != nil {
			moving++
		}
	}
	require(moving == c.moving, "", "every handoff is counted")
}
