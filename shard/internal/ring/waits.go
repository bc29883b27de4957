package ring

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// Waits lists all that this node waits for, what is about the whole type first, then
// the shards in order.
func (c *Core) Waits() []protocol.Waiting {
	var waits []protocol.Waiting
	if !c.desk.failing.IsZero() {
		waits = append(waits, protocol.Waiting{Wait: c.desk.outage()})
	}
	for _, name := range sorting.Keys(c.shards) {
		for _, w := range c.Why(name) {
			if w.What != member.WaitStore { // said once
				waits = append(waits, protocol.Waiting{Shard: name, Wait: w})
			}
		}
	}
	return waits
}

// stay takes back what a drain began: this node takes part again.
func (c *Core) stay(now time.Time) {
	if c.view == nil {
		return
	}
	if c.leaving && !member.Leaves(c.view, c.self) {
		c.leaving = false
		c.assign()
		c.look(now)
	}
	c.order(protocol.Registered{Header: c.link.head()})
}

// Alone tells whether this node leaves and no other has a seat that could take what
// is here.
func (c *Core) Alone() bool {
	if !c.leaving || c.table.at.IsZero() {
		return false
	}
	return !slices.ContainsFunc(c.table.seats, func(s taken) bool {
		return s.Node != c.self && !s.Leaving && s.Agree == c.set.Agree && c.lives(s.Node)
	})
}
