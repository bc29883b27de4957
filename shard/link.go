package shard

import (
	"errors"
	"slices"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/cluster/node/remote"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/internal/cluster/window"
	"github.com/troupe-go/troupe/shard/internal/control"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/transport"
)

// A link sends the frames of one shard. They all use one lane, so a node receives them in the order
// in which they were sent. A link never changes and never blocks, so it may be used with or without
// the slot's lock.
type link struct {
	port   port
	tags   *tagPort // nil without interceptors
	drops  *drops.Counter[Drop]
	number int // of the shard
	lane   peerlink.Lane
}

// header encodes the start of a frame that has no user message. Only some kinds name a node.
func (l *link) header(kind byte, epoch protocol.Epoch, node troupe.ID) []byte {
	return envelope.Header{Kind: kind, Shard: int32(l.number), Epoch: epoch, Node: node}.Append(nil)
}

// send queues a copy of frame. Metadata goes directly before it in a frame of its own, so a caller
// that passes a tag must hold the slot's lock.
func (l *link) send(to troupe.ID, frame []byte, t *tag) error {
	if t != nil {
		if err := l.tags.announce(to, l.lane, l.number, frame, t); err != nil {
			return err
		}
	}
	return l.port.Send(to, l.lane, frame)
}

// sendOrCount sends a frame whose loss the protocol tolerates, and counts a failure as a drop.
func (l *link) sendOrCount(to troupe.ID, frame []byte, ifLost Drop) {
	if err := l.send(to, frame, nil); err != nil {
		l.drops.Add(ifLost)
	}
}

// maxNumbers bounds the message numbers in one status frame.
const maxNumbers = 4096

// sendStatus reports that asks are queued, running or cancelled. A lost report only makes a timeout
// less precise, or lets a cancelled ask run.
func (l *link) sendStatus(to troupe.ID, kind byte, numbers ...uint64) {
	for part := range slices.Chunk(numbers, maxNumbers) {
		l.sendOrCount(to, window.AppendNumbers(l.header(kind, protocol.Epoch{}, troupe.ID{}), part), control.DropConfirm)
	}
}

// redirect informs an asking node that its request was forwarded to home. The ask then fails if that
// node is removed, and no longer if this one is.
func (l *link) redirect(o origin, home troupe.ID) {
	e := envelope.Header{Kind: envelope.Redirect, Shard: int32(l.number), Correlation: o.correlation, Node: home}
	l.sendOrCount(o.asker, e.Append(nil), control.DropRedirect)
}

// retryable reports whether a message should stay queued after a failed send: the lane is full, or
// the home is gone and another will be named.
func retryable(err error) bool { return errors.Is(err, transport.ErrFull) || remote.PeerGone(err) }
