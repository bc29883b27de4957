package control

import (
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// publishPeers records the hosts, the coordinator, and the nodes that the given waits name.
func (c *Loop) publishPeers(now time.Time, waiting []protocol.Waiting) {
	ids := slices.Concat(c.region.Peers(), c.authority.Awaited())
	for _, w := range waiting {
		for _, on := range w.Wait.On {
			ids = append(ids, on.Node)
		}
	}
	// The region forgets its routes to a downed host, whose shards stay unavailable for the margin.
	for _, peer := range c.Peers() {
		if c.isDown(peer.ID) || now.Before(c.marginEnd(peer.ID).Add(observe.RemovalLag)) {
			ids = append(ids, peer.ID)
		}
	}
	sorting.Func(ids, troupe.ID.Compare)
	var peers []observe.Peer
	for _, id := range slices.Compact(ids) {
		if id != c.self && !id.IsZero() {
			peers = append(peers, observe.Peer{ID: id, MarginEnd: c.marginEnd(id)})
		}
	}
	c.peers.Store(&peers)
}

// marginEnd also knows a margin that the authority has forgotten since the last publication.
func (c *Loop) marginEnd(id troupe.ID) time.Time {
	end := c.authority.MarginEnd(id)
	for _, peer := range c.Peers() {
		if peer.ID == id && end.IsZero() {
			return peer.MarginEnd
		}
	}
	return end
}

// isDown uses the view that the cores have seen, because a margin begins only with that.
func (c *Loop) isDown(id troupe.ID) bool {
	return member.StatusIn(c.seen, id) == troupe.Down
}
