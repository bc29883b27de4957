// Package authority connects the core that places shards, a coordinator or a ring, to the store.
package authority

import (
	"log/slog"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/cluster/node/shutdown"
	"github.com/troupe-go/troupe/internal/storage/ringleases"
	"github.com/troupe-go/troupe/shard/internal/coordinator"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/replicated"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// An Authority is this node's part in placing a type's shards. Only the control loop calls it.
type Authority interface {
	// View, Receive, Absent and Tick step the core: the membership changed, a message
	// came that is not for the region, a node has not joined the type, it is time.
	View(now time.Time, v *troupe.View) Output
	Receive(now time.Time, from troupe.ID, m protocol.Message) Output
	Absent(now time.Time, node troupe.ID) Output
	Tick(now time.Time) Output
	// Leave reports that this node leaves gracefully.
	Leave(now time.Time) Output
	// Completions are steps that wait to be taken on the loop.
	Completions() <-chan Completion
	// End is called after the loop's end. A busy node is one where entities may
	// still run.
	End(busy bool)
	// Why returns the waits of one shard, and Waits those of all.
	Why(shard string) []troupe.Wait
	Waits() []protocol.Waiting
	// Awaited returns the nodes that this node needs as the coordinator.
	Awaited() []troupe.ID
	// MarginEnd returns when the shards of a removed node may start elsewhere; zero if no downing
	// margin applies.
	MarginEnd(node troupe.ID) time.Time
	// Deciders returns the nodes that place a shard, the preferred one first.
	Deciders(shard string) []troupe.ID
	// Relocate does what an operator wants, or says why not.
	Relocate(now time.Time, want Relocation) (Output, error)
}

// Output is the result of a step.
type Output struct {
	Send []protocol.Packet
	Wake time.Time // when it is time next; zero for never
	// Alone means that this node is leaving and no other node can take its shards.
	Alone bool
}

// A Relocation is an operator's request to move a shard.
type Relocation struct {
	Shard   string
	To      troupe.Address // zero: anywhere
	Now     bool           // refused unless it can go there now
	Release bool           // it must leave its home
}

// Errors of Relocate, documented in package shard.
const (
	ErrNoShard   = actor.Error("shard: no such shard")
	ErrUnfit     = actor.Error("shard: the node cannot take it")
	ErrUnsettled = actor.Error("shard: it has no home to leave")
	ErrUndecided = actor.Error("shard: nobody decides where shards live now")
	ErrComputed  = actor.Error("shard: a ring computes where shards live")
)

// Config is what both kinds of authority need.
type Config struct {
	Self     troupe.ID
	Store    store.Store   // may be nil for a coordinator
	Ring     driver.TypeID // names the cluster and the type
	Log      *slog.Logger
	Warnings *drops.Log

	Allocations replicated.Allocations // for a coordinator that records them
	Holders     *ringleases.Holders    // for a ring, which records them
	Leased      *atomic.Bool           // for a ring, which sets it with its first lease
	Kept        *shutdown.Leases       // for a ring, which adds its lease if it ends while entities still run
	NodeDone    <-chan struct{}        // for a ring, which renews no lease after that
}

// NewCoordinator returns the authority of a type without a ring.
func NewCoordinator(core *coordinator.Core, cfg Config) Authority {
	return &coordinatorAuthority{
		core: core, caller: newStoreCaller(raiseWithin), log: logger{cfg.Log, cfg.Warnings}.logCoordinator,
		store: coordinatorStore{cfg.Store, cfg.Ring, cfg.Warnings}, allocations: cfg.Allocations,
	}
}
