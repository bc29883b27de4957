package region

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// spare begins or ends a time in which this node hosts nothing and goes on
// routing. The authority is reminded of a drain even if nothing is hosted here, because it would
// otherwise stop shards elsewhere to move them here. It is reminded of the end until it confirms.
func (c *Core) spare(now time.Time, on bool) {
	if c.spared == on {
		return
	}
	c.spared, c.staying = on, !on
	c.leaveDue, c.beatAt, c.idleGap = now, now, 0
}

func (c *Core) hosts() bool { return c.hosted > 0 }

// remind tells the coordinator that this node gives its shards away, or that it takes shards again.
// It does so at most once in each retry interval. A completed drain can last for days, so its
// reminders become rare.
func (c *Core) remind(now time.Time, word protocol.RegionMessage) {
	if !c.Registered() || now.Before(c.leaveDue) {
		return
	}
	gap := c.set.Retry
	if c.spared && !c.leaving && !c.hosts() {
		gap = max(gap, timing.Double(c.idleGap, protocol.MaxDrainCheck))
		c.idleGap = gap
	}
	c.leaveDue = now.Add(gap)
	c.say(c.link.obeyed, word)
}
