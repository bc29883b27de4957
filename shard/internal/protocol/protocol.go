// Package protocol defines the control messages of one entity type, and their wire format.
//
// Each node runs a region, which routes messages and hosts shards. A region obeys an authority, which
// decides where shards live. The authority is either the type's coordinator, or the node's own member
// of a ring. A [Command] goes from an authority to a region, and a [RegionMessage] the other way. The
// members of a ring exchange a [PeerMessage].
//
// Any message can be lost, repeated or late. A node that needs an answer therefore repeats its
// message, and every handler is idempotent. Two numbers make that safe: a [Header] orders an
// authority's commands, and an [Epoch] identifies one ownership of one shard.
//
// A handoff moves a shard without losing or reordering its messages. It has the steps of Pekko's
// cluster sharding, and adds markers:
//
//  1. [BeginHandOff] makes each region buffer the shard's messages. A region that has sent any to the
//     host sends a marker behind the last one. It answers with [BeginHandOffAck].
//  2. [HandOff] makes the host wait for those markers, and then stop the entities. The messages that
//     the entities leave unhandled are the shard's backlog. The host answers with [ShardsStopped].
//  3. [HostShards] starts the shard on its next host, which first handles the backlog.
//  4. [ShardHomes] tells the regions the new home, and they send what they have buffered.
//
// All values are plain data. [Decode] trusts no length and never panics.
package protocol

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// An Epoch is the fencing token of a shard's owner. It consists of the authority's term and a count
// within that term. Each new owner gets a higher one. The zero Epoch is lower than all others.
type Epoch struct {
	Term, N uint64
}

// CountBits is how many low bits of [Epoch.N] count a coordinator's epochs. The bits above them are
// zero if its term is from the store. Otherwise they are from its UID, since another coordinator may
// have the same term.
const CountBits = 32

// Compare orders epochs by term, then by count.
func (e Epoch) Compare(o Epoch) int {
	return cmp.Or(cmp.Compare(e.Term, o.Term), cmp.Compare(e.N, o.N))
}

// Less reports whether e is older than o.
func (e Epoch) Less(o Epoch) bool { return e.Compare(o) < 0 }

// IsZero reports whether e is the zero Epoch, which stands for none.
func (e Epoch) IsZero() bool { return e == Epoch{} }

// String returns the term and the count, such as 3.17.
func (e Epoch) String() string {
	return strconv.FormatUint(e.Term, 10) + "." + strconv.FormatUint(e.N, 10)
}

// A Tenure is the period in which one node owns a shard. The shard's epoch identifies it.
type Tenure struct {
	Shard string
	Epoch Epoch
}

// A Message is a [Command], a [RegionMessage], a [PeerMessage], a [StaleRoute], a [Declaration], an
// [Acceptance] or a [HighestTerm].
type Message interface {
	kind() kind
}

// A Command is a message from an authority to a region.
//
//sumtype:decl
type Command interface {
	Message
	Head() Header
}

// A RegionMessage is a message from a region to an authority.
//
//sumtype:decl
type RegionMessage interface {
	Message
	toCoordinator()
}

// A Packet is a message with its recipient. Delivery is best effort. A packet to the sender's own
// node must be handled before any other input, because a coordinator must learn at once that its own
// region has accepted another coordinator.
type Packet struct {
	To  member.ID
	Msg Message
}

// A Header precedes each command. A region obeys the first authority that claims a term above all
// that the region knows, and refuses every other one. Seq numbers the commands of a term. A region
// drops a command that has been overtaken, because the later one may contradict it.
type Header struct {
	Term, Seq uint64
}

// Head returns the header of a command.
func (h Header) Head() Header { return h }

// These are the commands.
type (
	// Claim announces the authority of a term, and asks for a Report. It is repeated until a Report
	// or Refused arrives.
	Claim struct{ Header }

	// Registered confirms a Report or Resumed. The region can now ask for homes.
	Registered struct{ Header }

	// Mismatch confirms a Report whose Agree differs from the authority's. The region gets neither
	// shards nor homes.
	Mismatch struct {
		Header
		Agree string // the authority's
	}

	// ShardHomes says where shards live. It answers GetShardHomes, and ends a handoff for the
	// regions that got BeginHandOff.
	ShardHomes struct {
		Header
		Homes []Home
	}

	// HostShards makes the region host shards. It is repeated until ShardsStarted or ShardsStopped
	// arrives.
	HostShards struct {
		Header
		Shards []Assignment
	}

	// BeginHandOff makes the region buffer the messages of shards, and send a marker behind its last
	// message to each host. It is repeated until BeginHandOffAck arrives.
	BeginHandOff struct {
		Header
		Moves []Move
	}

	// HandOff makes the host stop shards gracefully, once it has the markers of the nodes in From. It
	// is repeated until ShardsStopped arrives.
	HandOff struct {
		Header
		From  []member.ID // sorted
		Moves []Attempt
	}

	// StopShards makes the host cancel shards at once, because it no longer owns them. It is
	// repeated until ShardsStopped arrives.
	StopShards struct {
		Header
		Shards []Tenure
	}

	// KeepPins makes the region remember pins, and include them in its reports to later
	// coordinators. It is repeated until PinsKept arrives.
	KeepPins struct {
		Header
		Pins []Pin
	}
)

// These are the messages of a region.
type (
	// Report is all that an authority must know of a region. It answers a Claim. A region also sends
	// it unasked, to show that it waits for an authority. Only the first report of a term counts for
	// the hosted shards, because the authority itself causes all later changes.
	Report struct {
		Term        uint64    // the highest that the region has accepted
		Coordinator member.ID // the authority of that term
		Agree       string    // the settings that all regions of a type must share, such as the shard count
		Proxy       bool      // the region routes, but never hosts
		Leaving     bool      // the region is leaving or drained, so it hands off its shards and takes none
		Joining     bool      // the region's node has not seen itself Up, so it takes no shards yet
		Hosted      []Hosted
		Released    []Tenure // these have stopped here, and their backlogs wait for a new home
		Pins        []Pin    // all that the region knows, sorted by shard
	}

	// Refused says that the region obeys a higher term, or another authority of the same term. Without
	// a term, it only names the coordinator to a region that has reported to the wrong node.
	Refused struct {
		Highest     uint64
		Coordinator member.ID // the authority of that term; zero if the region does not know it
	}

	// GetShardHomes asks where shards live. It is repeated until ShardHomes arrives.
	GetShardHomes struct{ Shards []string }

	// ShardsStarted confirms HostShards.
	ShardsStarted struct{ Shards []Tenure }

	// BeginHandOffAck confirms BeginHandOff.
	BeginHandOffAck struct{ Acks []Ack }

	// ShardsStopped says that tenures have ended here, or have not begun and never will. It is
	// repeated until the region knows the next home.
	ShardsStopped struct{ Shards []Tenure }

	// GracefulShutdown asks the authority to hand off all shards of a region that is leaving or
	// drained, and to give it no more. It is repeated for as long as that holds.
	GracefulShutdown struct{}

	// Resumed says that a drained region takes shards again. It is repeated until Registered arrives.
	Resumed struct{}

	// PinsKept confirms KeepPins. Each entry has the epoch of the shard's latest pin in the region.
	PinsKept struct{ Kept []Tenure }

	// Loads has the measurements of hosted shards. Each replaces the shard's previous one.
	Loads struct{ Loads []Load }

	// GetHighestTerm asks for the highest term that a node knows. A region that joins the type sends
	// it to every node that may have been a coordinator, and repeats it until HighestTerm arrives.
	GetHighestTerm struct{}
)

func (Report) toCoordinator()           {}
func (Refused) toCoordinator()          {}
func (GetShardHomes) toCoordinator()    {}
func (ShardsStarted) toCoordinator()    {}
func (BeginHandOffAck) toCoordinator()  {}
func (ShardsStopped) toCoordinator()    {}
func (GracefulShutdown) toCoordinator() {}
func (Resumed) toCoordinator()          {}
func (PinsKept) toCoordinator()         {}
func (Loads) toCoordinator()            {}
func (GetHighestTerm) toCoordinator()   {}

// MaxDrainCheck is the longest interval at which a drained region and its coordinator confirm the
// drain to each other. That corrects a GracefulShutdown or Resumed which was lost or overtaken.
const MaxDrainCheck = 5 * time.Minute

// StaleRoute goes from one region to another. The recipient has sent a message for a tenure that is
// not hosted here, so it must drop its route and ask for the shard's home.
type StaleRoute struct {
	Shard string
	Epoch Epoch
}

// HighestTerm answers GetHighestTerm. The region must obey no lower term.
type HighestTerm struct{ Term uint64 }

// A Home is the node on which a shard lives during one tenure.
type Home struct {
	Tenure
	Node member.ID
}

// An Assignment makes a region host a shard. Previous is the node that may have the shard's backlog,
// or zero if there is none.
type Assignment struct {
	Tenure
	Previous member.ID
}

// A Move announces that a tenure on Host is about to end. Next identifies this attempt at a handoff.
// Markers and acknowledgements carry it, so that those of an abandoned attempt can be ignored.
type Move struct {
	Tenure
	Host member.ID
	Next Epoch
}

// An Attempt is a [Move] without its host, which is the message's sender or recipient.
type Attempt struct {
	Tenure
	Next Epoch
}

// An Ack acknowledges a [Move]. Marked says that the region has sent a marker to the host.
type Ack struct {
	Shard  string
	Next   Epoch
	Marked bool
}

// Hosted is a tenure in a [Report]. Draining says that its entities are already being stopped, which
// cannot be undone.
type Hosted struct {
	Tenure
	Draining bool
}

// A Pin is an operator's request that a shard live at an address, whenever a region there can host
// it. The zero address removes an earlier pin. Of two pins for one shard, the higher At wins.
type Pin struct {
	Shard string
	To    member.Address
	At    Epoch
}

// A Load is the measured traffic of a shard. Rates are integers, so that each has one encoding.
type Load struct {
	Shard    string
	Messages uint64 // handled in a thousand seconds
	Bytes    uint64 // of these messages, in a thousand seconds
	Seconds  uint64 // the duration of the measurement
}

// Later returns the higher of two epochs.
func Later(a, b Epoch) Epoch {
	if a.Less(b) {
		return b
	}
	return a
}

// Each calls do for the entries of a message's list, in order.
func Each[E any](list []E, do func(E)) {
	for _, e := range list {
		do(e)
	}
}

// ByShard returns the values of a map in the order of its keys, which are the names of shards.
func ByShard[V any](m map[string]V) (values []V) {
	values = slices.Grow(values, len(m))
	for _, name := range sorting.Keys(m) {
		values = append(values, m[name])
	}
	return values
}
