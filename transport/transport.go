package transport

import (
	"context"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
)

// A Transport opens endpoints; [TCP], [Relay] and [Memory] are transports.
type Transport interface {
	// Listen binds and starts to accept. It returns the endpoint, whose Self
	// has the real address (port 0 picks one). ctx bounds the call only. The
	// error names every bad setting, or the address that could not be bound.
	Listen(ctx context.Context, cfg Config, h peerlink.Handler) (Endpoint, error)
}

// An Endpoint is a node's end of all its links. All methods are safe for
// concurrent use.
type Endpoint interface {
	// Self is the identity that peers know: advertised address and incarnation.
	Self() member.ID

	// Send queues a payload for exactly this incarnation of a node. It copies the payload, so the
	// caller may reuse it, and never blocks. An error means that the frame was not accepted:
	// [FullError], [TooLargeError], [peerlink.ErrClosed], [peerlink.ErrQuarantined], [peerlink.ErrSelf], [peerlink.ErrLane]. nil
	// promises no more than that it was queued: frames are lost when a link breaks.
	Send(to member.ID, lane peerlink.Lane, payload []byte) error

	// SendWait is Send, but waits while the lane is full. If ctx ends first, the error wraps a
	// [*FullError] and that of ctx. Waiters resume in no particular order when half of the lane is
	// free.
	SendWait(ctx context.Context, to member.ID, lane peerlink.Lane, payload []byte) error

	// BeforeWrite has the writer of a lane call f once, before its next write. Frames that f sends
	// thus hold all that has gathered until then. f must not block. BeforeWrite reports false, and
	// never calls f, if the lane has no connection. If that ends first, another goroutine calls f.
	BeforeWrite(to member.ID, lane peerlink.Lane, f func()) bool

	// SendAddress sends on the Control lane to any incarnation at the address, for joining. It uses
	// its own connection, which closes when idle, reports no LinkUp and is not ordered with Send.
	SendAddress(to member.Address, payload []byte) error

	// Quarantine cuts an incarnation off for good: its links are closed, what
	// waits for it is dropped, its handshakes are refused, and it is told why.
	// No Receive from it begins any more; one that runs may finish. A new
	// incarnation at the same address is welcome. The set is bounded; the oldest
	// of many thousands is forgotten first.
	Quarantine(id member.ID)

	// Disconnect ends the link to an incarnation gracefully: what is queued is written, the peer
	// has read it or a timeout has passed, then its connections are closed, in the background. A
	// later Send makes a new link.
	Disconnect(id member.ID)

	// Probe makes one attempt to reach an incarnation, which may be this node, until ctx ends. It
	// returns nil if the peer answers and is not closing. [peerlink.ErrGone] means that the address has no
	// listener or another incarnation, and that the peer's inbound connections have ended. Any
	// other error is inconclusive, as for a partition or a paused process.
	Probe(ctx context.Context, id member.ID) error

	// Close stops accepting frames, flushes queues until ctx ends (except to addresses that refuse
	// connections), closes everything and waits for all goroutines. With a cancelled ctx it acts
	// like a crash. It is idempotent and must not be called from a Handler. The error names a
	// Handler call that has not returned.
	Close(ctx context.Context) error

	// Stats reads all counters and the state of each link.
	Stats() Stats
}
