package region

import (
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// Core is one node's part in one type. Only one goroutine may use it.
type Core struct {
	self member.ID
	set  Settings
	view *member.View // nil before the first
	link link

	leaving  bool
	leftAt   time.Time     // when that began
	spared   bool          // gives away what it has and goes on
	staying  bool          // is drained no more, and the coordinator has not confirmed that it knows
	over     bool          // this node is down or removed: it owns nothing any more
	leaveDue time.Time     // when the coordinator is asked again to take all away
	idleGap  time.Duration // between the reminders of a drained node that hosts nothing
	patience time.Time     // how long a leave waits for those who are unreachable; zero for ever

	shards map[string]*shard
	sorted []*shard                  // by name
	active protocol.Worklist[*shard] // includes all that wait
	routes map[member.ID]int         // the number of shards with each home
	hosted int                       // the number of shards with a tenancy

	wishes map[string]protocol.Pin // of operators, kept for the next coordinator
	beatAt time.Time               // when what is pending is looked at next

	box protocol.Outbox
	out Output
}

// A shard is what this region knows and owes of one shard.
type shard struct {
	name  string
	known protocol.Epoch // the newest tenure heard of, anywhere
	ended protocol.Epoch // the newest that ended here or was refused

	home member.ID     // where its messages go; zero while they are buffered
	sent protocol.Home // the last route: a marker must follow what was sent there

	move   protocol.Epoch // the newest hand-over that was acknowledged
	marked bool           // and whether with a marker
	next   *protocol.Move // one that is acknowledged as soon as what is owed to its host has gone there

	leaving      protocol.Home // the tenure that this hand-over ends
	leavingSince time.Time
	opensBy      time.Time // when the next host stops waiting for the backlog

	wanted   bool      // messages wait for a home
	stale    bool      // its route has proved stale, so a home is asked for even without messages
	flushing bool      // a home is known, and the shell still works off what had waited
	askDue   time.Time // when the home is asked for again

	tenancy *tenancy  // not nil while hosted here
	owed    bool      // the last tenure here ended, and its carry has not left yet
	stopDue time.Time // when the end is told again

	since time.Time // of the present wait, for Why
	stray stray     // the last stale route that was told
}

type stray struct {
	protocol.Tenure
	from member.ID
	at   time.Time
}

// New makes the machine of a node. The zero fields of set get their defaults.
func New(self member.ID, set Settings) *Core {
	return &Core{self: self, set: set.withDefaults(), shards: map[string]*shard{}, routes: map[member.ID]int{}, wishes: map[string]protocol.Pin{}}
}

// Step feeds one input to the machine and returns what the shell must do. Time
// must not run backwards.
func (c *Core) Step(now time.Time, in Input) Output {
	if c.over {
		return Output{Left: true}
	}
	switch in := in.(type) {
	case ViewChanged:
		c.viewChanged(now, in.View)
	case Received:
		c.received(now, in.From, in.Msg)
	case NoPort:
		c.answered(now, in.From)
		c.link.absent(now, in.From)
	case Wanted:
		c.want(now, c.shard(in.Shard))
	case Marked:
		c.markedBy(now, in)
	case BacklogDone:
		c.carryDone(now, in)
	case StaleRoute:
		c.strayed(now, in)
	case Fenced:
		c.disowned(now, in)
	case EntitiesEnded:
		c.drained(now, in)
	case Flushed:
		c.emptied(now, in)
	case Leave:
		c.patience = in.Until
		c.leave(now)
	case SetDrained:
		c.spare(now, in.On)
	case Alone:
		c.link.deserted(now, in.On)
	case Measured:
		if c.Registered() && len(in.Loads) > 0 {
			c.say(c.link.obeyed, protocol.Loads{Loads: in.Loads})
		}
	case Tick: // beat does all there is
	}
	c.beat(now)
	return c.output(now)
}

func (c *Core) received(now time.Time, from member.ID, msg protocol.Message) {
	c.link.present(from, c.set.Own)
	switch m := msg.(type) {
	case protocol.StaleRoute:
		c.staleAt(now, from, m)
		return
	case protocol.HighestTerm:
		c.link.floor = max(c.link.floor, m.Term)
		c.answered(now, from)
		return
	}
	order, ok := msg.(protocol.Command)
	if !ok || !c.lives(from) || !c.obeys(now, from, order) {
		return
	}
	switch m := order.(type) {
	case protocol.Claim:
		c.report(now, from)
	case protocol.Registered:
		c.link.disagrees = false
		c.registered(now)
	case protocol.Mismatch:
		c.disagree()
		c.registered(now)
		c.tell(Disagrees{Coordinator: from, Ours: c.set.Agree, Coordinated: m.Agree})
	case protocol.ShardHomes:
		protocol.Each(m.Homes, func(h protocol.Home) { c.learn(now, h) })
	case protocol.HostShards:
		protocol.Each(m.Shards, func(a protocol.Assignment) { c.host(now, a) })
	case protocol.BeginHandOff:
		protocol.Each(m.Moves, func(move protocol.Move) { c.begin(now, move) })
	case protocol.HandOff:
		protocol.Each(m.Moves, func(l protocol.Attempt) { c.handOff(now, l, m.From) })
	case protocol.StopShards:
		protocol.Each(m.Shards, func(t protocol.Tenure) { c.stop(now, t) })
	case protocol.KeepPins:
		protocol.Each(m.Pins, c.keep)
	}
}

// beat looks at all that waits, a few times per Retry and not more often.
func (c *Core) beat(now time.Time) {
	if c.view == nil || c.over || now.Before(c.beatAt) {
		return
	}
	c.beatAt = now.Add(c.set.Retry / 8)
	c.arriveAgain(now)
	c.reportAgain(now)
	for _, s := range c.active.Sorted((*shard).waits, byName) {
		c.ask(now, s)
		c.tellStopped(now, s)
		c.outwait(now, s)
	}
	switch {
	case c.leaving:
		c.giveAway(now)
	case c.spared:
		c.remind(now, protocol.GracefulShutdown{})
	case c.staying:
		c.remind(now, protocol.Resumed{})
	}
}

func (c *Core) output(now time.Time) Output {
	out := c.out
	c.out = Output{}
	out.Send = c.box.Take()
	if c.pending() && !c.over {
		out.Wake = c.beatAt
	} else if c.spared && c.Registered() && !c.over {
		out.Wake = timing.Later(c.leaveDue, c.beatAt)
	}
	out.Left = c.over || c.leaving && c.clear(now)
	return out
}

// pending tells whether a later beat has anything to do.
func (c *Core) pending() bool {
	if c.leaving || c.spared && c.hosts() || c.staying || c.unregistered() || len(c.link.unheard) > 0 {
		return true
	}
	return c.active.Any((*shard).waits)
}

func (s *shard) waits() bool { return s.holdsMessages() || s.stale || s.tenancy.waits() }

func (s *shard) holdsMessages() bool { return s.owed || s.wanted || s.flushing }

// clear tells whether nothing is left here that another node should get.
func (c *Core) clear(now time.Time) bool {
	return !c.hosts() && (c.alone(now) || !slices.ContainsFunc(c.active.Listed(), (*shard).holdsMessages))
}

// shard returns a shard that the caller may change.
func (c *Core) shard(name string) *shard {
	s, ok := c.shards[name]
	if !ok {
		s = &shard{name: name}
		c.shards[name] = s
		at, _ := slices.BinarySearchFunc(c.sorted, s, byName)
		c.sorted = slices.Insert(c.sorted, at, s)
	}
	c.active.Add(s)
	return s
}

func byName(a, b *shard) int { return strings.Compare(a.name, b.name) }

func (c *Core) do(a Action)                          { c.out.Do = append(c.out.Do, a) }
func (c *Core) tell(e Event)                         { c.out.Events = append(c.out.Events, e) }
func (c *Core) say(to member.ID, m protocol.Message) { c.box.Add(to, m) }
func (s *shard) at(e protocol.Epoch) protocol.Tenure { return protocol.Tenure{Shard: s.name, Epoch: e} }
func (s *shard) hear(e protocol.Epoch)               { s.known = protocol.Later(s.known, e) }
