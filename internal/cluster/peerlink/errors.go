package peerlink

import (
	"fmt"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/member"
)

// Errors of Send and reasons of LinkDown. They are constants, so errors.Is holds
// when one has travelled to another node.
const (
	ErrClosed       = actor.Error("transport: endpoint closed")          // this node is closing or closed
	ErrQuarantined  = actor.Error("transport: peer is quarantined")      // by this node, for ever; a new incarnation is welcome
	ErrDisconnected = actor.Error("transport: disconnected")             // this node asked for it
	ErrSelf         = actor.Error("transport: sending to itself")        // a node delivers to itself without links
	ErrLane         = actor.Error("transport: lane beyond Config.Lanes") // this node does not have the lane
	ErrRefused      = actor.Error("transport: link refused by peer")     // see RefusedError
)

// ErrGone is returned by an endpoint's Probe when a peer has certainly stopped.
const ErrGone = actor.Error("transport: that incarnation is not there")

// Refusal is why the accepting side of a connection does not want it, or does
// not want it any more. The numbers travel.
type Refusal uint8

// The refusals.
const (
	RefusedMalformed   Refusal = iota + 1 // not a handshake of ours, or broken bytes
	RefusedVersion                        // no protocol version in common
	RefusedCluster                        // another cluster
	RefusedAddress                        // the peer is known by another address
	RefusedIncarnation                    // another process is at the address now
	RefusedQuarantined                    // the peer has quarantined this node: it was removed and must stop
	RefusedFrame                          // a frame beyond the peer's limit
	RefusedStale                          // a newer connection took its place
	RefusedClosing                        // the peer is closing its end
	RefusedBusy                           // too many handshakes at once
	RefusedSlow                           // a handshake that was not finished in time
	RefusedTLS                            // no handshake of TLS, or one that the caller broke off
	RefusedCertificate                    // expired, or from no authority that the peer knows
	RefusedName                           // a certificate for another name
	RefusedSecret                         // no proof, or one of another secret
	EndOfRefusals                         // one more than the last refusal
)

// RefusalNames has the name of each refusal.
var RefusalNames = [EndOfRefusals]string{
	0: "unknown", RefusedMalformed: "malformed", RefusedVersion: "version", RefusedCluster: "cluster", RefusedAddress: "address",
	RefusedIncarnation: "incarnation", RefusedQuarantined: "quarantined", RefusedFrame: "frame", RefusedStale: "stale",
	RefusedClosing: "closing", RefusedBusy: "busy", RefusedSlow: "slow", RefusedTLS: "tls", RefusedCertificate: "certificate",
	RefusedName: "name", RefusedSecret: "secret",
}

// Known gives r, or zero for one that only a newer version knows.
func (r Refusal) Known() Refusal {
	if r < EndOfRefusals {
		return r
	}
	return 0
}

// String returns the name under which transport.Stats counts it.
func (r Refusal) String() string { return RefusalNames[r.Known()] }

// Lasting tells whether dialing the same incarnation again cannot help. What is
// read again while nodes run, as certificates are, can be mended.
func (r Refusal) Lasting() bool {
	switch r {
	case RefusedMalformed, RefusedVersion, RefusedCluster, RefusedAddress, RefusedIncarnation, RefusedQuarantined:
		return true
	default:
		return false
	}
}

// A RefusedError means that a peer refused or closed a link.
type RefusedError struct {
	Dialed member.ID // the intended peer; UID 0 for any incarnation
	Peer   member.ID // the node that answered
	Reason Refusal
	Text   string // the peer's explanation: what it expected and what it was given
}

func (e *RefusedError) Error() string {
	return fmt.Sprintf("%v %v (dialed %v): %v: %s", ErrRefused, e.Peer, e.Dialed, e.Reason, e.Text)
}

// Unwrap makes errors.Is(err, ErrRefused) hold.
func (e *RefusedError) Unwrap() error { return ErrRefused }
