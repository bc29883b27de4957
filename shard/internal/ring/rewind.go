package ring

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// After a restore or an asynchronous failover, the store may show an earlier owner of a shard, and
// grant epochs for the second time. Regions ignore such an epoch. So its owner releases the lock,
// and the shard is locked again until its epoch exceeds every one that a node has seen.

// rewound reports whether the table shows a lock of owner that precedes what this node knew of the
// shard before it asked for the table.
func (c *Core) rewound(s *shard, l Lock, owner member.ID) bool {
	if owner.IsZero() || !s.latest.heard.Before(c.table.asked) {
		return false
	}
	return l.Epoch.Less(s.latest.epoch) || l.Epoch == s.latest.epoch && owner != s.latest.node && owner != c.self
}

// revoke makes the owner of a rewound lock release it. Another node does so once it has heard of a
// later epoch.
func (c *Core) revoke(now time.Time, s *shard, l Lock, owner member.ID) {
	if l.Token == c.seat.token {
		c.stray(now, s, l)
		return
	}
	next := protocol.Epoch{Term: s.latest.epoch.Term, N: s.latest.epoch.N + 1}
	c.say(owner, protocol.ShardsOffered{Shards: []protocol.Assignment{{Tenure: s.at(next)}}})
}

// used reports whether the store has granted an epoch that is not new. Locking again only counts
// within a term, so the next request also restores a term that the store has lost.
func (c *Core) used(s *shard, epoch protocol.Epoch) bool {
	highest := protocol.Later(s.spent, s.latest.epoch)
	if epoch.Term < highest.Term {
		c.desk.minTerm = max(c.desk.minTerm, highest.Term+1)
	}
	return !highest.Less(epoch)
}
