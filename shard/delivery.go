package shard

import (
	"context"
	"strconv"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/shard/internal/inbound"
)

// Delivery is the guarantee for messages that cross nodes. A message for an entity on the same node
// goes straight into its mailbox and is lost only if that node crashes.
type Delivery uint8

const (
	// AtLeastOnce is the default. The sending node keeps a message until it is acknowledged, and
	// redelivers it after a link failure or a crash of the owner. A message is acknowledged when
	// its handler returns, even with an error, or when a Loop asks for the next one. A broken link or a
	// graceful move repeats nothing; after a crash a handler may see a message twice (see
	// [InHand]). Order per sender and entity is kept.
	//
	// A message is lost if its sending node crashes. It becomes a dead letter if no owner responds
	// for [Type.DeliverWithin], or ten owners fail before they acknowledge it.
	AtLeastOnce Delivery = iota
	// AtMostOnce never repeats a message that an owner may have handled. If that owner crashes or
	// loses the shard, the message becomes a dead letter instead.
	AtMostOnce
)

// String names the class.
func (d Delivery) String() string {
	if d == AtMostOnce {
		return "at most once"
	}
	return "at least once"
}

// A MessageID identifies a message sent [AtLeastOnce]. It is the same in every redelivery.
type MessageID struct {
	Sender troupe.ID // the sending node
	Shard  string    // of the entity
	Number uint64    // counts the messages of the sender for the shard, from 1
}

// InHand returns the ID of the message that the calling entity is handling; c is its context or
// derived from it. repeat reports that an earlier owner may have handled the message. To
// deduplicate redeliveries, store the ID in the same write as the result. ok is false for a message
// sent on this node, which is not redelivered. Call InHand only from the handler.
func InHand(c context.Context) (id MessageID, repeat, ok bool) {
	cell, ok := extension.CurrentCell(c).(interface{ Receipt() extension.Receipt })
	if !ok {
		return MessageID{}, false, false
	}
	q, ok := cell.Receipt().(*inbound.Request)
	if !ok {
		return MessageID{}, false, false
	}
	sender, shard, number, ok := q.Identity()
	if !ok {
		return MessageID{}, false, false
	}
	return MessageID{Sender: sender, Shard: strconv.Itoa(shard), Number: number}, q.IsRepeat(), true
}

// Unread is the dead letter for an undecodable message, such as one that only a newer version
// knows. If it was an ask, the caller has received Err.
type Unread struct {
	From    troupe.ID // the node that it came from
	Message []byte    // wire name and payload: a wire.Protocol that knows the name decodes it
	Err     error     // why it could not be read here
}
