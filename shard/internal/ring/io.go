package ring

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// An Input is an argument of [Core.Step].
//
//sumtype:decl
type Input interface{ input() }

type (
	// ViewChanged has a new view of the membership.
	ViewChanged struct{ View *member.View }
	// Received has a control message from this node's region or from another node.
	Received struct {
		From member.ID
		Msg  protocol.Message
	}
	// NoPort says that a node has not joined the type, or is leaving and has ended its part in it.
	// Such a node sends no messages to shards, so no handoff waits for it.
	NoPort struct{ From member.ID }
	// LeaseGranted says that this node may rely on the lease with this token until the given time.
	// It is repeated after each renewal.
	LeaseGranted struct {
		Token uint64
		Until time.Time
	}
	// LeaseLost says that this node has no lease any more.
	LeaseLost struct{ Cause string }
	// Leave says that this node leaves gracefully, so it must hand off all its shards.
	Leave struct{}
	// ReleaseShard is an operator's request to hand off a shard. If To is zero, the shard goes to its
	// assigned node, which may be this one. The request is ignored unless the shard runs here and To
	// can take it.
	ReleaseShard struct {
		Shard string
		To    member.ID
	}
	// Tick says that the time of [Output.Wake] has come. An additional Tick is harmless.
	Tick struct{}
)

// Each of these inputs answers the [Request] that is in flight.
type (
	// Table answers ReadTable.
	Table struct {
		Leases []Lease
		Locks  []Lock
	}
	// LocksAcquired answers AcquireLocks with those of the locks that this node now holds.
	LocksAcquired struct{ Locks []Lock }
	// LocksReleased answers ReleaseLocks.
	LocksReleased struct{}
	// Failed says that the store has refused the request, or has not answered in time. The request
	// may have been carried out, or may still be.
	Failed struct{ Cause string }
)

func (ViewChanged) input()   {}
func (Received) input()      {}
func (NoPort) input()        {}
func (LeaseGranted) input()  {}
func (LeaseLost) input()     {}
func (Leave) input()         {}
func (ReleaseShard) input()  {}
func (Tick) input()          {}
func (Table) input()         {}
func (LocksAcquired) input() {}
func (LocksReleased) input() {}
func (Failed) input()        {}

// A Lease is a node's membership in the ring, as the store has it.
type Lease struct {
	Runner   string // the node's member.ID as text
	Token    uint64 // higher than the tokens of all earlier leases
	Metadata []byte // an encoded [Metadata]
}

// A Lock is a node's right to host a shard, as the store has it. It lasts as long as the lease with
// its token. The N of its epoch rises by one with each lock of the shard, so locks with consecutive
// numbers belong to consecutive owners.
type Lock struct {
	Shard  string
	Runner string // that of the lease
	Token  uint64
	Epoch  protocol.Epoch
}

// Output is what the shell must do after a step.
type Output struct {
	Send    []Packet     // best effort, and in order for each recipient
	Request Request      // for the store, or nil; the next one follows only after its answer
	Lease   DesiredLease // set in every output, whether or not it has changed
	Events  []Event      // for the log, in order
	Wake    time.Time    // when to step a Tick; zero for never

	// OwnedUntil is the time until which this node's entities may handle messages, or zero if they
	// may not. The shell compares it with the clock before each batch of messages, because a paused
	// process does not step its core.
	OwnedUntil time.Time
}

// A Packet is a message for a node, which may be this one.
type Packet = protocol.Packet

// A DesiredLease says whether this node should hold a lease, and with which metadata. The shell
// releases a lease that is no longer wanted.
type DesiredLease struct {
	Wanted   bool
	Spent    uint64 // leases up to this token must be replaced, even if the store still has them
	Metadata []byte // an encoded [Metadata]
}

// A Request is a call of the store. The shell must give it a timeout that is shorter than the lease.
//
//sumtype:decl
type Request interface{ request() }

type (
	// ReadTable reads all leases and locks.
	ReadTable struct{}
	// AcquireLocks locks those of the shards that are free.
	AcquireLocks struct {
		Token   uint64
		Shards  []string // sorted, and at most maxBatch
		MinTerm uint64   // unless it is zero, the ring's term is first raised to at least this
	}
	// ReleaseLocks releases locks.
	ReleaseLocks struct {
		Token uint64
		Locks []Lock // sorted by shard, and at most maxBatch
	}
)

func (ReadTable) request()    {}
func (AcquireLocks) request() {}
func (ReleaseLocks) request() {}

// An Event describes a decision, for the log.
//
//sumtype:decl
type Event interface{ event() }

type (
	// LeaseAcquired says that this node has a new lease.
	LeaseAcquired struct{ Token uint64 }
	// LeaseEnded says that this node has no lease any more, and stops its shards.
	LeaseEnded struct {
		Token  uint64
		Shards int // how many locks it held
		Cause  string
	}
	// StoreUnavailable says that two consecutive requests have failed.
	StoreUnavailable struct{ Cause string }
	// StoreRecovered says that the store answers again.
	StoreRecovered struct{ After time.Duration }
	// Disagrees says that another node's settings apply to the type, and differ from this node's.
	// This node neither hosts nor routes while that lasts.
	Disagrees struct {
		With         member.ID
		Theirs, Ours string
	}
	// Hosting says that a shard has started here. Previous is the node that may have its backlog.
	Hosting struct {
		Home     protocol.Home
		Previous member.ID
	}
	// Moving says that this node has begun a handoff.
	Moving struct {
		Home protocol.Home
		To   member.ID
	}
	// HandoffAbandoned says that a shard stays here, because some nodes have not acknowledged.
	HandoffAbandoned struct {
		Home   protocol.Home
		Silent []member.ID
	}
	// HandoffForced says that a handoff goes on without some acknowledgements, because this node is leaving.
	HandoffForced struct {
		Home   protocol.Home
		Silent []member.ID
	}
	// HandoffSlow says that a shard has not stopped within HandOffTimeout.
	HandoffSlow struct {
		Home  protocol.Home
		Since time.Time
	}
	// Offered says that this node has released a shard's lock, and asks another node to acquire it.
	Offered struct {
		Home protocol.Home
		To   member.ID
	}
)

func (LeaseAcquired) event()    {}
func (LeaseEnded) event()       {}
func (StoreUnavailable) event() {}
func (StoreRecovered) event()   {}
func (Disagrees) event()        {}
func (Hosting) event()          {}
func (Moving) event()           {}
func (HandoffAbandoned) event() {}
func (HandoffForced) event()    {}
func (HandoffSlow) event()      {}
func (Offered) event()          {}
