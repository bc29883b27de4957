package shardsim

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// waits returns all that a node's cores wait for.
func (n *node) waits() []protocol.Waiting {
	if n.ring != nil {
		return slices.Concat(n.election.Waits(), n.region.Waits(), n.ring.Waits())
	}
	return slices.Concat(n.election.Waits(), n.region.Waits(), n.coordinator.Waits())
}

// inspect asks every node what an operator or the shell can ask at any time, and checks that the
// answers agree with each other.
func (w *world) inspect() {
	for _, n := range w.nodes {
		if !n.awake() || n.view == nil || n.left || n.doomed {
			continue
		}
		waits := n.waits()
		for _, shard := range w.shards {
			n.inspectShard(shard, waits)
		}
		if n.region.Last(w.now) && !n.leaving {
			w.fail("%s is the last host, but does not leave", n.name)
		}
		if why := slices.Concat(n.region.Why("unknown"), n.why("unknown")); len(why) > 0 {
			w.fail("%s waits for a shard that does not exist: %v", n.name, why)
		}
		if n.coordinator != nil {
			n.inspectCoordinator()
		} else {
			n.inspectRing()
		}
	}
}

func (n *node) inspectShard(shard string, waits []protocol.Waiting) {
	w, s := n.w, n.slot(shard)
	isListed := slices.ContainsFunc(waits, func(x protocol.Waiting) bool { return x.Shard == shard || x.Shard == "" })
	isStuck := len(s.buffer) > 0 && w.now.Sub(s.turnedAt) > 2*time.Second
	if isStuck && !isListed && !n.region.Disagrees() && n.region.Registered() {
		w.fail("%s buffers messages for %s, and lists no wait", n.name, shard)
	}
	from, _, isLeaving := n.region.Leaving(shard)
	if isLeaving && s.home == from.Node {
		w.fail("%s still routes %s to %s, which hands it off", n.name, shard, from.Node)
	}
	if n.region.Moving(shard, w.now) {
		w.ledger.seen["seen moving"]++
	}
}

func (n *node) inspectRing() {
	if _, hasLease := n.ring.LeaseToken(); !hasLease && n.owns() {
		n.w.fail("the entities of %s may run, although it has no lease", n.name)
	}
	for _, shard := range n.w.shards {
		if id, ok := n.ring.Assigned(shard); ok && n.w.node(id) == nil {
			n.w.fail("%s assigns %s to %s, which does not exist", n.name, shard, id)
		}
	}
}

func (n *node) inspectCoordinator() {
	c := n.coordinator
	if leads := c.Describe() != "not the coordinator\n"; leads != (c.Term() != 0) {
		n.w.fail("%s has term %d, and describes itself as %q", n.name, c.Term(), c.Describe())
	}
	for _, id := range c.Awaited() {
		if _, isMember := n.view.Member(id); !isMember && c.MarginEnd(id).IsZero() {
			n.w.fail("%s waits for %s, which is neither a member nor within its margin", n.name, id)
		}
	}
}

// settle runs until no shard has started and nothing has waited for a while. It fails the world if
// that never happens.
func (w *world) settle() {
	const quietFor, patience = 25 * time.Second, 10 * time.Minute
	w.quiet = true
	for end := w.now.Add(patience); w.failure == ""; {
		before := w.ledger.seen["hosted"] + w.ledger.seen["moves"]
		w.run(quietFor)
		moved := w.ledger.seen["hosted"] + w.ledger.seen["moves"] - before
		waiter := slices.IndexFunc(w.nodes, func(n *node) bool { return !n.dead && (n.leaving || len(n.waits()) > 0) })
		switch {
		case moved == 0 && waiter < 0:
			return
		case w.now.Before(end):
		case moved > 0:
			w.fail("shards still move after %v without an input", patience)
		default:
			w.fail("%s still waits after %v without an input: %v", w.nodes[waiter].name, patience, w.nodes[waiter].waits())
		}
	}
}

// hostOf returns the one node that hosts a shard.
func (w *world) hostOf(shard string) *node {
	hosts := slices.DeleteFunc(w.alive(), func(n *node) bool { return n.slot(shard).tenant == nil })
	if len(hosts) != 1 {
		w.fail("at rest, %s has %d hosts: %s", shard, len(hosts), w.why(shard))
		return nil
	}
	return hosts[0]
}

// mustRest checks that the cluster comes to rest in the state that the operator has asked for.
func (o *operator) mustRest() {
	o.settle()
	o.probe()
	o.settle()
	for _, n := range o.hosts() {
		if hosted := n.region.Hosted(); n.drained && len(hosted) > 0 {
			o.fail("%s is drained, and still hosts %v", n.name, hosted)
		}
	}
	for _, shard := range o.shards {
		o.checkPin(shard, o.hostOf(shard))
	}
	o.checkShares()
}

func (o *operator) checkPin(shard string, host *node) {
	p := o.pins[shard]
	hasCrashed := p.by != nil && (p.by.doomed || p.by.dead && !p.by.leaving && o.ledger.seen["restarts"] == 0)
	if hasCrashed { // pins are saved in the background, so the crash may have taken this one along
		delete(o.pins, shard)
		return
	}
	i := slices.IndexFunc(o.hosts(), func(n *node) bool { return n.id.Address == p.to && !n.drained })
	if i < 0 || host == nil {
		return
	}
	want := o.hosts()[i]
	mustBeThere := o.cfg.coordinator.RebalanceEvery > 0 || p.target == want
	if mustBeThere && host != want {
		o.fail("%s is pinned to %s, and rests on %s", shard, want.name, host.name)
	}
}

// checkShares checks that every host which is not drained takes part.
func (o *operator) checkShares() {
	hosts := slices.DeleteFunc(o.hosts(), func(n *node) bool { return n.drained })
	var counts []int
	for _, n := range hosts {
		counts = append(counts, len(n.region.Hosted()))
	}
	c := o.cfg.coordinator
	isBalanced := c.RebalanceEvery > 0 && c.Strategy == placement.Strategy(placement.LeastShards{}) && o.ledger.seen["pins"] == 0 && len(o.pins) == 0
	mustBeEven := o.who == byRing || isBalanced && !o.views.versions
	if mustBeEven && o.failure == "" && slices.Max(counts)-slices.Min(counts) > 1 {
		o.fail("at rest, the hosts have %v shards", counts)
	}
	if o.who == byRing {
		return
	}
	// With any strategy, the coordinator must accept exactly the undrained hosts as targets.
	shard := o.shards[0]
	for _, n := range o.hosts() {
		if accepted := o.move(shard, n); accepted == n.drained {
			o.fail("a move to %s is accepted: %v, although it is drained: %v", n.name, accepted, n.drained)
		}
	}
	o.settle()
}

// changeGracefully makes one change to a cluster at rest, under traffic and with a slow store.
// No entity may be cancelled, and a shard that stops must start on another node.
func (o *operator) changeGracefully() {
	if o.failure != "" {
		return
	}
	before := map[string]*node{}
	for _, shard := range o.shards {
		before[shard] = o.hostOf(shard)
	}
	clear(o.ledger.started)
	killed, unseated := o.ledger.seen["killed"], o.ledger.seen["unseated"]
	o.faults.storeSlow, o.faults.gossip, o.quiet = 0.5, o.upTo(500*time.Millisecond), false
	o.traffic()
	giver := o.startChange()
	o.run(3 * time.Second)
	o.calmDown()
	o.settle()
	if o.ledger.seen["killed"] > killed {
		o.fail("entities were cancelled in a graceful change; %d leases ended", o.ledger.seen["unseated"]-unseated)
	}
	for _, shard := range o.shards {
		o.checkMoves(shard, before[shard], giver)
	}
	o.ledger.seen["graceful changes"]++
	o.mustRest()
}

// startChange drains a host, lets it leave, adds one, or resumes one. It returns the node that
// must give up its shards, if any.
func (o *operator) startChange() (giver *node) {
	n := pick(o.world, o.hosts())
	hasSuccessor := slices.ContainsFunc(o.hosts(), func(other *node) bool { return other != n && !other.drained })
	switch what := o.rng.IntN(4); {
	case n.drained:
		o.drain(n, false)
		return nil
	case what == 0 && hasSuccessor:
		o.faults.gossip = time.Millisecond // a member announces its own leave at once
		o.leave(n)
		return n
	case what == 1 && hasSuccessor:
		o.drain(n, true)
		return n
	}
	o.join("host")
	n = o.nodes[len(o.nodes)-1]
	if o.chance(0.5) {
		return nil
	}
	o.within(time.Second, n.region.Registered)
	if o.who == byRing && o.isUp(n) { // it may have a lease already, and then it gets shards
		return nil
	}
	o.drain(n, true)
	return n
}

// checkMoves checks where a shard has started during a graceful change.
func (o *operator) checkMoves(shard string, host, giver *node) {
	if o.views.versions { // the rule on versions moves shards too
		return
	}
	started := o.ledger.started[shard]
	// A strategy may rearrange the shards when a host goes, but not when a node comes that takes none.
	othersStay := giver != nil && (o.who == byRing || !giver.hasHosted && giver.drained)
	if othersStay && host != giver && len(started) > 0 {
		o.fail("%s has moved from %s, although only %s had to give up its shards", shard, host.name, giver.name)
	}
	for _, next := range started {
		if next == host {
			o.fail("%s was stopped on %s, and started there again", shard, host.name)
		}
		host = next
	}
}

func (w *world) isUp(n *node) bool {
	m, _ := member.Find(w.views.members, n.id)
	return m.Status == member.Up
}
