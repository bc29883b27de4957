package region

import "time"

// Moving reports whether a shard is in a handoff that is still within its timeouts, and whose
// current host is reachable. Such a shard may have no home or no answering owner for a while.
func (c *Core) Moving(name string, now time.Time) bool {
	s := c.shards[name]
	switch {
	case s == nil || c.view == nil:
		return false
	case s.announced():
		// The waits for acknowledgements and for markers, that for an earlier backlog, and the drain.
		limit := 2*c.set.MarkTimeout + c.set.BacklogTimeout + c.set.HandOffTimeout
		return now.Sub(s.leavingSince) < limit && c.lives(s.leaving.Node) && c.view.Reachable(s.leaving.Node)
	case s.home == c.self:
		return s.tenancy != nil && !s.tenancy.await.IsZero()
	default:
		return !s.home.IsZero() && now.Before(s.opensBy) && c.view.Reachable(s.home)
	}
}

// announced reports whether the shard has no home because its latest host is handing it off.
func (s *shard) announced() bool {
	return s.home.IsZero() && s.leaving.Epoch == s.known && !s.leaving.Node.IsZero()
}
