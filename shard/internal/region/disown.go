package region

import (
	"time"

	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// disowned ends a tenure that the store does not let write any more: another
// node owns the shard by a higher epoch, whether or not its authority has said so
// here. What its entities leave goes on to the next home like any carry.
//
// An epoch of a higher term than that of the obeyed coordinator is one whose
// coordinator nobody here has heard of, such as that of the cluster's life before
// all nodes were stopped. No term below it can own anything, so the coordinator is
// told, and claims a higher one.
func (c *Core) disowned(now time.Time, in Fenced) {
	s := c.shard(in.Shard)
	t := s.tenancy
	if t == nil || t.epoch != in.Epoch || t.stage == killed {
		return
	}
	s.hear(in.Highest)
	c.tell(ShardFenced(in))
	c.kill(now, s)
	c.link.floor = max(c.link.floor, in.Highest.Term)
	c.refuseLow()
}

// termNeeded returns the lowest term that a coordinator needs before a region can accept its epochs
// for a shard, or zero if counting on from the offered epoch will do. known is the highest epoch of
// the shard that the region has heard of.
//
// A coordinator answers a refused epoch with the next one at once. If it cannot get above known in
// that way, it must be told, or the two would exchange offers and refusals without end.
func termNeeded(offered, known protocol.Epoch) uint64 {
	switch {
	case offered.Term < known.Term:
		return known.Term
	case offered.Less(known) && offered.N>>protocol.CountBits != known.N>>protocol.CountBits:
		return known.Term + 1 // two coordinators have had this term, and one had not got it from the store
	}
	return 0
}

// refuseLow tells the obeyed coordinator, if its term is below one that the store
// has heard of, to take a higher one. It is told again whenever that coordinator
// gives what can be nobody's.
func (c *Core) refuseLow() {
	if c.link.term < c.link.floor {
		c.say(c.link.obeyed, c.refusal())
	}
}
