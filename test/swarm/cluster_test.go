package swarm

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/cluster/downing"
	"github.com/troupe-go/troupe/internal/storage/faulty"
	"github.com/troupe-go/troupe/sbr"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/troupetest"
)

// A process is one incarnation of a node. The simulation's mutex guards its times.
type process struct {
	index, version int
	node           *troupe.Node
	conn           *faulty.Conn
	frozen         time.Time // until then
	keyless        time.Time // until then the key service is down
	ended          time.Time
	leasesLost     []time.Time   // when it lost a ring lease
	hasFailed      bool          // it has ended, and not by a graceful leave
	cached         [accounts]int // the longest log that a cached view has shown here

	lastSettled      time.Time               // when it last worked and reached all members
	unreachableSince map[troupe.ID]time.Time // only the monitor uses it
}

func (sim *simulation) startCluster() error {
	cluster, err := troupetest.Start(sim.nodes, sim.setup, sim.configure)
	if err != nil {
		return err
	}
	sim.cluster = cluster
	for i := range sim.nodes {
		latency := time.Duration(1+(sim.seed+uint64(i))%7) * 300 * time.Microsecond
		sim.others(i, func(a, b troupe.Address) { cluster.Network().Delay(a, b, latency) })
		sim.background.Go(func() { sim.supervise(i) })
	}
	if sim.on["slowLink"] { // a detour through a third node is then faster
		from := int(sim.seed) % sim.nodes
		cluster.Network().Delay(cluster.Address(from), cluster.Address((from+1)%sim.nodes), 15*time.Millisecond)
	}
	return nil
}

func (sim *simulation) configure(i int, c *troupe.Config) {
	p := &process{index: i, version: int(sim.release.Load())}
	if sim.on[large] {
		sim.locked(func() {
			if sim.starting[i] == nil && i >= sim.nodes-2 {
				p.version = 3 - p.version
			}
		})
		c.AppVersion = fmt.Sprint(p.version)
	}
	p.conn = sim.db.Connect(func() { sim.kill(p) })
	sim.locked(func() { sim.starting[i] = p })
	c.Store, c.Seeds, c.Lanes, c.Roundtrip = p.conn.Store(), nil, 1+int(sim.seed/2%2), sim.seed%5 == 0
	if sim.on[relayed] {
		c.Transport = transport.Relay{}
		if sim.on["cipher"] {
			c.Secret = "known to all the nodes"
		}
	} else if sim.on["freeze"] {
		c.Transport = freezingTransport{c.Transport, &app{simulation: sim, process: p}}
	}
	if (sim.on[atStep] || sim.on["sequences"]) && !sim.on[relayed] {
		c.Transport = tappedTransport{c.Transport, sim, i}
	}
	c.Downing.Strategy, c.NoFastFailover = sim.options.downing, sim.options.noFastFailover
	c.Log = slog.New(nodeLog{simulation: sim, process: p})
	c.DeadLetter = func(l actor.DeadLetter) {
		if m, ok := l.Message.(entity.Message); ok {
			sim.logf("node %d drops %q for %s: %s", i, m.Arg, l.To, l.Reason)
			sim.locked(func() { sim.dropped = append(sim.dropped, slices.Clone(m.Arg)) })
		}
	}
}

func (sim *simulation) setup(n *troupe.Node) (*app, error) {
	var p *process
	sim.locked(func() {
		p = sim.starting[slices.IndexFunc(sim.starting, func(p *process) bool { return p.conn.Store() == n.Store() })]
	})
	p.node = n
	n.Events(func(e troupe.Event) {
		sim.countDecision(e)
		sim.noteRemoval(e, p.index)
	})
	sim.background.Go(func() {
		<-n.Done()
		p.conn.Dead.Store(true)
		sim.locked(func() { p.ended, p.hasFailed = time.Now(), n.Err() != nil })
		sim.eventf("", "node %d has ended: %v", p.index, n.Err())
		if strings.Contains(fmt.Sprint(n.Err()), "the member that admitted it is gone") {
			sim.disowned.Store(true)
		}
		// A leaving node downs itself if its handoff times out. replace checks that a fault has caused that.
		handoffTimedOut := errors.Is(n.Err(), context.DeadlineExceeded)
		if errors.Is(n.Err(), troupe.ErrDowned) && !handoffTimedOut {
			sim.checkDowned(p)
		}
		if n.Err() != nil {
			sim.noteFailure(network, p.index, time.Now())
		}
	})
	a := &app{simulation: sim, process: p, lifetimeApp: lifetimeApp{}}
	return a, sim.program(a, n)
}

// countDecision counts the final decisions of the split brain resolvers, which show that faults last long enough.
func (sim *simulation) countDecision(e troupe.Event) {
	news, _ := e.(troupe.Downing)
	d, isDecision := news.News.(sbr.Decision)
	if !isDecision || d.Lease == downing.LeaseAsked {
		return
	}
	sim.count("downing decisions")
}

func (sim *simulation) noteRemoval(e troupe.Event, seenBy int) {
	if removed, isRemoval := e.(troupe.MemberRemoved); isRemoval {
		sim.locked(func() { sim.removals = append(sim.removals, removal{removed.Member.ID, time.Now(), seenBy}) })
	}
}

// supervise starts a node again whenever it has stopped.
func (sim *simulation) supervise(i int) {
	for {
		select {
		case <-sim.cluster.Node(i).Done():
		case <-sim.ctx.Done():
			return
		}
		var pause time.Duration
		sim.locked(func() { pause = pick(sim.faultRandom, 100*time.Millisecond, time.Second, 4*time.Second) })
		if sleep(sim.ctx, pause) != nil {
			return
		}
		for sim.downFor(i) > 0 && sim.ctx.Err() == nil {
			_ = sleep(sim.ctx, sim.downFor(i))
		}
		sim.eventf("", "node %d starts with version %d", i, sim.release.Load())
		if err := sim.cluster.Restart(i); err != nil {
			sim.eventf("", "node %d has not started: %v", i, err)
		}
	}
}

// downFor returns how long a node must not start.
func (sim *simulation) downFor(i int) (d time.Duration) {
	sim.locked(func() { d = time.Until(sim.until[fmt.Sprint("down ", i)]) })
	return d
}

func (sim *simulation) kill(p *process) {
	if sim.cluster == nil || sim.cluster.App(p.index).process != p || !sim.cluster.Running(p.index) {
		return
	}
	wasDead := p.conn.Dead.Swap(true)
	if wasDead {
		return
	}
	sim.count("crashes")
	sim.noteFailure(network, p.index, time.Now().Add(max(sim.downFor(p.index), 0)))
	sim.eventf("", "node %d is killed", p.index)
	sim.background.Go(func() {
		sim.cluster.App(p.index).noteHosting()
		sim.cluster.Kill(p.index)
	})
}

func (sim *simulation) up(i int) bool {
	a := sim.cluster.App(i)
	m, ok := a.node.View().SelfMember()
	return sim.cluster.Running(i) && !a.conn.Dead.Load() && ok && m.Status == troupe.Up
}

func (sim *simulation) allUp() bool {
	for i := range sim.nodes {
		view := sim.cluster.Node(i).View()
		if !sim.up(i) || len(view.Members) != sim.nodes || len(view.Unreachable) > 0 {
			return false
		}
	}
	return true
}

// replace stops a node gracefully, and waits for its successor.
func (sim *simulation) replace(i int) {
	old := sim.cluster.App(i)
	sim.eventf("", "node %d leaves", i)
	sim.count("leaves")
	began := time.Now()
	err := old.node.Leave(sim.ctx)
	if err != nil && !sim.stopsAll && !sim.failedIn(since(began), anyLayer) {
		sim.failf("leave: node %d: %v", i, err)
	}
	sim.await(time.Minute, 100*time.Millisecond, func() bool { return sim.cluster.App(i) != old && sim.up(i) })
}

func (sim *simulation) others(i int, f func(a, b troupe.Address)) {
	for j := range sim.nodes {
		if j != i {
			f(sim.cluster.Address(i), sim.cluster.Address(j))
		}
	}
}

// awaitRecovery waits for all nodes, and deploys the second version. It reports whether all are up.
func (sim *simulation) awaitRecovery() bool {
	sim.release.Store(2)
	up := sim.await(3*time.Minute, 250*time.Millisecond, sim.allUp)
	for i := 0; up && i < sim.nodes; i++ {
		if sim.cluster.App(i).version != 2 {
			sim.replace(i)
			up = sim.await(3*time.Minute, 250*time.Millisecond, sim.allUp)
		}
	}
	return up
}

func (sim *simulation) why() (text string) {
	for i := range sim.nodes {
		for _, wait := range sim.cluster.Node(i).Why().Waits {
			text += fmt.Sprintf("node %d: %v; ", i, wait)
		}
	}
	return text
}

func (sim *simulation) shutDown(stop func()) {
	stop()
	for range 2 { // a supervisor may be starting a node
		sim.locked(func() {
			for _, p := range slices.Clone(sim.starting) {
				p.conn.Dead.Store(true)
			}
		})
		sim.cluster.Close()
		time.Sleep(time.Minute)
	}
}
