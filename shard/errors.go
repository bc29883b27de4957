package shard

import (
	"fmt"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard/internal/authority"
	"github.com/troupe-go/troupe/shard/internal/control"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/fence"
	"github.com/troupe-go/troupe/shard/internal/shardid"
)

const (
	// ErrJoined: the type was joined before on this node.
	ErrJoined = actor.Error("shard: type already joined on this node")
	// ErrEnded: this node has ended, so it takes no messages any more.
	ErrEnded = control.ErrEnded
	// ErrNoID refuses an empty entity id.
	ErrNoID = actor.Error("shard: empty entity id")
	// ErrShardNumber: ShardOf gave a number that is not a shard, or panicked.
	ErrShardNumber = shardid.ErrShardNumber
	// ErrDisagree: two nodes declare the type differently. What waits for a home on
	// the one that the coordinator, or the oldest seat of a ring, does not agree with is
	// dropped with it, and what is told there is refused. Start it with the Shards, ShardOf
	// and Ring of the others; its log has both declarations.
	ErrDisagree = actor.Error("shard: nodes disagree on Shards, ShardOf or Ring")
	// ErrNoStore: the node has no store in which entities could keep anything. Set
	// troupe.Config.Store on all nodes that host the type.
	ErrNoStore = actor.Error("shard: the node has no store")
	// ErrNotEntity: the actor is no entity, so that no shard's owner may write for it.
	ErrNotEntity = actor.Error("shard: the actor is not an entity")
	// ErrRemembered: the store has the entities of the type by other Shards or another
	// ShardOf than are declared, so that each might be started twice. Declare what is
	// stored, or give the type another Name.
	ErrRemembered = actor.Error("shard: entities are remembered by another division into shards")
	// ErrRememberFull: a shard has so many remembered entities that the store takes no
	// more: about 400,000 with ids of 40 bytes. Use more Shards under another Name.
	ErrRememberFull = actor.Error("shard: no more entities can be remembered in the shard")
	// ErrRememberLong: the id is longer than 2 KiB, so that it could never be stored that
	// the entity is to be remembered. Use shorter ids, such as a hash of what they are now.
	ErrRememberLong = actor.Error("shard: the id is too long to be remembered")
	// ErrPoison: ten owners of the shard in a row have got the message, and ended
	// before they had confirmed it. It may be what ended them, so nobody gets it any more.
	ErrPoison = actor.Error("shard: ten owners have ended with the message")
	// ErrHops: a message was passed on by too many nodes, none of which was its
	// home. Homes were moving faster than the news of them; it is safe to retry.
	ErrHops = actor.Error("shard: passed on too often")
	// ErrHomeless: no home of its shard was known for [Type.DeliverWithin]. It was not
	// sent; it is safe to retry.
	ErrHomeless = actor.Error("shard: no home of its shard was known in time")
	// ErrUnconfirmed: it was sent, and nothing was heard of its owner for
	// [Type.DeliverWithin]. Perhaps it was handled.
	ErrUnconfirmed = actor.Error("shard: its owner has not confirmed it in time")
)

// A FullError refuses a message because too many wait on this node already.
// errors.Is finds [actor.ErrFull] in it. Sending later helps; so does a higher limit.
type FullError struct {
	To      string // the entity
	Limit   int    // messages
	Setting string // that names the limit
	Bytes   int64  // the byte limit, if that is the one reached; otherwise 0
}

func (e *FullError) Error() string {
	if e.Bytes > 0 {
		return fmt.Sprintf("tell %s: buffered messages on this node are at their limit of %d bytes (%s): %v", e.To, e.Bytes, e.Setting, actor.ErrFull)
	}
	return fmt.Sprintf("tell %s: %d messages wait on this node for a home, an entity or a confirmation (%s): %v", e.To, e.Limit, e.Setting, actor.ErrFull)
}

// Unwrap makes errors.Is(err, actor.ErrFull) hold.
func (e *FullError) Unwrap() error { return actor.ErrFull }

const (
	// ErrNoShard: the type has no such shard.
	ErrNoShard = authority.ErrNoShard
	// ErrUnfit: the node cannot take the shard; the text says why.
	ErrUnfit = authority.ErrUnfit
	// ErrUnsettled: the shard has no home that it could leave, or is on its way
	// already; the text says what it waits for.
	ErrUnsettled = authority.ErrUnsettled
	// ErrUndecided: nobody decides where the type's shards live at the moment, or who
	// does has just changed. Try again.
	ErrUndecided = authority.ErrUndecided
	// ErrNotJoined: the type was not joined on the node asked.
	ErrNotJoined = actor.Error("shard: type not joined there")
	// ErrComputed: with a ring every node computes where shards live, so nobody can
	// wish one to a node. Give nodes other weights, or release the shard.
	ErrComputed = authority.ErrComputed
)

// ErrLayout reports that a type's state is stored under another shard count or shard function
// than the type declares, so its entities would not find it. The error names both. Leave Shards
// unset to adopt the stored count, declare what is stored, or give the type another Name.
const ErrLayout = fence.ErrLayout

// ErrEnvelope reports a received frame that this version cannot parse.
const ErrEnvelope = envelope.ErrEnvelope
