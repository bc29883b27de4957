package message

import "github.com/troupe-go/troupe/internal/basics/member"

// A Holding has the unsettled messages that a leaving node has sent or queued for one shard.
type Holding struct {
	Sender member.ID // the node that has given out the tokens
	Owner  member.ID // the node at which the open messages are; it may be zero if there are none
	Shard  int
	Items  []Item // oldest first
}

// An Item is an encoded and charged message of a [Holding].
type Item struct {
	Message
	Token uint64 // zero unless the message is open at the owner
}
