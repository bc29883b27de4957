package transport

import (
	"context"
	"strconv"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// Lane separates traffic that must not wait for other traffic, and names a stream
// of it ([Lane.Stream]); a plain lane is its stream zero. Order holds within one
// lane to one peer, not between lanes.
type Lane uint32

const (
	// Control is for membership, heartbeats and coordination: never behind
	// user messages.
	Control Lane = iota
	// User is the first of the ordinary lanes, User to User+Config.Lanes-1.
	User
)

const laneBits = 8 // of a Lane; the rest is the stream

// Stream names one of the 2^24 streams of the lane, for instance by a hash of the
// recipient. Order holds within one stream whatever the size of its frames. A
// frame of more than 64 KiB goes out in parts, in turn with all that other streams
// of its lane send meanwhile: these do not wait for it, and so may arrive before it
// although they were sent later.
func (l Lane) Stream(hash uint32) Lane { return l.Base() | Lane(hash)<<laneBits }

// Base is the lane without the stream, as [Handler].Receive gets it.
func (l Lane) Base() Lane { return l & (1<<laneBits - 1) }

func (l Lane) stream() uint32 { return uint32(l >> laneBits) }

// String returns "control", or "user 0" for the first ordinary lane.
func (l Lane) String() string {
	if l.Base() == Control {
		return "control"
	}
	return "user " + strconv.Itoa(int(l.Base()-User))
}

// A Transport opens endpoints; [TCP], [Relay] and [Memory] are transports.
type Transport interface {
	// Listen binds and starts to accept. It returns the endpoint, whose Self
	// has the real address (port 0 picks one). ctx bounds the call only. The
	// error names every bad setting, or the address that could not be bound.
	Listen(ctx context.Context, cfg Config, h Handler) (Endpoint, error)
}

// An Endpoint is a node's end of all its links. All methods are safe for
// concurrent use.
type Endpoint interface {
	// Self is the identity that peers know: advertised address and incarnation.
	Self() member.ID

	// Send queues a payload for exactly this incarnation of a node. It copies the payload, so the
	// caller may reuse it, and never blocks. An error means that the frame was not accepted:
	// [FullError], [TooLargeError], [ErrClosed], [ErrQuarantined], [ErrSelf], [ErrLane]. nil
	// promises no more than that it was queued: frames are lost when a link breaks.
	Send(to member.ID, lane Lane, payload []byte) error

	// SendWait is Send, but waits while the lane is full. If ctx ends first, the error wraps a
	// [*FullError] and that of ctx. Waiters resume in no particular order when half of the lane is
	// free.
	SendWait(ctx context.Context, to member.ID, lane Lane, payload []byte) error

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
	// returns nil if the peer answers and is not closing. [ErrGone] means that the address has no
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

// A Flusher is an [Endpoint] that can wait for its peers. Those of this package are Flushers.
type Flusher interface {
	Endpoint
	// Flush waits until the peers have handled the frames sent so far on ordinary lanes, or until
	// ctx ends. It does not wait for a link that breaks or cannot be made. A peer has until the
	// deadline of ctx, if there is one; taking [Config].WriteTimeout longer breaks its link.
	// Otherwise the links stay up, and order holds across the call.
	Flush(ctx context.Context) error
}

// A BatchHandler is a [Handler] that wants to know when frames come together.
type BatchHandler interface {
	Handler
	// Batch is called before Receive is for the first of the frames that were read
	// at once, on the same goroutine: so what is worth doing once for all of them
	// need not be done for each.
	Batch(from member.ID, lane Lane)
}

// A BreakHandler is a [Handler] that also wants the failures that LinkDown does not report,
// because this node's own link was not up or not affected.
type BreakHandler interface {
	Handler
	// ConnectionBroke reports that the Control connection of a peer's link to this node, or an
	// attempt to make a link to it, ended with an error for which [Broke] is true. Attempts do not
	// count after the peer has said goodbye.
	ConnectionBroke(peer member.ID)
}

// A Handler receives. Its methods should return soon.
type Handler interface {
	// Receive handles one payload, which is valid only during the call ([Config].Poison detects
	// misuse). Calls are sequential per lane and peer, and concurrent otherwise. A panic is counted
	// and logged.
	Receive(from member.ID, lane Lane, payload []byte)

	// LinkUp reports that this node's link to a peer is made: the peer has
	// accepted the handshake of the Control lane.
	LinkUp(peer member.ID)

	// LinkDown reports that a link which was up has ended, and why; frames that
	// were written may be lost. err is [ErrDisconnected], [ErrQuarantined] or
	// [ErrClosed] when this node ended it, a *[RefusedError] when the peer said
	// goodbye, os.ErrDeadlineExceeded when the peer stopped reading, and anything
	// else when a connection broke, as it does when a process dies. It also reports, without a LinkUp before, a peer
	// that refuses this node for good: then err is a *[RefusedError], what
	// waited for the peer is dropped, and the UID in peer is zero if only an
	// address was known.
	LinkDown(peer member.ID, err error)
}
