package shardsim

import (
	"fmt"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/coordinator"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/region"
	"github.com/troupe-go/troupe/shard/internal/ring"
)

// A node runs a region, one of the two authorities, and a fake shell.
type node struct {
	w    *world
	id   member.ID
	name string
	view *member.View

	declared  string // empty unless it declares the type differently
	drained   bool   // by an operator
	hasHosted bool   // any shard, at any time
	alone     bool   // the region knows that its ring has no other host

	election    *coordinator.Election
	region      *region.Core
	coordinator *coordinator.Core // nil where there is a ring
	ring        *ring.Core        // nil where there is none
	keeper      *keeper           // of the seat
	asking      bool              // the ring has a request out
	unseated    bool              // it has lost a seat with what hung on it
	owned       time.Time         // until then entities may handle messages, where there is a ring
	cutOff      time.Time         // until then this node does not reach the store
	inputs      []any             // waiting to be stepped, all at one moment
	stepping    bool
	ticks       [3]time.Time // scheduled for region, authority and election

	slots map[string]*slot
	lanes map[string]time.Time // when the last frame of a lane arrives

	joined                      bool // the type
	dead, leaving, doomed, left bool
	outlived                    bool // by its last messages: nobody waits for those
	leftAt                      time.Time
	pausedUntil                 time.Time
	isolatedUntil               time.Time // its control messages are lost until then, in both directions
	deniesUntil                 time.Time // until then it answers that it has not joined the type, although it has
}

func (w *world) newNode() *node { return w.newNodeAt(addressOf(len(w.nodes))) }

// addressOf returns the address that the node with this number has, or will have.
func addressOf(number int) member.Address {
	return member.Address{Host: fmt.Sprintf("n%02d", number), Port: 1}
}

func (w *world) newNodeAt(address member.Address) *node {
	i := len(w.nodes)
	n := &node{
		w: w, id: member.ID{Address: address, UID: int64(i + 1)}, name: addressOf(i).Host,
		slots: map[string]*slot{}, lanes: map[string]time.Time{},
	}
	n.declare("")
	w.nodes = append(w.nodes, n)
	return n
}

// declare makes the cores of a node that has not joined the type yet.
func (n *node) declare(agree string) { n.declareWith(n.w.who, agree) }

func (n *node) declareWith(who authority, agree string) {
	w := n.w
	regionSettings, settings, ringSettings := w.cfg.region, w.coordinatorSettings(n.id), w.cfg.ring
	regionSettings.Agree, settings.Agree, ringSettings.Agree, n.declared = agree, agree, agree, agree
	regionSettings.InRing = who == byRing
	if agree != "" && w.ledger.misled { // it has one more shard
		regionSettings.Exists, settings.Exists, ringSettings.Exists = nil, nil, nil
		ringSettings.Shards++
	}
	n.coordinator, n.ring = nil, nil
	n.region = region.New(n.id, regionSettings)
	settings.Role = regionSettings.Role
	n.election = coordinator.NewElection(n.id, settings, who == byRing)
	if who == byCoordinator {
		n.coordinator = coordinator.New(n.id, settings)
	} else {
		n.ring = ring.New(n.id, ringSettings)
		n.keeper = newKeeper(n)
	}
}

func (n *node) end(how string) {
	n.dead = true
	n.w.note("%s %s", n.name, how)
	n.w.ledger.ended(n)
}

func (n *node) see(v *member.View) {
	n.view = v
	if n.joined {
		n.show(v)
	}
	if self, ok := v.SelfMember(); n.doomed && (!ok || self.Status == member.Down) {
		n.end("stops itself")
	}
}

// show gives the cores a view as the election presents it.
func (n *node) show(v *member.View) {
	v = n.election.See(v)
	n.step(region.ViewChanged{View: v})
}

type electionTick struct{}

func (n *node) elect() {
	if !n.joined {
		return
	}
	r := n.region
	standing := coordinator.Standing{Arrived: r.Arrived(), Registered: r.Registered(), Disagrees: r.Disagrees(), Coordinator: r.Coordinator()}
	send, view := n.election.Step(n.w.now, standing)
	for _, p := range send {
		n.transmit(p)
	}
	n.tick(2, n.election.Wake(), electionTick{})
	if view != nil {
		n.show(view)
	}
}

// hear passes another node's message to the election; nil means that it has not joined the type.
func (n *node) hear(from member.ID, msg protocol.Message) {
	n.election.Hear(from, msg)
	n.elect()
}

func (n *node) selfMember() (member.Member, bool) {
	if n.view == nil {
		return member.Member{}, false
	}
	return n.view.SelfMember()
}

// join makes the node take part in the type.
func (n *node) join() {
	n.w.note("%s joins the type", n.name)
	n.joined = true
	if n.view != nil {
		n.see(n.view)
	}
}

// underway tells whether something that the node has sent is on its way.
func (n *node) underway() bool {
	for _, last := range n.lanes { // any order: only whether there is one
		if last.After(n.w.now) {
			return true
		}
	}
	return false
}

func (n *node) leave() {
	if n.left = !n.joined; n.joined {
		var leave region.Leave
		if n.w.leavePatience > 0 {
			leave.Until = n.w.now.Add(n.w.leavePatience)
		}
		n.step(leave)
		if n.ring != nil {
			n.step(ring.Leave{})
		}
	}
}

// step feeds an input, and all that follows from it at the node itself, to its
// cores: what both have to know is for both.
func (n *node) step(in any) {
	n.inputs = append(n.inputs, in)
	switch in := in.(type) {
	case region.ViewChanged:
		n.inputs = append(n.inputs, n.forAuthority(in))
	case region.NoPort:
		n.inputs = append(n.inputs, n.forAuthority(in))
	}
	n.settle()
}

func (n *node) settle() {
	if n.stepping {
		return
	}
	n.stepping = true
	for len(n.inputs) > 0 {
		in := n.inputs[0]
		n.inputs = n.inputs[1:]
		switch in := in.(type) {
		case region.Received: // both get it; each takes what is for it
			n.stepRegion(in)
			n.stepAuthority(n.forAuthority(in))
			n.acknowledgeRing(in)
		case region.Input:
			n.stepRegion(in)
		default:
			n.stepAuthority(in)
		}
	}
	n.stepping = false
	n.elect()
}

// acknowledgeRing answers the handoff of a ring node on behalf of a node that has a coordinator,
// which sends nothing to that ring.
func (n *node) acknowledgeRing(in region.Received) {
	begin, ok := in.Msg.(protocol.BeginPeerHandOff)
	if !ok || n.ring != nil {
		return
	}
	var answer protocol.BeginPeerHandOffAck
	for _, move := range begin.Moves {
		answer.Acks = append(answer.Acks, protocol.Ack{Shard: move.Shard, Next: move.Next})
	}
	n.transmit(protocol.Packet{To: in.From, Msg: answer})
}

// forAuthority is what the authority hears of an input that the region gets.
func (n *node) forAuthority(in any) any {
	switch in := in.(type) {
	case region.ViewChanged:
		if n.ring != nil {
			return ring.ViewChanged(in)
		}
		return coordinator.ViewChanged(in)
	case region.NoPort:
		if n.ring != nil {
			return ring.NoPort(in)
		}
		return coordinator.NoPort(in)
	case region.Received:
		if n.ring != nil {
			return ring.Received(in)
		}
		return coordinator.Received(in)
	}
	return nil
}

func (n *node) stepAuthority(in any) {
	switch in := in.(type) {
	case coordinator.Input:
		_ = n.stepCoordinator(in) // only an operator is refused
	case ring.Input:
		n.stepRing(in)
	}
}

func (n *node) stepRegion(in region.Input) {
	out := n.region.Step(n.w.now, in)
	n.verify(n.region)
	for _, a := range out.Do {
		n.w.note("%s %T%+v", n.name, a, a)
		n.act(n.w.mutant.action(a))
	}
	if n.region.Disagrees() {
		for _, s := range n.slots { // any order: all are dropped, as in the real shell
			s.buffer = nil
		}
	}
	for _, e := range out.Events {
		n.w.note("%s region: %T%+v", n.name, e, e)
		n.w.ledger.regionEvent(e)
	}
	n.send(out.Send)
	n.tick(0, out.Wake, region.Tick{})
	n.left = out.Left
}

// A checker is a core that can check its invariants.
type checker interface {
	Check(require func(holds bool, shard, invariant string))
}

// verify checks a core's invariants after a step. That visits every shard, so large worlds go without.
func (n *node) verify(core checker) {
	if len(n.w.shards) > 100 {
		return
	}
	core.Check(func(holds bool, shard, invariant string) {
		isExcused := n.w.ledger.misled && invariant == region.UnlessRestored
		if !holds && !isExcused {
			n.w.fail("%s, shard %q: broken invariant: %s", n.name, shard, invariant)
		}
	})
}

// stepCoordinator returns the error with which the coordinator refuses an operator's request.
func (n *node) stepCoordinator(in coordinator.Input) error {
	out := n.coordinator.Step(n.w.now, in)
	n.verify(n.coordinator)
	for _, e := range out.Events {
		n.w.note("%s coordinator: %T%+v", n.name, e, e)
		n.w.ledger.coordinatorEvent(n, e)
		if n.w.watcher != nil {
			n.w.watcher(n, e)
		}
	}
	n.send(out.Send)
	n.tick(1, out.Wake, coordinator.Tick{})
	if out.Record != nil {
		n.record(*out.Record)
	}
	if out.Reserve != 0 {
		n.raise(out.Reserve)
	}
	if out.Save != nil {
		n.save(*out.Save)
	}
	return out.Refused
}

// save has the store keep a pin.
func (n *node) save(pin protocol.Pin) {
	d := n.w.db
	d.call(n, func() any { return d.savePin(pin) }, func(result any) {
		saved, _ := result.(coordinator.PinSaved)
		saved.Pin = pin
		n.step(saved)
	})
}

// raise has the store give a term for a reign.
func (n *node) raise(least uint64) {
	d := n.w.db
	raise := func() any { return coordinator.TermReserved{Term: d.raise(least), Pins: protocol.ByShard(d.pins)} }
	d.call(n, raise, func(result any) {
		raised, _ := result.(coordinator.TermReserved)
		n.step(raised)
	})
}

func (n *node) stepRing(in ring.Input) {
	out := n.ring.Step(n.w.now, in)
	n.verify(n.ring)
	n.owned = n.w.mutant.owned(out.OwnedUntil)
	for _, e := range out.Events {
		n.w.note("%s ring: %T%+v", n.name, e, e)
		n.w.ledger.ringEvent(n, e)
		if n.w.ringWatcher != nil {
			n.w.ringWatcher(n, e)
		}
	}
	n.send(out.Send)
	n.tick(1, out.Wake, ring.Tick{})
	n.keeper.want(out.Lease)
	if out.Request != nil {
		n.ask(out.Request)
	}
	if alone := n.ring.Alone(); alone != n.alone {
		n.alone = alone
		n.step(region.Alone{On: alone})
	}
}

// ask carries a request of the ring to the store: one at a time.
func (n *node) ask(r ring.Request) {
	if n.asking {
		n.w.fail("%s asks %T%+v before the last answer", n.name, r, r)
	}
	n.asking = true
	n.w.ledger.requested(n, r)
	n.w.db.call(n, func() any { return n.w.db.carryOut(n.id.String(), r) }, func(result any) {
		n.asking = false
		answer, ok := result.(ring.Input)
		if !ok {
			answer = ring.Failed{Cause: "no answer"}
		}
		if n.w.tracing {
			n.w.note("%s asked %T%+v: %s", n.name, r, r, brief(answer))
		}
		n.step(answer)
	})
}

// brief is an answer of the store for people.
func brief(in ring.Input) string {
	t, ok := in.(ring.Table)
	if !ok {
		return fmt.Sprintf("%T%+v", in, in)
	}
	text := "seats"
	for _, s := range t.Leases {
		text += fmt.Sprintf(" %s (%d)", s.Runner, s.Token)
	}
	text += ", locks"
	for _, l := range t.Locks {
		text += fmt.Sprintf(" %s by (%d) %s", l.Shard, l.Token, l.Epoch)
	}
	return text
}

// why asks the authority what a shard waits for.
func (n *node) why(shard string) []member.Wait {
	if n.ring != nil {
		return n.ring.Why(shard)
	}
	return n.coordinator.Why(shard)
}

// owns tells whether entities of this node may handle messages now.
func (n *node) owns() bool { return n.ring == nil || n.w.now.Before(n.owned) }

func (n *node) tick(core int, wake time.Time, tick any) {
	if wake.IsZero() || n.ticks[core].Equal(wake) {
		return
	}
	n.ticks[core] = wake
	if wake.Before(n.w.now) {
		wake = n.w.now
	}
	n.w.at(n, wake, func() { n.step(tick) })
}

// send puts control messages on their way. Those to the node itself come next
// there; the others are encoded, and may come late, twice or never.
func (n *node) send(packets []protocol.Packet) {
	var own []any
	for _, p := range packets {
		if p.To == n.id {
			own = append(own, n.toSelf(p))
			continue
		}
		n.transmit(p)
	}
	n.inputs = append(own, n.inputs...)
	n.settle()
}

// toSelf is what the cores of a node say to each other. Where there is a ring, all
// orders are of that kind, and so mutants meddle with them.
func (n *node) toSelf(p protocol.Packet) region.Received {
	m := region.Received{From: n.id, Msg: p.Msg}
	if n.ring != nil {
		n.w.mutant.sent(n, p)
		m.From, m.Msg = n.w.mutant.received(n, m.From, m.Msg)
	}
	return m
}

func (n *node) transmit(p protocol.Packet) {
	w := n.w
	to := w.node(p.To)
	if to == nil {
		w.fail("%s sends %T to %s, who never was", n.name, p.Msg, p.To)
		return
	}
	frame := protocol.Append(nil, p.Msg)
	copies := 1
	switch {
	case w.chance(w.faults.drop), n.separatedFrom(to), w.now.Before(n.deniesUntil):
		copies = 0
	case w.chance(w.faults.repeat):
		copies = 2
	}
	w.note("%s -> %s %T%+v (%d)", n.name, to.name, p.Msg, p.Msg, copies)
	w.mutant.sent(n, p)
	w.ledger.sent(n, p)
	for i := range copies {
		w.at(to, n.arrival(to, i > 0), func() { to.receive(n.id, frame) })
	}
}

func (n *node) separatedFrom(o *node) bool {
	return n.w.now.Before(n.isolatedUntil) || n.w.now.Before(o.isolatedUntil)
}

// arrival is when a control message comes to a node.
func (n *node) arrival(to *node, again bool) time.Time {
	arrive := n.w.now.Add(n.w.way(n.w.faults.delay))
	if again || n.w.faults.reorders() {
		return arrive
	}
	return n.inLane("control "+to.name, arrive)
}

// reorders: where messages may be lost or repeated, they may also overtake.
func (f faults) reorders() bool { return f.drop > 0 || f.repeat > 0 }

func (n *node) inLane(lane string, arrive time.Time) time.Time {
	if last := n.lanes[lane]; !arrive.After(last) {
		arrive = last.Add(time.Nanosecond)
	}
	n.lanes[lane] = arrive
	return arrive
}

func (n *node) receive(from member.ID, frame []byte) {
	if !n.joined || n.w.now.Before(n.deniesUntil) {
		sender := n.w.node(from)
		n.w.note("%s has not joined the type, and tells %s", n.name, sender.name)
		n.w.ledger.seen["absent"]++
		n.w.at(sender, n.arrival(sender, false), func() {
			sender.hear(n.id, nil)
			sender.step(region.NoPort{From: n.id})
		})
		return
	}
	msg, err := protocol.Decode(frame)
	if err != nil {
		n.w.fail("%s: %v", n.name, err)
		return
	}
	from, msg = n.w.mutant.received(n, from, msg)
	n.hear(from, msg)
	n.step(region.Received{From: from, Msg: msg})
}

// clutter tells what a node still has.
func (n *node) clutter() string {
	text := ""
	for _, shard := range n.w.shards {
		for _, wait := range append(n.region.Why(shard), n.why(shard)...) {
			text += fmt.Sprintf("\n%s: %s", shard, wait)
		}
	}
	return text
}
