package swarm

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/transport"
)

// atStep is the fault that starts a move, a downing or a change of coordinator, and interrupts it after a control message.
const atStep = "atStep"

// A stepTrap waits for a step of a protocol. A step is the first arrival of a kind of control message, so the trap
// needs no list of the messages. The simulation's mutex guards seen.
type stepTrap struct {
	shardPorts map[uint32]bool
	membership bool // it counts the messages of all other ports instead
	step       int
	seen       map[string]bool
	sprung     chan [2]int // the sender and the receiver
}

// kindOf returns the kind of a frame, or "" if the trap ignores it. A frame begins with its port's number. On the port
// of a type's shards, the next byte is its kind.
func (t *stepTrap) kindOf(frame []byte) string {
	switch {
	case len(frame) < 5 || t.shardPorts[binary.BigEndian.Uint32(frame)] == t.membership:
		return ""
	case t.membership: // the length of gossip changes with the members' state
		return fmt.Sprint(frame[:5], len(frame))
	}
	return fmt.Sprint(frame[4])
}

// watchShards adds the ports of all types that a node has joined.
func (t *stepTrap) watchShards(n *troupe.Node) {
	for _, region := range shard.Regions(n) {
		t.shardPorts[portOf(region.TypeName())] = true
	}
}

func portOf(typ string) uint32 {
	port := fnv.New32a()
	fmt.Fprint(port, "troupe.shard/", typ)
	return port.Sum32()
}

// sequenceSteps recognizes the control messages of the types to which sequences send.
var sequenceSteps = stepTrap{shardPorts: map[uint32]bool{portOf(tallyType): true, portOf(probeType): true}}

func (sim *simulation) interruptProtocol(s fault) {
	random := rand.New(rand.NewPCG(sim.seed, uint64(s.at)))
	cause := pick(random, "drain", "drain", "drain", "move", "leave", "crash", "partition")
	trap := &stepTrap{shardPorts: map[uint32]bool{}, step: 1 + random.IntN(pick(random, 4, 10)), seen: map[string]bool{}, sprung: make(chan [2]int, 1)}
	if cause != "drain" && cause != "move" && random.IntN(2) == 0 {
		trap.membership, trap.step = true, 1+random.IntN(16)
	}
	trap.watchShards(sim.cluster.Node(s.node))
	if sim.on["sequences"] && !trap.membership && random.IntN(3) > 0 { // their shards have a backlog
		trap.shardPorts = sequenceSteps.shardPorts
	}
	sim.trap.Store(trap)
	defer sim.trap.CompareAndSwap(trap, nil)
	within, end := sim.startProtocol(cause, s)
	defer end()
	select {
	case nodes := <-trap.sprung:
		victim, effect := pick(random, nodes[0], nodes[0], nodes[1]), pick(random, "crash", "crash", "leave", "reset")
		sim.eventf("", "%s of node %d after step %d, from node %d to node %d", effect, victim, trap.step, nodes[0], nodes[1])
		sim.count("faults at a step")
		switch effect {
		case "crash":
			sim.kill(sim.cluster.App(victim).process)
		case "leave":
			sim.replace(victim)
		default:
			sim.noteFailure(network, victim, time.Now())
			sim.others(victim, sim.cluster.Network().Reset)
		}
	case <-time.After(within):
	}
}

// startProtocol returns the time that the protocol may take, and a function that removes its cause.
func (sim *simulation) startProtocol(cause string, s fault) (within time.Duration, end func()) {
	a, done := sim.cluster.App(s.node), make(chan struct{})
	sim.eventf("", "%s of node %d", cause, s.node)
	go func() {
		defer close(done)
		ctx, cancel := context.WithTimeout(sim.ctx, time.Second)
		defer cancel()
		switch cause { // the fault may fail any of these requests
		case "drain":
			_ = shard.Drain(ctx, a.node, a.node.ID())
		case "move":
			for _, region := range shard.Regions(a.node) {
				_ = region.Move(ctx, fmt.Sprint(s.n%sim.shards), sim.peerOf(s))
			}
		case "leave":
			sim.replace(s.node)
		default:
			sim.inject(fault{kind: cause, node: s.node, lasts: 12 * time.Second}, time.Time{})
		}
	}()
	if cause == "drain" {
		return 2 * time.Second, func() {
			<-done
			_ = shard.Resume(sim.ctx, a.node, a.node.ID())
		}
	}
	return 8 * time.Second, func() { <-done }
}

// A tappedTransport shows the simulation's trap each control message that a node has received.
type tappedTransport struct {
	transport.Transport
	sim  *simulation
	node int
}

// A nodeHandler has the optional methods of a node's handler, which a wrapper must not hide.
type nodeHandler interface {
	peerlink.Handler
	peerlink.BatchHandler
	peerlink.BreakHandler
}

type tappedHandler struct {
	nodeHandler
	of tappedTransport
}

func (t tappedTransport) Listen(ctx context.Context, c transport.Config, h peerlink.Handler) (transport.Endpoint, error) {
	return t.Transport.Listen(ctx, c, tappedHandler{h.(nodeHandler), t})
}

func (h tappedHandler) Receive(from troupe.ID, lane peerlink.Lane, frame []byte) {
	h.nodeHandler.Receive(from, lane, frame)
	sim := h.of.sim
	if lane == peerlink.Control && sequenceSteps.kindOf(frame) != "" {
		sim.count("steps with traffic")
		sim.hurrySequences()
	}
	trap := sim.trap.Load()
	if trap == nil || lane != peerlink.Control {
		return
	}
	kind, sender := trap.kindOf(frame), sim.cluster.Index(from)
	sim.locked(func() {
		if kind == "" || sender < 0 || trap.seen[kind] {
			return
		}
		trap.seen[kind] = true
		if len(trap.seen) == trap.step {
			trap.sprung <- [2]int{sender, h.of.node}
		}
	})
}
