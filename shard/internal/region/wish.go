package region

import "github.com/troupe-go/troupe/shard/internal/protocol"

// keep notes where somebody outside wants a shard, for the next coordinator, and
// confirms it: only what all regions keep outlasts the coordinator's node.
func (c *Core) keep(w protocol.Pin) {
	if !c.set.Exists(w.Shard) {
		return // and so the wishes are bounded
	}
	if c.wishes[w.Shard].At.Less(w.At) {
		c.wishes[w.Shard] = w
	}
	kept := c.wishes[w.Shard]
	c.say(c.link.obeyed, protocol.PinsKept{Kept: []protocol.Tenure{{Shard: w.Shard, Epoch: kept.At}}})
}
