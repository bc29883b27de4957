package coordinator

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/cluster/margin"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// Core is one node's readiness to coordinate one type. Only one goroutine may
// use it.
type Core struct {
	self member.ID
	set  Settings
	view *member.View // nil before the first

	heard   uint64        // the highest term that was spoken of
	reign   *reign        // nil when this node is not the coordinator
	gone    margin.Watch  // who was removed and may still run what it hosted
	claimAt time.Time     // when a refused coordinator claims again; zero when none is
	yields  member.ID     // to whom it yields until then; zero for nobody
	gap     time.Duration // how long it waits the next time
	beatAt  time.Time
	raising raising
	saving  saving
	retired nodes // leaving members that have ended their part, for a later reign too

	recording *Record       // in flight
	crashed   member.Member // stands for the last host of the shards of which a term knows none; may be zero

	box    protocol.Outbox
	events []Event
}

// New makes the machine of a node. The zero fields of set get their defaults.
func New(self member.ID, set Settings) *Core {
	set = set.withDefaults()
	gone := margin.NewWatch(set.Margin)
	gone.FastFailover = set.FastFailover
	return &Core{self: self, set: set, gone: gone}
}

// Term is that of the present reign; zero when this node is not the coordinator.
func (c *Core) Term() uint64 {
	if c.reign == nil {
		return 0
	}
	return c.reign.term
}

// Coordinator is the node that coordinates by this node's view of the membership;
// zero for nobody.
func (c *Core) Coordinator() member.ID {
	if c.view == nil {
		return member.ID{}
	}
	oldest, _ := c.view.Oldest(c.set.Role, member.Up)
	return oldest.ID
}

// Step feeds one input to the machine and returns what the shell must do. Time
// must not run backwards.
func (c *Core) Step(now time.Time, in Input) Output {
	var refused error
	switch in := in.(type) {
	case ViewChanged:
		c.viewChanged(now, in.View)
	case Received:
		c.received(now, in.From, in.Msg)
	case NoPort:
		c.noPort(now, in.From)
	case Pin:
		refused = c.wished(now, in)
	case Release:
		refused = c.release(now, in.Shard)
	case TermReserved:
		c.raised(now, in)
	case PinSaved:
		c.saved(now, in)
	case Recorded:
		c.recorded(now, in)
	case Tick: // beat does all there is
	}
	c.settle(now)
	c.beat(now)
	record := c.record(now)
	out := Output{Record: record, Send: c.box.Take(), Events: c.events, Wake: c.wake(), Reserve: c.raising.take(), Refused: refused, Save: c.save(now)}
	c.events = nil
	return out
}

func (c *Core) viewChanged(now time.Time, v *member.View) {
	c.gone.See(now, c.view, v) // for a later reign too: the next coordinator may be made by the same removal
	c.view = v
	c.crashed = newestCrashed(c.crashed, c.gone.Gone(), v)
	c.retired = slices.DeleteFunc(c.retired, func(id member.ID) bool { return !c.lives(id) })
	oldest, ok := v.Oldest(c.set.Role, member.Up)
	switch reigns := ok && oldest.ID == c.self; {
	case !reigns && c.reign != nil:
		c.tell(Resigned{Term: c.reign.term})
		fallthrough
	case !reigns:
		c.reign, c.claimAt, c.yields, c.gap = nil, time.Time{}, member.ID{}, 0
		c.raising.stop()
	case c.reign != nil:
		c.meet(now)
	case c.raising.on:
	case c.claimAt.IsZero(), !c.yields.IsZero() && !c.lives(c.yields):
		c.crown(now)
	}
}

// settle lets go of removed nodes whose margin has passed.
func (c *Core) settle(now time.Time) {
	over := c.gone.Settle(now)
	if c.reign == nil || len(over) == 0 {
		return
	}
	for _, d := range over {
		c.terminate(now, d.ID)
	}
	c.survey(now)
	c.placeAll(now)
}

func (c *Core) received(now time.Time, from member.ID, msg protocol.Message) {
	if m, ok := msg.(protocol.HighestTerm); ok {
		c.heard = max(c.heard, m.Term)
	}
	word, ok := msg.(protocol.RegionMessage)
	if !ok {
		return
	}
	c.hear(word)
	if _, ok := word.(protocol.GetHighestTerm); ok && c.view != nil {
		// The sender may have joined so recently that this view lacks it.
		c.box.Add(from, protocol.HighestTerm{Term: c.heard})
	}
	if c.reign == nil || !c.lives(from) {
		return
	}
	if _, asks := word.(protocol.GetShardHomes); asks && c.reign.parties[from] != nil && member.Stays(c.view, from) {
		// The sender has joined the type, whatever it said before. It may not know of this term, so it is claimed again.
		c.reign.parties[from].absent = false
	}
	if !c.listens(from, word) {
		return
	}
	switch m := word.(type) {
	case protocol.Report:
		c.reported(now, from, m)
	case protocol.Refused:
		if m.Highest >= c.reign.term {
			c.supersede(now, m.Coordinator)
		}
	case protocol.GetShardHomes:
		protocol.Each(m.Shards, func(name string) { c.asked(now, from, name) })
	case protocol.ShardsStarted:
		protocol.Each(m.Shards, func(t protocol.Tenure) { c.started(now, from, t) })
	case protocol.BeginHandOffAck:
		protocol.Each(m.Acks, func(a protocol.Ack) { c.acked(now, from, a) })
	case protocol.ShardsStopped:
		protocol.Each(m.Shards, func(t protocol.Tenure) { c.stopped(now, from, t) })
	case protocol.GracefulShutdown:
		c.setLeaving(now, from, true)
		c.relieve(now, from)
	case protocol.Resumed:
		c.stays(from)
	case protocol.PinsKept:
		protocol.Each(m.Kept, func(t protocol.Tenure) { c.wishKept(from, t) })
	case protocol.Loads:
		protocol.Each(m.Loads, func(l protocol.Load) { c.measured(from, l) })
	case protocol.GetHighestTerm: // every node has answered, coordinator or not
	}
}

// listens tells whether a word counts: before its report a region is not heard
// on anything else, for the claim to it is repeated. One that disagrees may say
// what it lets go of, and wants nothing: its shards are not ours.
func (c *Core) listens(from member.ID, word protocol.RegionMessage) bool {
	p := c.reign.parties[from]
	switch word.(type) {
	case protocol.Report, protocol.Refused:
		return true
	case protocol.BeginHandOffAck, protocol.ShardsStopped:
		return p != nil && p.answered
	default:
		return p != nil && p.answered && !p.disagrees
	}
}

// hear keeps the highest term, whoever speaks of it: the next one of this node
// must be above it.
func (c *Core) hear(word protocol.RegionMessage) {
	if m, ok := word.(protocol.Report); ok {
		c.heard = max(c.heard, m.Term)
	}
	if m, ok := word.(protocol.Refused); ok {
		c.heard = max(c.heard, m.Highest)
	}
}

// beat looks at all that waits, a few times per Retry and not more often.
func (c *Core) beat(now time.Time) {
	if timing.Due(c.claimAt, now) {
		c.crown(now)
	}
	c.raiseAgain(now)
	if c.reign == nil || now.Before(c.beatAt) {
		return
	}
	c.beatAt = now.Add(c.set.Retry / 8)
	c.claimAgain(now)
	c.survey(now)
	for _, s := range c.reign.unsettled() {
		c.hostAgain(now, s)
		c.moveOn(now, s)
	}
	c.stopAgain(now)
	c.tellWishes(now)
	c.followWishes(now)
	c.placeAll(now)
	c.rebalance(now)
}

func (c *Core) wake() time.Time {
	return timing.Earliest(c.raising.wake(), c.claimAt, c.reignWake(), c.saveWake())
}

func (c *Core) reignWake() time.Time {
	switch {
	case c.reign == nil:
		return time.Time{}
	case c.mustRecord(), c.pending():
		return c.beatAt
	case c.set.RebalanceEvery > 0:
		return timing.Later(c.reign.rebalanceAt, c.beatAt) // not before the next beat, which is what rebalances
	}
	return time.Time{}
}

// pending tells whether the next beat has anything to do but to rebalance.
func (c *Core) pending() bool {
	r := c.reign
	if !r.surveyed || len(c.gone.Gone()) > 0 || len(r.copies) > 0 || len(r.wanted) > 0 || len(r.state.orphans) > 0 || r.unkept() {
		return true
	}
	for id, p := range r.parties { // any order: only whether there is one
		if p.leaving || p.disagrees && len(r.state.Shards(id)) > 0 || !p.answered && !p.absent && c.lives(id) {
			return true
		}
	}
	return r.active.Any(r.inTransit)
}

func (c *Core) lives(id member.ID) bool { return member.Lives(c.view, id) }

func (c *Core) tell(e Event) { c.events = append(c.events, e) }

// say sends best effort; nothing is said to the dead.
func (c *Core) say(to member.ID, m protocol.Message) {
	if c.lives(to) {
		c.box.Add(to, m)
	}
}
