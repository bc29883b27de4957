package peerlink

import (
	"context"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/scheduler"
)

// A Handler receives. Its methods should return soon.
type Handler interface {
	// Receive handles one payload, which is valid only during the call (transport.Config.Poison detects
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

// A BatchHandler is a [Handler] that wants to know when frames come together.
type BatchHandler interface {
	Handler
	// Batch is called before Receive is for the first of the frames that were read
	// at once, on the same goroutine: so what is worth doing once for all of them
	// need not be done for each.
	Batch(from member.ID, lane Lane)
}

// An ActorHandler is a [Handler] whose frames wake actors. The goroutine that has called Receive may then run them.
type ActorHandler interface {
	Handler
	// Scheduler returns that of the actors.
	Scheduler() *scheduler.Scheduler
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

// A Flusher is an endpoint that can wait for its peers. Those of package transport are Flushers.
type Flusher interface {
	// Flush waits until the peers have handled the frames sent so far on ordinary lanes, or until
	// ctx ends. It does not wait for a link that breaks or cannot be made. A peer has until the
	// deadline of ctx, if there is one; taking transport.Config.WriteTimeout longer breaks its link.
	// Otherwise the links stay up, and order holds across the call.
	Flush(ctx context.Context) error
}
