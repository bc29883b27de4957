package message

import "github.com/troupe-go/troupe/actor"

// The reasons for which a message is dropped. Package shard documents them.
const (
	DropExpired     = "ask expired while it waited"
	DropFull        = "buffer full"
	DropStart       = "entity did not start"
	DropEnded       = "node ended"
	DropUnsent      = "could not be sent"
	DropMessage     = "message not understood"
	DropDisagree    = "nodes disagree on the shard"
	DropHomeless    = "no home known in time"
	DropPoison      = "not confirmed by any of too many owners"
	DropUnconfirmed = "not confirmed by its owner"
)

// These reasons are only counted. DropBack and DropLate do not mean that a message was lost.
const (
	DropBack      = "not taken, and sent again later"
	DropEnvelope  = "envelope not understood"
	DropLate      = "not put in order, but handled at once"
	DropLateReply = "late reply"
	DropReply     = "reply not sent"
	DropReplyLost = "reply lost with a former owner"
)

// The errors of dropped messages. Package shard documents them.
const (
	ErrEnded       = actor.Error("shard: this node has ended")
	ErrPoison      = actor.Error("shard: ten owners have ended with the message")
	ErrHomeless    = actor.Error("shard: no home of its shard was known in time")
	ErrUnconfirmed = actor.Error("shard: its owner has not confirmed it in time")
)
