package swarm

import (
	"bytes"
	"context"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/internal/storage/faulty"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/transport"
)

// injectAll returns once all faults have ended and all requests have begun.
func (sim *simulation) injectAll() {
	var running sync.WaitGroup
	for _, s := range sim.faults {
		running.Go(func() {
			lead := time.Duration(s.n%40) * 100 * time.Microsecond // up to a few latencies
			time.Sleep(s.at - lead)
			if s.n%5 < 3 {
				sim.beginSurge()
			}
			sim.hurrySequences()
			time.Sleep(lead)
			end := time.Now().Add(s.lasts)
			sim.inject(s, end)
			time.Sleep(time.Until(end))
		})
	}
	running.Wait()
	time.Sleep(time.Until(sim.began.Add(loadDuration + 2*time.Second)))
}

func (sim *simulation) inject(s fault, end time.Time) {
	a := sim.cluster.App(s.node)
	sim.eventf("", "FAULT %v", s)
	sim.noteSharedFault(s, end)
	switch s.kind {
	case "crash":
		sim.crash(a, s)
	case "absence": // a crash without a prompt restart, which would tell the others that the process has ended
		sim.prolong(fmt.Sprint("down ", s.node), end)
		sim.crash(a, s)
	case "callbacks":
		sim.breakCallbacks(s, end)
	case "crashAll":
		for i := range sim.nodes {
			sim.kill(sim.cluster.App(i).process)
		}
	case "crashAtWrite":
		loss := []faulty.Fault{faulty.LostRequest, faulty.LostReply, faulty.LateWrite}[s.n/12%3]
		sim.db.Set(faulty.Trap{At: faulty.Write + faulty.Access(s.n%3), Skip: s.n / 3 % 4, Until: time.Now().Add(2 * time.Second), Loss: loss, Kills: true})
	case "leave", "deploy":
		sim.rollOut(s)
	case "move":
		regions := append(shard.Regions(a.node), a.kinds[0].client.Region(), a.kinds[1].client.Region())
		err := regions[s.n%len(regions)].Move(sim.ctx, fmt.Sprint(s.n/16%sim.shards), sim.peerOf(s))
		if err == nil {
			sim.count("moves")
		}
		if sim.on["sequences"] && a.tallies != nil && a.probes != nil {
			busy := []*entity.Client[Tally]{a.tallies, a.probes}[s.n/2%2].Region()
			_ = busy.Move(sim.ctx, busy.ShardOf("n0"), sim.peerOf(s)) // it may be refused
		}
	case atCommit:
		sim.interruptCommit(s)
	case atStep:
		sim.interruptProtocol(s)
	case "freeze":
		sim.locked(func() { a.frozen = timing.Later(a.frozen, end) }) // freezes may overlap
		sim.noteFailure(suspension, s.node, end)
		a.conn.Freeze(sim.prolong(fmt.Sprint("freeze ", a.node.ID()), end))
		sim.disturbNetwork(s)
	case "partition", "split", "oneWay", "reset", "slowNet":
		sim.disturbNetwork(s)
	case "isolation": // the node cannot even learn from the store that it was replaced
		a.cutOff(end)
		sim.disturbNetwork(s)
	case "nodeOutage":
		a.cutOff(end)
	case "codecOutage":
		for i := range sim.nodes {
			p := sim.cluster.App(i)
			if i == s.node || s.n%2 == 0 {
				sim.locked(func() { p.keyless = timing.Later(p.keyless, end) })
			}
		}
	case "overload":
		sim.overload(s, end)
	case "failover":
		sim.db.Failover(sim.prolong(string(faulty.Outage), time.Now().Add(s.lasts/2)))
	case "codecBlips":
		sim.prolong(s.kind, end)
	default:
		sim.db.Begin(faulty.Fault(s.kind), sim.prolong(s.kind, end))
	}
}

// prolong returns the latest end of the faults with a name, so that a short fault does not end a long one.
func (sim *simulation) prolong(name string, end time.Time) time.Time {
	sim.locked(func() {
		end = timing.Later(end, sim.until[name])
		sim.until[name] = end
	})
	return end
}

// cutOff takes the database away from the process.
func (a *app) cutOff(end time.Time) {
	a.noteFailure(database, a.index, end)
	a.conn.CutOff(a.prolong(fmt.Sprint("cut off ", a.node.ID()), end))
}

// partition separates one node from the others while the fault lasts, or half of the nodes for a split.
// The cluster can heal only all partitions at once, so the others are set up again in the same instant.
func (sim *simulation) partition(s fault) {
	side := []int{s.node}
	for s.kind == "split" && len(side) < sim.nodes/2 {
		side = append(side, (s.node+len(side))%sim.nodes)
	}
	for _, node := range side {
		sim.noteFailure(network, node, time.Now().Add(s.lasts))
	}
	sim.locked(func() {
		sim.partitions[s] = side
		sim.separations = append(sim.separations, separation{period: period{time.Now(), time.Now().Add(s.lasts)}, side: side})
	})
	sim.cluster.Partition(side...)
	time.Sleep(s.lasts)
	sim.locked(func() {
		delete(sim.partitions, s)
		sim.cluster.Heal()
		for _, other := range sim.partitions {
			sim.cluster.Partition(other...)
		}
	})
}

// crash kills a node. It may first mute it briefly, so that the node handles messages whose acknowledgements are lost.
func (sim *simulation) crash(a *app, s fault) {
	if s.n%3 == 0 || !sim.on["sequences"] || sim.on[relayed] {
		sim.kill(a.process)
		return
	}
	net := sim.cluster.Network()
	sim.noteFailure(network, s.node, time.Now())
	sim.others(s.node, net.Cut)
	sim.hurrySequences()
	time.Sleep(500 * time.Millisecond)
	sim.kill(a.process)
	sim.others(s.node, net.Reset)
	time.Sleep(time.Millisecond)
	sim.others(s.node, net.Heal)
}

// peerIndexOf returns the second node of a fault that involves two.
func (sim *simulation) peerIndexOf(s fault) int { return (s.node + 1 + s.n%(sim.nodes-1)) % sim.nodes }

func (sim *simulation) peerOf(s fault) troupe.Address {
	return sim.cluster.Node(sim.peerIndexOf(s)).ID().Address
}

// rollOut replaces nodes one at a time, unless another rollout is in progress. A deployment switches
// to the other version of the program, and may stop halfway.
func (sim *simulation) rollOut(s fault) {
	inProgress := sim.rolling.Swap(true)
	if inProgress {
		return
	}
	defer sim.rolling.Store(false)
	count := 1
	if s.kind == "deploy" {
		sim.release.Store(3 - sim.release.Load())
		count += s.n % sim.nodes
	}
	for i := range count {
		sim.replace((s.node + i) % sim.nodes)
	}
}

func (sim *simulation) disturbNetwork(s fault) {
	if sim.on[relayed] {
		sim.cluster.App(s.node).cutOff(time.Now().Add(s.lasts))
		return
	}
	sim.noteFailure(network, s.node, time.Now().Add(s.lasts))
	net, self, other := sim.cluster.Network(), sim.cluster.Address(s.node), sim.peerOf(s)
	switch s.kind {
	case "freeze", "partition", "split", "isolation":
		sim.partition(s)
	case "oneWay":
		sim.noteCutLink(period{time.Now(), time.Now().Add(s.lasts)}, s.node, sim.peerIndexOf(s))
		net.Cut(self, other)
		time.Sleep(s.lasts)
		net.Heal(self, other)
	case "reset":
		for range 3 {
			sim.hurrySequences()
			time.Sleep(100 * time.Microsecond)
			net.Reset(self, other)
			if s.n%4 > 0 {
				sim.others(s.node, net.Reset)
			}
			sim.hurrySequences()
			time.Sleep(s.lasts / 8)
		}
	case "slowNet":
		sim.others(s.node, func(a, b troupe.Address) { net.Delay(a, b, time.Duration(s.n)*400*time.Microsecond) })
		time.Sleep(s.lasts)
		sim.others(s.node, func(a, b troupe.Address) { net.Delay(a, b, time.Millisecond) })
	}
}

// waitWhileFrozen holds up the application's code while its process is frozen.
func (a *app) waitWhileFrozen() {
	var until time.Time
	a.locked(func() { until = a.frozen })
	for time.Now().Before(until) && !a.conn.Dead.Load() {
		time.Sleep(min(time.Until(until), 100*time.Millisecond))
	}
}

// A freezingTransport is a transport that stops its node's membership loop while the process is frozen.
type freezingTransport struct {
	transport.Transport
	of *app
}

type freezingEndpoint struct {
	transport.Endpoint
	of *app
}

func (s freezingTransport) Listen(ctx context.Context, c transport.Config, h peerlink.Handler) (transport.Endpoint, error) {
	e, err := s.Transport.Listen(ctx, c, h)
	return freezingEndpoint{e, s.of}, err
}

func (e freezingEndpoint) Send(to troupe.ID, lane peerlink.Lane, payload []byte) error {
	var frozen bool
	e.of.locked(func() { frozen = time.Now().Before(e.of.frozen) })
	if frozen && lane.Base() == peerlink.Control && isMembershipLoop(debug.Stack()) {
		e.of.waitWhileFrozen()
	}
	return e.Endpoint.Send(to, lane, payload)
}

// isMembershipLoop reports whether the node's loop sends for itself. Send must not block any other
// caller, since components rely on that and may hold a mutex.
func isMembershipLoop(stack []byte) bool {
	return bytes.Contains(stack, []byte("troupe.(*Node).run(")) && !bytes.Contains(stack, []byte("troupe.(*Port).Send"))
}
