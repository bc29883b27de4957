package shard

// A Drop is a reason for discarding a message or frame. A dropped user message becomes a dead
// letter, and an ask fails. The counters also have reasons that concern only the frames between
// nodes, such as a suppressed repeat.
type Drop string

// The reasons.
const (
	DropExpired  Drop = "ask expired while it waited"
	DropHops     Drop = "passed on too often"
	DropFull     Drop = "buffer full"
	DropStart    Drop = "entity did not start"
	DropEnded    Drop = "node ended"
	DropUnsent   Drop = "could not be sent"
	DropMessage  Drop = "message not understood"
	DropDisagree Drop = "nodes disagree on the shard"

	DropHomeless    Drop = "no home known in time"
	DropPoison      Drop = "not confirmed by any of too many owners"
	DropUnconfirmed Drop = "not confirmed by its owner"
)

// sent reports whether the message may have been handled elsewhere.
func (d Drop) sent() bool { return d == DropUnconfirmed || d == DropPoison || d == DropExpired }
