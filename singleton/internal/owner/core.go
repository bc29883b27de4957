package owner

import (
	"maps"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/margin"
)

// Core is one node's part in a singleton.
type Core struct {
	self    member.ID
	set     Settings
	view    *member.View // nil before the first
	leaving bool

	heard  map[member.ID]bool // members that have said that they have the singleton
	absent map[member.ID]bool // members that have said that they have not
	// differs has the members whose declaration is known, and says whether it differs from this node's.
	differs map[member.ID]bool
	top     uint64 // the highest number that was heard of

	claim  *claim  // nil while this node does not ask to start
	tenure *tenure // nil while it has no instance
	rival  Claim   // another node's, that waits for an answer; zero for none

	owner  Term // where messages go; zero: nowhere
	closed Term // the last owner that asked to send nothing more
	seekAt time.Time

	gone margin.Watch // who was removed and may still run the instance

	out Output
}

// New makes the part of a node.
func New(self member.ID, set Settings) *Core {
	return &Core{
		self: self, set: set, gone: margin.NewWatch(set.Margin),
		heard: map[member.ID]bool{}, absent: map[member.ID]bool{}, differs: map[member.ID]bool{},
	}
}

// Step feeds one input to the machine and returns what the shell must do.
func (c *Core) Step(now time.Time, in Input) Output {
	c.out = Output{}
	switch in := in.(type) {
	case ViewChanged:
		c.viewChanged(now, in.View)
	case Received:
		c.received(now, in.From, in.Msg)
	case NoPort:
		c.noPort(in.From)
	case Marked:
		c.marked(in)
	case Stray:
		c.stray(now, in.From)
	case Ended:
		c.ended(now, in.Term)
	case LeaseHeld:
		c.leaseHeld(in.Claim)
	case LeaseLost:
		c.leaseLost()
	case Leave:
		c.leaving = true
	case Tick: // below is all there is
	}
	if c.view != nil {
		c.gone.Settle(now)
		c.advanceTenure(now)
		c.advanceClaim(now)
		c.answerRival()
		c.seek(now)
		c.out.Wake = c.wake(now)
	}
	return c.out
}

func (c *Core) viewChanged(now time.Time, v *member.View) {
	before := c.view
	c.view = v
	c.gone.See(now, before, v)
	maps.DeleteFunc(c.heard, func(id member.ID, _ bool) bool { return member.StatusIn(v, id) == member.Removed })
	maps.DeleteFunc(c.absent, func(id member.ID, _ bool) bool { return member.StatusIn(v, id) == member.Removed })
	known := c.gone.Known(v)
	maps.DeleteFunc(c.differs, func(id member.ID, _ bool) bool { return !known.Has(id) })
	if !c.owner.IsZero() && c.owner.Node != c.self && !member.Stays(c.view, c.owner.Node) {
		c.owner = Term{}
		c.do(Hold{})
	}
	if c.claim != nil {
		c.claim.askAt = now // there may be somebody new to ask
	}
	c.seekAt = now
	c.greet(now, before)
}

// greet tells new members what they would have to ask for: who owns the singleton,
// and that this node has it.
func (c *Core) greet(now time.Time, before *member.View) {
	_, in := c.view.SelfMember()
	known := before != nil && !member.Absent(before, before.Self)
	for _, m := range c.view.Members {
		if m.DataCenter != c.view.DataCenter {
			continue
		}
		if in && !known {
			c.say(m.ID, Hello{c.set.Agree})
			continue
		}
		if before != nil && member.Absent(before, m.ID) {
			c.introduce(m.ID) // its own greeting may have come before the news of its join, and was then ignored
			c.tellOwner(m.ID)
			if t := c.tenure; t != nil && t.stage == closing { // somebody else may have told it
				t.unmarked, t.askAt = append(t.unmarked, m.ID), now
			}
		}
	}
}

// introduce sends this node's declaration, which a member answers with its own the first time. With a role, a
// claim would otherwise wait for a silent member that cannot host the singleton; see mayRun.
func (c *Core) introduce(to member.ID) {
	if c.set.Role != "" {
		c.say(to, Hello{c.set.Agree})
	}
}

func (c *Core) received(now time.Time, from member.ID, m Message) {
	if !c.lives(from) {
		return // it asks again, or its view is not ours any more
	}
	_, isCompared := c.differs[from]
	isFirst := !c.heard[from] || !isCompared
	delete(c.absent, from)
	c.heard[from] = true
	switch m := m.(type) {
	case Hello:
		if isFirst {
			c.introduce(from)
		}
		c.compare(from, m.Agree)
		c.tellOwner(from)
	case Here:
		c.here(m.Term)
	case Claim:
		c.compare(from, m.Agree)
		c.claimed(from, m)
	case Granted:
		c.hear(m.Top)
		c.granted(from, m.Claim)
	case Close:
		c.close(now, m.Term)
	}
}

func (c *Core) compare(from member.ID, theirs string) {
	c.differs[from] = theirs != c.set.Agree
	if c.differs[from] {
		c.tell(Disagrees{Node: from, Theirs: theirs, Ours: c.set.Agree})
	}
}

// noPort takes in that a node does not have the singleton: it runs nothing, and
// before it does it asks this node. The word of one that has been heard of is old.
func (c *Core) noPort(from member.ID) {
	if c.view == nil || !c.lives(from) || c.heard[from] {
		return
	}
	c.absent[from] = true
	c.differs[from] = false // if it declares the singleton later, its claim says how
	if c.claim != nil {
		c.claim.granted[from] = true
	}
	if t := c.tenure; t != nil {
		t.silent(from)
	}
}

func (c *Core) hear(n uint64) { c.top = max(c.top, n) }

func (c *Core) lives(id member.ID) bool { return member.Lives(c.view, id) }

// isRight tells whether this node holds itself for the one that should own it.
func (c *Core) isRight() bool {
	id, ok := c.right()
	return ok && id == c.self && !c.leaving
}

// goes tells whether this node is on its way out.
func (c *Core) goes() bool {
	return c.leaving || member.Leaves(c.view, c.view.Self)
}

func (c *Core) do(a Action)  { c.out.Do = append(c.out.Do, a) }
func (c *Core) tell(e Event) { c.out.Events = append(c.out.Events, e) }

// say sends best effort; nothing is said to the dead, nor to this node.
func (c *Core) say(to member.ID, m Message) {
	if to != c.self && c.lives(to) {
		c.out.Send = append(c.out.Send, Packet{to, m})
	}
}

// wake is when something is due by the clock. What was due by now has been done.
func (c *Core) wake(now time.Time) time.Time {
	var next time.Time
	at := func(t time.Time) {
		if t.After(now) && (next.IsZero() || t.Before(next)) {
			next = t
		}
	}
	if t := c.tenure; t != nil {
		at(t.due())
	}
	if c.claim != nil {
		at(c.claim.askAt)
		at(c.gone.BlindUntil())
		for _, d := range c.gone.Gone() {
			at(d.Until)
		}
	}
	if _, seeks := c.sought(); seeks {
		at(c.seekAt)
	}
	return next
}
