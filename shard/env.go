package shard

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/cluster/channel"
	"github.com/troupe-go/troupe/shard/internal/control"
	"github.com/troupe-go/troupe/shard/internal/fence"
	"github.com/troupe-go/troupe/shard/internal/host"
	"github.com/troupe-go/troupe/shard/internal/inbound"
	"github.com/troupe-go/troupe/shard/internal/message"
	"github.com/troupe-go/troupe/shard/internal/outbound"
	"github.com/troupe-go/troupe/shard/internal/shardid"
	"github.com/troupe-go/troupe/transport"
)

// An env has the settings and the parts that all slots of one type share. It does not change after
// Join, except for the last two fields, and has no way back to the slots.
type env struct {
	typ        config
	self       troupe.ID
	log        *slog.Logger
	maxMessage int           // the encoded bytes of a message and its ID
	layout     *fence.Layout // nil if nothing can be stored

	codec    codec
	accounts *message.Accounts
	metrics  *observe.Meter
	links    *channel.Set
	sender   *outbound.Sender
	receiver *inbound.Receiver
	hosts    *host.Registry
	control  *control.Loop
	homes    homeFinder

	// revokeRoutes ends the confirmations that this node has given; see [routecheck.Checker].
	revokeRoutes func()

	phase     atomic.Uint32
	isLeaving atomic.Bool // a graceful leave has begun; a node can also end without one
}

// A phase says how far the node is in its shutdown. It only rises.
type phase uint32

const (
	serving phase = iota
	sealed        // it refuses tells, because it is passing its unsettled ones on
	retired       // it also returns all requests, so that its final reports stay true
	ended         // it refuses everything
)

func (e *env) hasReached(p phase) bool { return phase(e.phase.Load()) >= p }

func (e *env) enter(p phase) {
	for old := e.phase.Load(); old < uint32(p) && !e.phase.CompareAndSwap(old, uint32(p)); {
		old = e.phase.Load()
	}
}

// A homeFinder learns where the shards live. A member takes part in their placement, and a call-only
// node asks the members; see [memberHomes] and [locator].
type homeFinder interface {
	// want asks for the home of a shard whose messages wait. It does not block.
	want(shard string)
	// review is called periodically while messages are unsettled.
	review()
	// view returns the membership, or nil. On a node that only calls, it has the nodes that answer.
	view() *troupe.View
	// receive takes a frame of the placement protocol.
	receive(from troupe.ID, frame []byte)
}

// emit reports an event to Type.Observe. Its node is this one by default.
func (e *env) emit(event Event) {
	if e.typ.Observe != nil {
		event.Type, event.Node = e.typ.Name, cmp.Or(event.Node, e.self)
		e.typ.Observe(event)
	}
}

// checkSize refuses a message of size encoded bytes that could never be sent or buffered.
func (e *env) checkSize(id string, size int) error {
	if limit := e.maxMessage - len(id); size > limit {
		return &transport.TooLargeError{Size: size, Limit: limit, Setting: "troupe.Config.MaxFrame, Type.BufferBytes"}
	}
	return nil
}

// encode encodes a message that is not charged yet, and sets its size. An error is for its sender.
func (e *env) encode(m *message.Message) error {
	err := m.Encode()
	if err == nil {
		m.Size = len(m.Payload) + len(m.ID)
		err = e.checkSize(m.ID, len(m.Payload))
	}
	return e.accounts.Refuse(m.ID, err)
}

// keepsLocally reports whether this node keeps a copy of a message for one of its own entities.
//
// A durable entity's running and uncommitted messages run again if the node loses the shard, because
// their commits are refused. They must then reach the next owner ahead of later ones, without a wait
// for the handler, and only a copy allows that. An ask needs none, because its sender waits for the reply.
func (e *env) keepsLocally(m *message.Message) bool {
	return e.hosts.KeepsLocal && !m.IsAsk() && !m.IsMove()
}

// checkShard verifies that this node would put an ID into the same shard as its sender has.
func (e *env) checkShard(shard int, id string) error {
	if id == "" {
		return fmt.Errorf("empty id in shard %d: %w", shard, ErrDisagree)
	}
	number, err := shardid.Of(e.typ.ShardOf, id, e.typ.Shards)
	if err != nil {
		return errors.Join(err, ErrDisagree)
	}
	if number != shard {
		return fmt.Errorf("entity %s in shard %d, which is %d here: %w", printable.Quote(id), shard, number, ErrDisagree)
	}
	return nil
}

// discard counts and logs a received record that this node cannot use.
func (e *env) discard(from troupe.ID, why string, err error) {
	e.accounts.Counts.Add(why)
	e.accounts.Warnings.Warn("received message dropped", why, slog.Any("from", from), slog.Any("error", err))
}
