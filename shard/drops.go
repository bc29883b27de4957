package shard

import "github.com/troupe-go/troupe/shard/internal/message"

// A Drop is a reason for discarding a message or frame. A dropped user message becomes a dead
// letter, and an ask fails. The counters also have reasons that lose no message, such as a request
// that its sender must send again.
type Drop string

// The reasons.
const (
	DropExpired  Drop = message.DropExpired  // the caller of an ask gave up while it waited
	DropFull     Drop = message.DropFull     // the buffer had no room
	DropStart    Drop = message.DropStart    // the entity did not start
	DropEnded    Drop = message.DropEnded    // the node ended
	DropUnsent   Drop = message.DropUnsent   // the message could not be encoded for another node
	DropMessage  Drop = message.DropMessage  // the host could not decode it
	DropDisagree Drop = message.DropDisagree // nodes declare the type differently

	DropHomeless    Drop = message.DropHomeless    // see [ErrHomeless]
	DropPoison      Drop = message.DropPoison      // see [ErrPoison]
	DropUnconfirmed Drop = message.DropUnconfirmed // it may have been handled; see [ErrUnconfirmed]
)
