package shard

import (
	"fmt"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard/internal/authority"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/fence"
	"github.com/troupe-go/troupe/shard/internal/host"
	"github.com/troupe-go/troupe/shard/internal/message"
	"github.com/troupe-go/troupe/shard/internal/shardid"
)

const (
	// ErrJoined means that the type was joined before on this node.
	ErrJoined = actor.Error("shard: type already joined on this node")
	// ErrEnded means that this node has ended, so it takes no messages any more.
	ErrEnded = message.ErrEnded
	// ErrNoID refuses an empty entity id.
	ErrNoID = actor.Error("shard: empty entity id")
	// ErrLongID refuses an entity ID of more than [MaxID] bytes.
	ErrLongID = actor.Error("shard: entity id too long")
	// ErrShardNumber means that ShardOf gave a number that is not a shard, or panicked.
	ErrShardNumber = shardid.ErrShardNumber
	// ErrDisagree means that nodes declare the type differently. The node that differs from the
	// placement authority drops its buffered messages and refuses new ones. Restart it with the
	// Shards, ShardOf and Ring of the others; its log shows both declarations.
	ErrDisagree = actor.Error("shard: nodes disagree on Shards, ShardOf or Ring")
	// ErrNoStore means that the node has no store. Set troupe.Config.Store on every node that hosts
	// the type.
	ErrNoStore = host.ErrNoStore
	// ErrNotEntity means that the actor is not an entity.
	ErrNotEntity = actor.Error("shard: the actor is not an entity")
	// ErrRemembered means that remembered entities are stored under another Shards or ShardOf, so
	// they could start twice. Declare the stored values, or use another Name.
	ErrRemembered = actor.Error("shard: entities are remembered by another division into shards")
	// ErrRememberFull means that a shard has so many remembered entities that the store takes no
	// more: about 400,000 with ids of 40 bytes. Use more Shards under another Name.
	ErrRememberFull = host.ErrRememberFull
	// ErrRememberLong means that an ID exceeds the 2 KiB that Remember can store. Use shorter IDs,
	// such as hashes.
	ErrRememberLong = actor.Error("shard: the id is too long to be remembered")
	// ErrPoison marks a possible poison message, dropped after ten owners crashed or became
	// unreachable before they acknowledged it.
	ErrPoison = message.ErrPoison
	// ErrHomeless means that the shard had no known home for [Type.DeliverWithin]. The message was
	// not sent, and it is safe to retry.
	ErrHomeless = message.ErrHomeless
	// ErrUnconfirmed means that a sent message was not acknowledged and its owner was silent for
	// [Type.DeliverWithin]. It may have been handled.
	ErrUnconfirmed = message.ErrUnconfirmed
)

// A FullError is backpressure: this node's buffer is full. It wraps [actor.ErrFull]. Retry later,
// use TellWait, or raise the limit.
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
	return fmt.Sprintf("tell %s: %d messages are buffered or unacknowledged on this node (%s): %v", e.To, e.Limit, e.Setting, actor.ErrFull)
}

// Unwrap makes errors.Is(err, actor.ErrFull) hold.
func (e *FullError) Unwrap() error { return actor.ErrFull }

const (
	// ErrNoShard means that the type has no such shard.
	ErrNoShard = authority.ErrNoShard
	// ErrUnfit means that the node is not eligible for the shard; the text says why.
	ErrUnfit = authority.ErrUnfit
	// ErrUnsettled means that the shard is unallocated or already moving.
	ErrUnsettled = authority.ErrUnsettled
	// ErrUndecided means that the type has no placement authority at the moment. Retry.
	ErrUndecided = authority.ErrUndecided
	// ErrNotJoined means that the type was not joined on the node asked.
	ErrNotJoined = actor.Error("shard: type not joined there")
	// ErrComputed means that the operation is unsupported with a ring. Change the nodes' weights,
	// or release the shard.
	ErrComputed = authority.ErrComputed
)

// ErrLayout reports that a type's state is stored under another shard count or shard function
// than the type declares. The error names both values. Leave Shards unset to adopt the stored count,
// declare what is stored, or stop all nodes and run "troupe reshard". It is also returned while that
// command is unfinished, and by a node that has missed it, which must restart.
const ErrLayout = fence.ErrLayout

// ErrEnvelope reports a received frame that this version cannot parse.
const ErrEnvelope = envelope.ErrEnvelope
