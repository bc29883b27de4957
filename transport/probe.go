package transport

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
)

// Probe is described at [Endpoint].
func (e *endpoint) Probe(ctx context.Context, id member.ID) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer context.AfterFunc(e.hard, func() { cancel(peerlink.ErrClosed) })()
	defer cancel(nil)
	if id == e.self {
		return gone(e.knock(e.guard.describeDial(ctx, id, peerlink.Control), id.Address), false)
	}
	conn, _, err := e.dial(ctx, id, peerlink.Control, 0) // a round that never takes the place of another
	if err == nil {
		hangUp(conn)
		return nil
	}
	return gone(err, e.hears(id))
}

// knock connects to an address, says nothing, and goes.
func (e *endpoint) knock(ctx context.Context, at member.Address) error {
	places, err := e.places(ctx, at)
	for _, place := range places {
		var conn net.Conn
		if conn, err = e.connect(ctx, place); err == nil {
			hangUp(conn)
			return nil
		}
	}
	return err
}

// gone makes of the error of an attempt what Probe promises.
func gone(err error, heard bool) error {
	refused, answered := errors.AsType[*peerlink.RefusedError](err)
	switch {
	case err == nil:
		return nil
	case answered && refused.Reason == peerlink.RefusedClosing: // about to go, if that is what its link broke of
		return err
	case answered && refused.Reason != peerlink.RefusedIncarnation:
		return nil
	case heard: // somebody else refuses in its name
		return fmt.Errorf("still connected to this node: %w", err)
	case answered, peerlink.ConnRefused(err):
		return fmt.Errorf("%w: %w", peerlink.ErrGone, err)
	default:
		return err
	}
}

// hears tells whether a connection that an incarnation made is open.
func (e *endpoint) hears(id member.ID) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	for key := range e.lines {
		if key.from == id {
			return true
		}
	}
	return false
}

// reportBreak calls a [peerlink.BreakHandler] if err looks like a crash of the peer.
func (e *endpoint) reportBreak(peer member.ID, err error) {
	if h, ok := e.handler.(peerlink.BreakHandler); ok && peer.UID != 0 && e.hard.Err() == nil && peerlink.Broke(err) {
		h.ConnectionBroke(peer)
	}
}
