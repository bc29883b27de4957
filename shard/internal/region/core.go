package region

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A Core is one node's region of one type. Only one goroutine may use it.
type Core struct {
	node   node
	shards shardSet
	pins   map[string]protocol.Pin // kept for the next coordinator

	isRemoved bool      // this node is downed or removed, so it owns nothing and ignores all inputs
	tickAt    time.Time // the earliest time of the next tick
}

// New returns the core of a node. The zero fields of set get their defaults.
func New(self member.ID, set Settings) *Core {
	c := &Core{
		node:   node{self: self, set: set.withDefaults(), homes: map[member.ID]int{}},
		shards: shardSet{byName: map[string]*shard{}},
		pins:   map[string]protocol.Pin{},
	}
	c.node.registration = registration{self: self, set: &c.node.set}
	return c
}

// Step applies one input, and returns what the shell must do. Time must not run backwards.
func (c *Core) Step(now time.Time, in Input) Output {
	if c.isRemoved {
		return Output{Left: true}
	}
	c.dispatch(now, in)
	c.tick(now)
	out := c.node.out.take()
	out.Wake, out.Left = c.wake(), c.hasLeft(now)
	return out
}

func (c *Core) dispatch(now time.Time, in Input) {
	n := &c.node
	switch in := in.(type) {
	case ViewChanged:
		c.viewChanged(now, in.View)
	case Received:
		c.received(now, in.From, in.Msg)
	case NoPort:
		c.termAnswered(now, in.From, 0)
		n.registration.noteAbsent(now, in.From)
	case Wanted:
		c.shards.get(in.Shard).wanted(now, n)
	case Marked:
		c.shards.get(in.Shard).marked(now, n, in)
	case BacklogDone:
		c.shards.get(in.Shard).backlogDone(now, n, in)
	case StaleRoute:
		c.shards.get(in.Shard).misrouted(now, n, in)
	case Fenced:
		c.shards.get(in.Shard).fenced(now, n, in)
	case EntitiesEnded:
		c.shards.get(in.Shard).entitiesEnded(now, n, in.Epoch)
	case Flushed:
		c.shards.get(in.Shard).flushed(now, n, in.Epoch)
	case Leave:
		n.departure.limitPatience(in.Until)
		n.departure.leave(now)
	case CancelHosted:
		c.cancelHosted(now)
	case SetDrained:
		hasChanged := n.departure.setDrained(now, in.On)
		if hasChanged {
			c.tickAt = now
		}
	case Alone:
		n.registration.setUnserved(now, in.On)
	case Measured:
		if n.registration.isRegistered() && len(in.Loads) > 0 {
			n.sendToAuthority(protocol.Loads{Loads: in.Loads})
		}
	case Tick: // every step ends with a tick, if one is due
	}
}

func (c *Core) viewChanged(now time.Time, v *member.View) {
	n := &c.node
	wasMember := member.StatusIn(n.members.view, n.self) != member.Removed
	isPromoted := !hasBeenUp(n.members.view) && hasBeenUp(v)
	crashed := n.members.see(v)
	self, isMember := v.SelfMember()
	if self.Status == member.Down || wasMember && !isMember {
		c.removed()
		return
	}
	if self.Status == member.Leaving || self.Status == member.Exiting {
		n.departure.leave(now)
	}
	if len(crashed) > 0 || c.routesToGoneNode() {
		for _, s := range c.shards.sorted {
			s.forgetGone(now, n, crashed)
		}
	}
	for _, s := range c.shards.active.Listed() {
		s.shortenBacklogWait(now, n)
	}
	n.registration.see(now, v)
	if isPromoted && !n.registration.obeyed.IsZero() {
		n.sendToAuthority(c.report())
	}
	c.tickAt = now // a report may be due, or this node may have become the last host
}

func (c *Core) routesToGoneNode() bool {
	for id := range c.node.homes { // any order: the result does not depend on it
		if !c.node.members.lives(id) {
			return true
		}
	}
	return false
}

func (c *Core) cancelHosted(now time.Time) {
	for _, s := range c.shards.sorted {
		if s.hosting != nil && s.hosting.stage != cancelled {
			s.cancel(now, &c.node)
		}
	}
}

// removed cancels all hosted shards, because other nodes may start them after the downing margin.
func (c *Core) removed() {
	c.isRemoved = true
	for _, s := range c.shards.sorted {
		if s.hosting != nil {
			c.node.out.do(Kill{Shard: s.name})
		}
	}
}

func (c *Core) received(now time.Time, from member.ID, msg protocol.Message) {
	n := &c.node
	n.registration.notePresent(from)
	switch m := msg.(type) {
	case protocol.StaleRoute:
		if c.shards.find(m.Shard) != nil {
			c.shards.get(m.Shard).route.markStale(now, from, m.Epoch, n)
		}
	case protocol.HighestTerm:
		c.termAnswered(now, from, m.Term)
	case protocol.Command:
		c.commanded(now, from, m)
	}
}

// termAnswered takes a member's answer to GetHighestTerm.
func (c *Core) termAnswered(now time.Time, from member.ID, term uint64) {
	c.node.registration.raiseMinTerm(term)
	hasArrived := c.node.registration.arrival.answered(from)
	if hasArrived {
		c.tickAt = now // the first report is due
	}
}

// commanded carries out a command, if its sender is the authority that this region must obey.
func (c *Core) commanded(now time.Time, from member.ID, command protocol.Command) {
	n := &c.node
	if !n.members.lives(from) {
		return
	}
	if n.set.InRing && from != n.self {
		c.answerCoordinator(from, command)
		return
	}
	switch n.registration.judge(now, from, command, &n.out) {
	case obeyNewTerm:
		isProxy := n.isProxy()
		for _, s := range c.shards.sorted {
			s.beginTerm(isProxy)
		}
		c.obey(now, command)
	case obey:
		c.obey(now, command)
	case ignore:
	}
}

// answerCoordinator answers another node's coordinator, although this region belongs to a ring. It says
// that the two declare the type differently, and that the coordinator need not wait for this region.
// While shards are hosted here, the coordinator must wait, and gets no answer.
func (c *Core) answerCoordinator(from member.ID, command protocol.Command) {
	n := &c.node
	if _, isClaim := command.(protocol.Claim); isClaim && n.hosted == 0 {
		n.out.send(from, protocol.Report{Term: command.Head().Term, Coordinator: from, Agree: n.set.Agree, Proxy: true})
	}
}

func (c *Core) obey(now time.Time, command protocol.Command) {
	n := &c.node
	switch m := command.(type) {
	case protocol.Claim:
		n.sendToAuthority(c.report())
		n.registration.reported(now, false)
	case protocol.Registered:
		c.confirmed(now, false)
	case protocol.Mismatch:
		c.confirmed(now, true)
		n.out.emit(Disagrees{Coordinator: n.registration.obeyed, Ours: n.set.Agree, Coordinated: m.Agree})
	case protocol.ShardHomes:
		protocol.Each(m.Homes, func(h protocol.Home) { c.shards.get(h.Shard).learnHome(now, n, h) })
	case protocol.HostShards:
		protocol.Each(m.Shards, func(a protocol.Assignment) { c.shards.get(a.Shard).start(now, n, a) })
	case protocol.BeginHandOff:
		protocol.Each(m.Moves, func(move protocol.Move) { c.shards.get(move.Shard).beginHandOff(now, n, move) })
	case protocol.HandOff:
		protocol.Each(m.Moves, func(a protocol.Attempt) { c.shards.get(a.Shard).handOff(now, n, a, m.From) })
	case protocol.StopShards:
		protocol.Each(m.Shards, func(t protocol.Tenure) { c.shards.get(t.Shard).stop(now, n, t.Epoch) })
	case protocol.KeepPins:
		protocol.Each(m.Pins, c.keepPin)
	}
}

// report returns all that an authority must know of this region.
//
// The region offers to host only once its node has been Up in its own view, although the coordinator may
// learn that first. A node that has never been Up does not stop if it is cut off, but joins again, so its
// entities would run beside their successors.
func (c *Core) report() protocol.Report {
	n := &c.node
	report := protocol.Report{
		Term: n.registration.term, Coordinator: n.registration.obeyed, Agree: n.set.Agree,
		Proxy: n.isProxy(), Leaving: n.departure.refusesShards(), Joining: !hasBeenUp(n.members.view),
		Pins: protocol.ByShard(c.pins),
	}
	for _, s := range c.shards.sorted {
		switch {
		case s.hosting != nil:
			report.Hosted = append(report.Hosted, s.hosting.describe())
		case s.route.hasBacklog:
			report.Released = append(report.Released, protocol.Tenure{Shard: s.name, Epoch: s.ended})
		}
	}
	return report
}

// confirmed takes the authority's answer to a report, and sends it the questions that have waited for that.
func (c *Core) confirmed(now time.Time, isMismatch bool) {
	n := &c.node
	isFirst := n.registration.confirm(isMismatch)
	n.departure.confirmed(now, isFirst, n)
	for _, s := range c.shards.sorted {
		if isMismatch {
			s.route.stopAsking()
		}
		s.route.repeatNow(now)
		s.repeatQuestions(now, n)
	}
}

// keepPin remembers a pin, and confirms it. Only shards that exist have one, which bounds their number.
func (c *Core) keepPin(pin protocol.Pin) {
	if !c.node.set.Exists(pin.Shard) {
		return
	}
	if c.pins[pin.Shard].At.Less(pin.At) {
		c.pins[pin.Shard] = pin
	}
	c.node.sendToAuthority(protocol.PinsKept{Kept: []protocol.Tenure{{Shard: pin.Shard, Epoch: c.pins[pin.Shard].At}}})
}

// tick runs the timers, at most once in each tick interval.
func (c *Core) tick(now time.Time) {
	n := &c.node
	if n.members.view == nil || c.isRemoved || now.Before(c.tickAt) {
		return
	}
	c.tickAt = now.Add(n.set.tickInterval())
	n.registration.arrival.ask(now, &n.members, n.set.Retry, &n.out)
	if n.registration.isReportDue(now) {
		n.out.send(n.registration.expected, c.report())
		n.registration.reported(now, true)
	}
	for _, s := range c.shards.waiting() {
		s.tick(now, n)
	}
	if !n.departure.isLastHost(now, n) {
		n.departure.remind(now, n)
		return
	}
	for _, s := range c.shards.sorted {
		s.drainAlone(now, n)
	}
}

// wake returns when the next tick is needed, or zero.
func (c *Core) wake() time.Time {
	n := &c.node
	isRegistering := n.registration.mustRegister() || len(n.registration.arrival.unanswered) > 0
	switch {
	case c.isRemoved:
		return time.Time{}
	case isRegistering || n.departure.needsTick(n.hosted) || c.shards.needsTick():
		return c.tickAt
	case n.departure.drain == drained && n.registration.isRegistered():
		return timing.Later(n.departure.remindAt, c.tickAt)
	}
	return time.Time{}
}

// hasLeft reports whether a leave is complete. The last host has no node to pass its messages to.
func (c *Core) hasLeft(now time.Time) bool {
	n := &c.node
	isEmpty := n.departure.isLeaving && n.hosted == 0
	return c.isRemoved || isEmpty && (n.departure.isLastHost(now, n) || !c.shards.holdsMessages())
}
