// Package shardhook has the operations of package shard that only Troupe's other packages use.
package shardhook

import (
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
)

var shards = extension.Open((*shard.State)(nil))

// A Local hands messages to the entities that run on this node, without routing or buffering. It
// serves packages that keep the messages elsewhere until they are handled.
type Local[M any] interface {
	// Locate returns the node that owns an entity. If none is known, it returns the zero ID and has the
	// shard allocated. An error means that the ID is invalid.
	Locate(id string) (owner troupe.ID, err error)
	// Offer puts m in an entity's mailbox, starting the entity if necessary. It reports false if the
	// shard is not open on this node or the entity cannot take a message now.
	Offer(id string, m M, receipt extension.LocalReceipt) bool
}

// LocalOf returns the Local of a type.
func LocalOf[M any](e *shard.Entities[M]) Local[M] { return shards.LocalOf(e).(Local[M]) }

// Drafts lets a sender encode a message for another node by itself, into the record that keeps it.
type Drafts interface {
	// Begin returns a draft and its empty buffer. The draft is nil if the message must go through the
	// entity's ref. One that is neither sent nor discarded is garbage collected.
	Begin(id string) (draft any, buffer []byte)
	// Send uses a draft up, for an ask that has only just begun and has the given time limit. The payload must
	// be what the type's protocol would append. If Send reports false, the caller still owns the payload.
	// Without an error, it must then use the entity's ref.
	Send(draft any, payload []byte, ask wire.Pending, deadline time.Time, limit time.Duration) (sent bool, err error)
	// Discard ends the use of a draft and of its buffer.
	Discard(draft any)

	// These are the methods that package actor expects of the door behind an entity's ref.
	Describe(id string) string
	Explain(id string) string
	Stage(id string, recorded askstate.Stage) askstate.Stage
}

// DraftsOf returns the Drafts of a type.
func DraftsOf[M any](e *shard.Entities[M]) Drafts { return shards.DraftsOf(e).(Drafts) }

// A PlainDecoder decodes the most common requests of a type without its protocol. Their replies are bytes
// in the codec wire.CBOR.
type PlainDecoder[M any] interface {
	// IsPlain reports whether DecodePlain can take a payload.
	IsPlain(payload []byte) bool
	// DecodePlain returns what the protocol would, with the given reply. It must not fail or panic. It may
	// keep the payload.
	DecodePlain(payload []byte, reply actor.Reply[[]byte]) M
}

// DecodePlainWith makes a type use a decoder from now on. Call it once.
func DecodePlainWith[M any](e *shard.Entities[M], d PlainDecoder[M]) { shards.DecodePlainWith(e, d) }

// OwnerOf returns this node's ownership of the calling entity's shard, for packages that make
// fenced writes. Errors are as for [shard.StateOf].
func OwnerOf[M any](c *actor.Ctx[M]) (driver.Owner, error) {
	return shards.OwnerOf(c.Self().Door(), c.Name())
}

// CheckID returns [shard.ErrNoID] or [shard.ErrLongID] if no entity can have the ID.
func CheckID(id string) error { return shards.CheckID(id) }

// Drained reports whether [shard.Drain] is in effect on n.
func Drained(n *troupe.Node) bool { return shards.Drained(n) }

// SlowAfter returns the duration from which [shard.Region.Why] lists a running handler.
func SlowAfter() time.Duration { return shards.SlowAfter() }

// OverdueWaits returns the overdue waits of all regions. It is empty for a healthy node.
func OverdueWaits(regions []shard.Region) []shard.OverdueWait {
	var overdue []shard.OverdueWait
	for _, r := range regions {
		overdue = append(overdue, r.OverdueWaits()...)
	}
	return overdue
}

// A Region has the operations that the region of every joined type offers beyond [shard.Region].
type Region interface {
	// LocateLock is Local.Locate for an entity's lock, which a draining host may still serve.
	LocateLock(id string) (troupe.ID, error)
	// HostedSince returns the epoch at which this node began to host an entity's shard, or zero.
	HostedSince(id string) driver.Epoch
	// ActiveCell returns the cell of an entity that takes messages on this node, or nil.
	ActiveCell(id string) extension.Cell
}

// RegionOf returns nil for nil. It panics if package shard has lost one of the methods, so that no
// feature is turned off silently.
func RegionOf(r shard.Region) Region {
	if r == nil {
		return nil
	}
	return r.(Region)
}
