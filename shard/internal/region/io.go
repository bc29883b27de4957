package region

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
	// Received has a control message. Messages for an authority are ignored.
	Received struct {
		From member.ID
		Msg  protocol.Message
	}
	// NoPort says that a node has not joined the type.
	NoPort struct{ From member.ID }
	// Wanted says that the shell has buffered the first message of a shard without a route.
	Wanted struct{ Shard string }
	// Marked says that a sender's marker has arrived. Epoch identifies the handoff.
	Marked struct {
		From  member.ID
		Shard string
		Epoch protocol.Epoch
	}
	// BacklogDone says that the previous host's marker has arrived. Epoch is that of the new host.
	BacklogDone struct {
		From  member.ID
		Shard string
		Epoch protocol.Epoch
	}
	// StaleRoute says that a message has arrived for a shard that is not hosted here with that
	// epoch. The shell forwards the message by itself.
	StaleRoute struct {
		From  member.ID
		Shard string
		Epoch protocol.Epoch
	}
	// Fenced says that the store has refused a write with Epoch, because the shard has a later owner
	// with the epoch Highest.
	Fenced struct {
		Shard          string
		Epoch, Highest protocol.Epoch
	}
	// EntitiesEnded answers a Drain or a Kill, once all entities of the shard have ended.
	EntitiesEnded struct {
		Shard string
		Epoch protocol.Epoch
	}
	// Flushed answers a Route, a Host or an Open with this Epoch, once the shard's backlog, buffer and
	// marker have been sent or delivered. It is harmless if nothing had waited.
	Flushed struct {
		Shard string
		Epoch protocol.Epoch
	}
	// Leave says that this node leaves gracefully, so it must hand off all its shards. If all nodes
	// that could take them are unreachable, it waits for them until the given time. With the zero
	// time, it waits for as long as they are members.
	Leave struct{ Until time.Time }
	// CancelHosted says that a leave has no time left for its handoffs, so all hosted shards must stop at once.
	CancelHosted struct{}
	// SetDrained drains or resumes this node. A drained node takes no shards, and hands off those
	// that another node can take.
	SetDrained struct{ On bool }
	// Alone says whether this node's ring knows of no other node that could take its shards.
	Alone struct{ On bool }
	// Measured has the loads of the hosted shards, for the coordinator.
	Measured struct{ Loads []protocol.Load }
	// Tick says that the time of [Output.Wake] has come. An additional Tick is harmless.
	Tick struct{}
)

func (ViewChanged) input()   {}
func (Received) input()      {}
func (NoPort) input()        {}
func (Wanted) input()        {}
func (Marked) input()        {}
func (BacklogDone) input()   {}
func (StaleRoute) input()    {}
func (Fenced) input()        {}
func (EntitiesEnded) input() {}
func (Flushed) input()       {}
func (Leave) input()         {}
func (CancelHosted) input()  {}
func (SetDrained) input()    {}
func (Alone) input()         {}
func (Measured) input()      {}
func (Tick) input()          {}

// Output is what the shell must do after a step. It must carry out Do before Send, because a packet
// may say that an action is done.
type Output struct {
	Send   []Packet  // best effort, and in order for each recipient
	Do     []Action  // in order
	Events []Event   // for the log, in order
	Wake   time.Time // when to step a Tick; zero for never
	Left   bool      // the leave is complete: no shard, backlog or buffered message is left to pass on
}

// A Packet is a message for a node, which may be this one.
type Packet = protocol.Packet

// An Action changes what the shell does with the messages or entities of one shard.
//
//sumtype:decl
type Action interface{ action() }

type (
	// Route sends the shard's messages to Home from now on. The backlog goes first, and then the
	// buffer. With Mark, a marker with this Epoch follows them, and arrives as BacklogDone. If Home is
	// this node, its entities get the buffer, or it is held with the other messages until Open.
	Route struct {
		Shard string
		Home  member.ID
		Epoch protocol.Epoch
		Mark  bool
	}
	// Host starts the shard here, and routes to it. A backlog that is still here goes first, and then
	// the buffer. If Await is not zero, only the messages from that node are handled at first. All
	// others are held until Open, including this node's own.
	Host struct {
		Shard string
		Epoch protocol.Epoch
		Await member.ID
	}
	// Open delivers the held messages in order, and holds no more. Epoch is that of the Host.
	Open struct {
		Shard string
		Epoch protocol.Epoch
	}
	// Buffer buffers this node's messages for the shard from now on. If MarkTo is not zero, a marker
	// with this Epoch follows the last message to that node, and arrives as Marked. That node can be
	// this one. Epoch identifies the handoff. A hosted shard keeps handling other nodes' messages.
	Buffer struct {
		Shard  string
		MarkTo member.ID
		Epoch  protocol.Epoch
	}
	// Drain lets the shard's entities handle the messages that they have, and stops them gracefully.
	// What they leave unhandled or send to their own shard meanwhile becomes the backlog, which waits
	// for a Route or a Host. Entities that still run at the Deadline are stopped as by Kill.
	Drain struct {
		Shard    string
		Epoch    protocol.Epoch
		Deadline time.Time
	}
	// Kill cancels the shard's entities at once, because this node no longer owns it. Their unhandled
	// messages and the held ones become the backlog.
	Kill struct{ Shard string }
)

func (Route) action()  {}
func (Host) action()   {}
func (Open) action()   {}
func (Buffer) action() {}
func (Drain) action()  {}
func (Kill) action()   {}

// An Event describes a decision, for the log.
//
//sumtype:decl
type Event interface{ event() }

type (
	// Disagrees says that the authority has other settings. This region gets neither shards nor homes
	// until it has an authority with the same ones.
	Disagrees struct {
		Coordinator       member.ID
		Ours, Coordinated string
	}
	// MarkersMissing says that a shard stops without the markers of some senders. Their late messages
	// are forwarded, and can be reordered.
	MarkersMissing struct {
		Shard string
		From  []member.ID
	}
	// BacklogMissing says that a shard has opened without the marker of its previous host.
	BacklogMissing struct {
		Shard string
		From  member.ID
	}
	// ShardFenced says that a shard is cancelled here, because the store knows a higher epoch.
	ShardFenced struct {
		Shard          string
		Epoch, Highest protocol.Epoch
	}
)

func (ShardFenced) event()    {}
func (Disagrees) event()      {}
func (MarkersMissing) event() {}
func (BacklogMissing) event() {}
