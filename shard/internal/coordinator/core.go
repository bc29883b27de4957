package coordinator

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/cluster/margin"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A Core is one node's candidate for the coordinator of one type. Only one goroutine may use it.
type Core struct {
	self      member.ID
	set       Settings
	members   members
	candidacy candidacy
	term      *term // nil unless this node leads
	out       outbox

	// A request can outlast the term that has made it.
	saver          pinSaver
	recordInFlight *Record
}

// New returns the core of a node. The zero fields of set get their defaults.
func New(self member.ID, set Settings) *Core {
	c := &Core{self: self, set: set.withDefaults()}
	c.members.removed = margin.NewWatch(c.set.Margin)
	c.candidacy = candidacy{self: self, set: &c.set}
	c.out = outbox{members: &c.members}
	return c
}

// Step applies one input, and returns what the shell must do. Time must not run backwards.
func (c *Core) Step(now time.Time, in Input) Output {
	refused := c.dispatch(now, in)
	c.endMargins(now)
	c.beginTerm(now, c.candidacy.tick(now, c.members.view, &c.out))
	out := Output{Refused: refused, Wake: c.candidacy.wake(), Reserve: c.candidacy.takeRequest()}
	if c.term != nil {
		c.term.tick(now)
		c.addTermOutput(now, &out)
	}
	out.Send, out.Events = c.out.packets.Take(), c.out.takeEvents()
	return out
}

// dispatch returns the error with which an operator's request is refused.
func (c *Core) dispatch(now time.Time, in Input) error {
	switch in := in.(type) {
	case ViewChanged:
		c.viewChanged(now, in.View)
	case Received:
		c.received(now, in.From, in.Msg)
	case NoPort:
		c.absent(now, in.From)
	case Pin:
		if c.term == nil {
			return ErrNotCoordinator
		}
		return c.term.pin(now, in)
	case Release:
		if c.term == nil {
			return ErrNotCoordinator
		}
		return c.term.release(now, in.Shard)
	case TermReserved:
		c.termReserved(now, in)
	case PinSaved:
		c.pinSaved(now, in)
	case Recorded:
		c.recorded(now, in)
	case Tick: // every step ends with a tick, if one is due
	}
	return nil
}

// addTermOutput adds the current term's requests and its next tick to the output of a step.
func (c *Core) addTermOutput(now time.Time, out *Output) {
	t := c.term
	if t.regions.isRecovered {
		c.candidacy.recovered()
	}
	if c.recordInFlight == nil {
		out.Record = t.nextRecord(now)
		c.recordInFlight = out.Record
	}
	out.Wake = timing.Earliest(out.Wake, t.wake(c.recordInFlight == nil), c.saver.wake(&t.pins))
	out.Save = c.saver.next(now, &t.pins)
}

func (c *Core) viewChanged(now time.Time, v *member.View) {
	c.members.see(now, v)
	switch {
	case c.Coordinator() != c.self:
		c.resign()
	case c.term != nil:
		c.term.seeMembers(now)
	default:
		c.beginTerm(now, c.candidacy.stand(now, v))
	}
}

// beginTerm replaces the current term, unless start is zero.
func (c *Core) beginTerm(now time.Time, start termStart) {
	if start.number == 0 {
		return
	}
	c.out.beginTerm(start.number)
	c.out.emit(TermBegan{Term: start.number})
	c.term = newTerm(now, start, c.self, &c.set, &c.members, &c.out)
	c.term.seeMembers(now)
}

// resign ends this node's term, if it has one, because it is not the oldest eligible member.
func (c *Core) resign() {
	if c.term != nil {
		c.out.emit(Resigned{Term: c.term.number})
	}
	c.term = nil
	c.candidacy.follow()
}

// supersede ends this node's term, because a rival has the same one or a higher one.
func (c *Core) supersede(now time.Time, rival member.ID) {
	c.out.emit(Superseded{Term: c.term.number, By: c.candidacy.highestTerm})
	c.term = nil
	c.candidacy.superseded(now, c.members.view, rival)
}

func (c *Core) received(now time.Time, from member.ID, msg protocol.Message) {
	c.exchangeTerms(from, msg)
	m, isFromRegion := msg.(protocol.RegionMessage)
	if !isFromRegion || c.term == nil || !c.members.lives(from) {
		return
	}
	if _, asksForHomes := m.(protocol.GetShardHomes); asksForHomes {
		c.term.regions.markPresent(from)
	}
	if !c.term.regions.accepts(from, m) {
		return
	}
	if rival, isSuperseded := c.rivalIn(m); isSuperseded {
		c.supersede(now, rival)
		return
	}
	c.term.receive(now, from, m)
}

// exchangeTerms records the term in a message, and answers a request for the highest one. Every node
// does that, because its own next term must be higher.
func (c *Core) exchangeTerms(from member.ID, msg protocol.Message) {
	switch m := msg.(type) {
	case protocol.HighestTerm:
		c.candidacy.hear(m.Term)
	case protocol.Report:
		c.candidacy.hear(m.Term)
	case protocol.Refused:
		c.candidacy.hear(m.Highest)
	case protocol.GetHighestTerm:
		if c.members.view != nil { // the sender may have joined so recently that the view lacks it
			c.out.packets.Add(from, protocol.HighestTerm{Term: c.candidacy.highestTerm})
		}
	}
}

// rivalIn reports whether a message shows that its region does not obey the current term, and returns
// the coordinator that it obeys, if it names one.
func (c *Core) rivalIn(msg protocol.RegionMessage) (rival member.ID, isSuperseded bool) {
	switch m := msg.(type) {
	case protocol.Report:
		return m.Coordinator, m.Term > c.term.number || m.Term == c.term.number && m.Coordinator != c.self
	case protocol.Refused:
		return m.Coordinator, m.Highest >= c.term.number
	default:
		return member.ID{}, false
	}
}

// absent takes a node's answer that it has no part in the type.
func (c *Core) absent(now time.Time, id member.ID) {
	if c.members.view == nil {
		return
	}
	c.members.noteAbsent(id)
	if c.term != nil {
		c.term.absent(now, id)
	}
}

// endMargins frees the shards of the removed members whose downing margin has passed.
func (c *Core) endMargins(now time.Time) {
	stopped := c.members.removed.Settle(now)
	if c.term == nil || len(stopped) == 0 {
		return
	}
	for _, d := range stopped {
		c.term.terminate(now, d.ID)
	}
	c.term.completeRecovery(now)
	c.term.placeAll(now)
}

func (c *Core) termReserved(now time.Time, in TermReserved) {
	start := c.candidacy.reserved(now, in.Term)
	if start.number != 0 {
		c.beginTerm(now, start)
		c.term.pins.load(now, in.Pins)
	}
}

func (c *Core) pinSaved(now time.Time, in PinSaved) {
	isAnswered := c.saver.answered(now, in, c.set.Retry)
	if isAnswered && c.term != nil {
		c.term.pins.stored(in, c.term.number)
	}
}

func (c *Core) recorded(now time.Time, answer Recorded) {
	sent := c.recordInFlight
	c.recordInFlight = nil
	c.candidacy.hear(answer.Term)
	if c.term == nil || sent == nil || sent.Term != c.term.number {
		return
	}
	if !answer.OK {
		c.term.replication.failed(now)
		return
	}
	if rival, isSuperseded := c.term.replication.rivalIn(answer); isSuperseded {
		c.supersede(now, rival)
		return
	}
	c.term.recorded(now, sent, answer)
}
