// Package shardhook has the operations of package shard that only Troupe's other packages use.
package shardhook

import (
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store/driver"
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
