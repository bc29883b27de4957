package locate

import (
	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/shard/internal/outbound"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// An Answer is that of a member to a [Locator].
type Answer struct {
	From       troupe.ID
	DataCenter string
	AtMostOnce bool        // the members' Delivery, which applies to call-only nodes too
	Gone       []GoneOwner // those of the owners in the question that can no longer settle messages here
	Shards     []Location  // without those whose home is still unknown
	Moving     []int       // those of the others whose handoff is within its timeouts
}

// A Location says where a call-only node sends the messages of one shard.
type Location struct {
	Shard int
	Home  troupe.ID
	Epoch protocol.Epoch
}

// A GoneOwner is a node that is no living member of the answering member's data center, or has lost its ring lease.
type GoneOwner struct {
	Node troupe.ID
	Fate outbound.Fate
}
