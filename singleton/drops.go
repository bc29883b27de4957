package singleton

import "github.com/troupe-go/troupe/internal/basics/drops"

// A Drop is a reason for discarding a frame or message. A dropped message is a dead letter, and its
// ask fails.
type Drop string

// The reasons for dropping a message.
const (
	DropExpired  Drop = "ask expired while it waited"
	DropPatience Drop = "no instance in time"
	DropFull     Drop = "buffer full"
	DropEnded    Drop = "node ended"
	DropUnsent   Drop = "could not be sent"
	DropMessage  Drop = "message not understood"
)

// The reasons for dropping a frame of the protocol between nodes.
const (
	dropFrame Drop = "frame not understood"
	dropBusy  Drop = "control message not taken, since too many wait"
	dropLane  Drop = "control message not sent"
)

// A dropLog counts drops by reason and logs them, throttled.
type dropLog struct {
	drops.Counter[Drop]
	log *drops.Log
}

func (d *dropLog) add(why Drop, attrs ...any) {
	d.Add(why)
	d.log.Warn("dropped", string(why), attrs...)
}
