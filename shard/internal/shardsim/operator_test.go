package shardsim

import (
	"slices"
	"strconv"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/shard/internal/coordinator"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/region"
	"github.com/troupe-go/troupe/shard/internal/ring"
)

// An operator pins and releases shards, and drains and resumes nodes. It remembers what the
// cluster has promised in return.
type operator struct {
	*world
	pins map[string]pin // the latest accepted pin of each shard
}

// A pin is a request that a coordinator has accepted.
type pin struct {
	to member.Address // zero if the request removed the pin
	by *node          // the coordinator
	// target is the node that must get the shard even without rebalancing. It is nil if the request
	// promised no move, or if the node has since been unable to host.
	target *node
}

var strategies = []placement.Strategy{
	placement.LeastShards{},
	placement.LeastShards{AbsoluteLimit: 3, RelativeLimit: 0.5},
	placement.LeastLoad{Settle: time.Second},
	placement.LeastShardsLegacy{},
	placement.ConsistentHashing{},
	placement.Together{},
	placement.Together{Group: func(id string) string { return id }},
	placement.External{Limit: 4},
	hesitant{},
}

// hesitant is a user's strategy that names no home while a member is joining.
type hesitant struct{ placement.LeastShards }

func (hesitant) Name() string { return "hesitant" }

func (h hesitant) Allocate(s placement.State, shard string) (member.ID, bool) {
	if slices.ContainsFunc(s.Members, func(m member.Member) bool { return m.Status == member.Joining }) {
		return member.ID{}, false
	}
	return h.LeastShards.Allocate(s, shard)
}

// operate is the script in which an operator acts during random faults. The cluster must then come
// to rest, go through graceful changes without a needless move, and keep its pins in a restart.
func operate(w *world) {
	o := &operator{world: w, pins: map[string]pin{}}
	o.configure()
	w.drawFaults()
	w.faults.storeSlow, w.faults.lateWant = w.rng.Float64()/4, 0.3
	w.ledger.strict = false // isolation lets a handoff go ahead without a node's last messages
	for range 3 + w.rng.IntN(2) {
		w.join("host")
	}
	if w.chance(0.5) {
		w.join("edge")
	}
	w.traffic()
	o.reportLoads()
	for end := w.now.Add(25 * time.Second); w.failure == "" && w.now.Before(end); w.run(w.upTo(1500 * time.Millisecond)) {
		o.act()
		w.inspect()
	}
	w.calmDown()
	o.keepOneHost()
	o.mustRest()
	for range 3 {
		o.changeGracefully()
	}
	if w.db != nil {
		o.restartAll()
		o.mustRest()
	}
}

// configure draws the settings of the type.
func (o *operator) configure() {
	o.numberShards(12 + o.rng.IntN(13))
	c, r := &o.cfg.coordinator, &o.cfg.ring
	c.Strategy = pick(o.world, strategies)
	o.note("the strategy is %T%+v", c.Strategy, c.Strategy)
	if o.chance(0.3) {
		c.RebalanceEvery = -1
	}
	if o.chance(0.3) {
		c.Always, r.Always = o.shards[:4], o.shards[:4]
	}
	if o.chance(0.3) {
		o.views.versions, c.RollOut, r.RollOut = true, o.upTo(20*time.Second), o.upTo(20*time.Second)
	}
	if o.chance(0.3) {
		r.Moves, r.Groups = 2, []string{placement.DefaultGroup, "other"}
	}
	o.views.evicts = o.chance(0.5)
	if o.who == byCoordinator && o.chance(0.7) {
		o.db, c.Stored = newDatabase(o.world), true
	}
	if o.who == byCoordinator && o.chance(0.2) {
		o.record = &record{writers: map[string]coordinator.Record{}, hosts: map[string]int64{}}
	}
}

// numberShards gives the type this many shards with decimal names, for either authority.
func (w *world) numberShards(count int) {
	w.shards = nil
	for i := range count {
		w.shards = append(w.shards, strconv.Itoa(i))
	}
	exists := func(name string) bool { return slices.Contains(w.shards, name) }
	w.cfg.ring.Shards, w.cfg.coordinator.Exists, w.cfg.region.Exists = count, exists, exists
}

func pick[E any](w *world, from []E) E { return from[w.rng.IntN(len(from))] }

// hosts returns the running nodes that have the type's role and stay in the cluster.
func (w *world) hosts() []*node {
	return slices.DeleteFunc(w.alive(), func(n *node) bool {
		m, _ := member.Find(w.views.members, n.id)
		return !m.HasRole("host")
	})
}

// act does one thing, often with a second one right after it: faults hide in those gaps.
func (o *operator) act() {
	n, shard := pick(o.world, o.alive()), pick(o.world, o.shards)
	soon := o.upTo(8 * o.faults.delay)
	switch o.rng.IntN(14) {
	case 0:
		o.move(shard, n)
		o.after(soon, func() { o.move(shard, pick(o.world, o.alive())) })
	case 1:
		for _, shard := range o.shards[:1+o.rng.IntN(len(o.shards))] {
			o.move(shard, n)
		}
	case 2:
		o.setHome(shard, pick(o.world, []member.Address{{}, n.id.Address, addressOf(len(o.nodes))}))
		o.move("no such shard", n)
	case 3:
		o.release(shard)
		o.after(soon, func() { o.release(shard) })
	case 4:
		o.drain(n, o.chance(0.6))
		o.resumeAtRelease(n)
	case 5:
		o.drain(n, !n.drained)
		o.after(soon, func() { o.drain(n, !n.drained) })
	case 6:
		n.isolatedUntil = o.now.Add(o.upTo(8 * time.Second))
		o.note("%s is isolated", n.name)
		o.release(shard)
		o.move(pick(o.world, o.shards), pick(o.world, o.alive()))
	case 7:
		o.replaceOldest(shard, n)
	case 8:
		if len(o.nodes) < 12 {
			o.join("host")
			o.drain(o.nodes[len(o.nodes)-1], true)
		}
	default:
		o.strike()
	}
}

// replaceOldest lets the coordinator leave right after a request, and resumes a drained node while
// it registers with the next one.
func (o *operator) replaceOldest(shard string, n *node) {
	if len(o.hosts()) <= 3 {
		return
	}
	o.move(shard, n)
	o.leave(o.hosts()[0])
	if !n.drained {
		return
	}
	term := n.region.Term()
	var poll func()
	poll = func() {
		switch {
		case n.dead || o.quiet || o.who == byRing:
		case n.region.Term() == term:
			o.after(o.faults.delay, poll)
		default:
			o.drain(n, false)
		}
	}
	poll()
}

// resumeAtRelease resumes a drained node of a ring just after it has begun to release its lease.
func (o *operator) resumeAtRelease(n *node) {
	switch {
	case o.who != byRing || n.dead || o.quiet || !n.drained || n.keeper == nil:
	case n.keeper.desired.Wanted:
		o.after(time.Millisecond+o.faults.delay/4, func() { o.resumeAtRelease(n) })
	default:
		o.drain(n, false)
	}
}

// awake reports whether a node can take a request now.
func (n *node) awake() bool { return n.joined && !n.dead && !n.w.now.Before(n.pausedUntil) }

// request sends a request to the coordinator that a random node knows. It returns that coordinator
// if it accepts.
func (o *operator) request(in coordinator.Input) (accepted *node) {
	via := pick(o.world, o.alive())
	if via.coordinator == nil {
		return nil
	}
	c := o.node(via.coordinator.Coordinator())
	if c == nil || !c.awake() || c.coordinator == nil {
		return nil
	}
	err := c.stepCoordinator(in)
	o.note("the operator asks %s for %T%+v: %v", c.name, in, in, err)
	if err != nil {
		return nil
	}
	return c
}

func (o *operator) move(shard string, to *node) (accepted bool) {
	by := o.request(coordinator.Pin{Shard: shard, To: to.id.Address, Now: true})
	if by == nil {
		return false
	}
	p := pin{to: to.id.Address, by: by}
	if !to.drained {
		p.target = to
	}
	o.pins[shard] = p
	o.ledger.seen["pins"]++
	return true
}

func (o *operator) setHome(shard string, to member.Address) {
	if by := o.request(coordinator.Pin{Shard: shard, To: to}); by != nil {
		o.pins[shard] = pin{to: to, by: by}
	}
}

func (o *operator) release(shard string) {
	if o.who == byCoordinator {
		if by := o.request(coordinator.Release{Shard: shard}); by != nil {
			o.pins[shard] = pin{by: by}
			o.ledger.seen["releases"]++
		}
		return
	}
	for _, n := range o.alive() {
		if n.ring == nil || !n.awake() {
			continue
		}
		if home, ok := n.ring.Home(shard); ok && home.Node == n.id {
			o.note("the operator asks %s to release %s", n.name, shard)
			n.step(ring.ReleaseShard{Shard: shard})
			o.ledger.seen["releases"]++
		}
	}
}

// drain drains or resumes a node. It leaves one host undrained, so that a leaving node has a successor.
func (o *operator) drain(n *node, on bool) {
	isLast := on && !slices.ContainsFunc(o.hosts(), func(other *node) bool { return other != n && !other.drained })
	if !n.awake() || isLast {
		return
	}
	o.note("the operator drains %s: %v", n.name, on)
	n.drained = on
	n.step(region.SetDrained{On: on})
	if !on {
		o.ledger.seen["resumes"]++
		return
	}
	o.ledger.seen["drains"]++
	for shard, p := range o.pins { // any order: each pin changes by itself
		if p.target == n {
			p.target = nil
			o.pins[shard] = p
		}
	}
}

// keepOneHost makes sure that the faults have left a host that is not drained.
func (o *operator) keepOneHost() {
	if !slices.ContainsFunc(o.hosts(), func(n *node) bool { return !n.drained }) {
		o.join("host")
	}
}

// reportLoads lets each host report its shards from time to time. A shard's load never changes.
func (o *operator) reportLoads() {
	for _, n := range o.alive() {
		var loads []protocol.Load
		for _, h := range n.region.Hosted() {
			number, _ := strconv.Atoi(h.Shard)
			loads = append(loads, protocol.Load{Shard: h.Shard, Messages: uint64(number%5) * 3000, Seconds: 60})
		}
		if n.awake() && n.coordinator != nil {
			n.step(region.Measured{Loads: loads})
		}
	}
	o.after(3*time.Second, o.reportLoads)
}

// restartAll stops every node, and starts the hosts again at their addresses, with the same store.
func (o *operator) restartAll() {
	hosts := o.hosts()
	for _, n := range o.alive() {
		o.change(func() { o.setStatus(n.id, member.PreparingForShutdown) })
	}
	o.run(time.Second)
	for _, n := range o.alive() {
		n.end("stops with the whole cluster")
	}
	o.views = membership{}
	if o.record != nil {
		o.record = &record{writers: map[string]coordinator.Record{}, hosts: map[string]int64{}}
	}
	for shard, p := range o.pins { // any order: each pin changes by itself
		p.target = nil
		o.pins[shard] = p
	}
	for _, old := range hosts {
		n := o.newNodeAt(old.id.Address)
		n.join()
		o.admit(n, "host")
	}
	o.run(5 * time.Second)
	o.probe()
	o.ledger.seen["restarts"]++
}
