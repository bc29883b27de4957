package transport

import (
	"fmt"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
)

// Errors of sending and of starting a node. They are constants, so errors.Is holds
// when one has travelled to another node.
const (
	ErrFull     = actor.Error("transport: queue full")                 // see FullError
	ErrTooLarge = actor.Error("transport: frame too large")            // see TooLargeError
	ErrInsecure = actor.Error("transport: plain link beyond loopback") // needs Config.TLS, Config.Secret or Config.Insecure
)

// errName means that a certificate is trusted but names another host.
const errName = actor.Error("transport: certificate for another name")

// A FullError is the refusal of a frame because too much waits for the same peer
// in the same lane. The frame was not taken; sending less, or later, helps.
type FullError struct {
	Peer    member.ID
	Lane    peerlink.Lane
	Waiting int    // bytes that wait already
	Limit   int    // the queue's capacity in bytes
	Setting string // that names the limit
}

func (e *FullError) Error() string {
	return fmt.Sprintf("%v: %d bytes wait for %v in lane %v, the limit is %d (%s)",
		ErrFull, e.Waiting, e.Peer, e.Lane, e.Limit, e.Setting)
}

// Unwrap makes errors.Is(err, ErrFull) hold.
func (e *FullError) Unwrap() error { return ErrFull }

// A TooLargeError is the refusal of a frame that this node or the peer would not
// accept. Sending it again cannot help.
type TooLargeError struct {
	Size    int    // bytes of the payload
	Limit   int    // bytes that a payload may have
	Setting string // that names the limit, and whose it is if the peer's
}

func (e *TooLargeError) Error() string {
	return fmt.Sprintf("%v: %d bytes, the limit is %d (%s)", ErrTooLarge, e.Size, e.Limit, e.Setting)
}

// Unwrap makes errors.Is(err, ErrTooLarge) hold.
func (e *TooLargeError) Unwrap() error { return ErrTooLarge }
