package coordinator

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// An Input is an argument of [Core.Step]. The core gets its inputs whether or not it leads.
//
//sumtype:decl
type Input interface{ input() }

type (
	// ViewChanged has a new view of the membership.
	ViewChanged struct{ View *member.View }
	// Received has a control message. Messages for a region are ignored.
	Received struct {
		From member.ID
		Msg  protocol.Message
	}
	// NoPort says that a node has not joined the type, or is leaving and has ended its part in it. It
	// hosts nothing. If it joins later, it asks this node for the highest term before it obeys any.
	NoPort struct{ From member.ID }
	// Pin is an operator's request that a shard live at an address. The zero address removes the
	// pin. With Now, the request is refused unless the region at that address can take the shard.
	Pin struct {
		Shard string
		To    member.Address
		Now   bool
	}
	// Release is an operator's request to remove a shard's pin and hand the shard off, to another
	// node if one can take it.
	Release struct{ Shard string }
	// TermReserved answers [Output.Reserve] with a term and the stored pins. Term is zero if the
	// request has failed.
	TermReserved struct {
		Term uint64
		Pins []protocol.Pin
	}
	// PinSaved answers [Output.Save]. If neither flag is set, the request has failed.
	PinSaved struct {
		protocol.Pin
		Kept   bool // the store has this pin, or a later one of its shard
		Fenced bool // the store refuses the pin's epoch
	}
	// Tick says that the time of [Output.Wake] has come. An additional Tick is harmless.
	Tick struct{}
)

func (ViewChanged) input()  {}
func (Received) input()     {}
func (NoPort) input()       {}
func (Pin) input()          {}
func (Release) input()      {}
func (TermReserved) input() {}
func (PinSaved) input()     {}
func (Tick) input()         {}

// Output is what the shell must do after a step. Of Reserve, Save and Record, each has at most one
// request in flight.
type Output struct {
	Send   []Packet  // best effort, and in order for each recipient
	Events []Event   // for the log, in order
	Wake   time.Time // when to step a Tick; zero for never

	Reserve uint64        // unless it is zero, the store must reserve a term that is at least this high
	Refused error         // the reason for which a Pin or a Release is refused
	Save    *protocol.Pin // the store must keep this pin
	Record  *Record       // this must be written to a majority of the members
}

// A Packet is a message for a node, which may be this one.
type Packet = protocol.Packet

// [Output.Refused] wraps one of these errors.
const (
	// ErrNotCoordinator means that another node leads, or that none does yet.
	ErrNotCoordinator = protocol.Error("shard coordinator: this node is not the coordinator")
	// ErrNoShard means that the type has no such shard.
	ErrNoShard = protocol.Error("shard coordinator: no such shard")
	// ErrUnfit means that the node cannot take the shard.
	ErrUnfit = protocol.Error("shard coordinator: the node cannot take it")
	// ErrUnsettled means that the shard has no home, or is starting or moving.
	ErrUnsettled = protocol.Error("shard coordinator: the shard has no home to leave")
)

// An Event describes a decision, for the log.
//
//sumtype:decl
type Event interface{ event() }

type (
	// TermBegan says that this node is the coordinator, and asks the regions what they host.
	TermBegan struct{ Term uint64 }
	// Recovered says that all possible hosts have reported, so any other shard can be allocated.
	Recovered struct {
		Term   uint64
		Shards int // how many have a home
	}
	// TermUnconfirmed says that this node leads with a term that the store has not reserved in time.
	TermUnconfirmed struct{ Term uint64 }
	// Superseded says that a region obeys a higher term. If this node is still the oldest in its own
	// view, it will claim an even higher one.
	Superseded struct{ Term, By uint64 }
	// Resigned says that this node is no longer the oldest eligible member.
	Resigned struct{ Term uint64 }
	// Moving says that a handoff has begun.
	Moving struct {
		Home protocol.Home
		Next protocol.Epoch
	}
	// HandoffAbandoned says that a shard stays on its host, because some regions have not acknowledged.
	HandoffAbandoned struct {
		Home   protocol.Home
		Silent []member.ID
	}
	// HandoffForced says that a handoff goes on without some acknowledgements, because the host
	// cannot keep the shard. The host forwards what those regions still send to it.
	HandoffForced struct {
		Home   protocol.Home
		Silent []member.ID
	}
	// HandoffSlow says that a shard has not stopped within HandOffTimeout. The coordinator keeps
	// waiting, because no other node may start the shard before that.
	HandoffSlow struct {
		Home  protocol.Home
		Since time.Time
	}
	// Placed says that a region has started a shard.
	Placed struct{ Home protocol.Home }
	// DuplicateHost says that two regions have reported one shard. The lower epoch is stopped.
	DuplicateHost struct {
		Stays protocol.Home
		Stops protocol.Home
	}
	// Disagrees says that a region has other settings. It gets no shards, and hands off those it has.
	Disagrees struct {
		Region       member.ID
		Theirs, Ours string
	}
)

func (TermBegan) event()        {}
func (Recovered) event()        {}
func (TermUnconfirmed) event()  {}
func (Superseded) event()       {}
func (Resigned) event()         {}
func (Moving) event()           {}
func (HandoffAbandoned) event() {}
func (HandoffForced) event()    {}
func (HandoffSlow) event()      {}
func (Placed) event()           {}
func (DuplicateHost) event()    {}
func (Disagrees) event()        {}
