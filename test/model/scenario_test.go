package model

// A budget counts the events of which a scenario allows only a few.
type budget struct {
	verdicts uint8 // proposals on arbitrary evidence
	crashes  uint8
	delays   uint8 // requests that stay in flight
	losses   uint8 // of a suffix of the log
}

// A lossTime says when the store may lose slots.
type lossTime uint8

const (
	anyTime       lossTime = iota
	afterAllHeard          // every running member has heard of the last position
	afterAllRead           // every running member has read the last slot
)

// A scenario bounds the search, and selects the parts of the protocol that take part.
type scenario struct {
	name    string
	members int // the first nodes, which start as an established cluster
	joiners int // the other nodes
	remote  set // the nodes of the second data center
	crashed set // the members that have crashed before the first step
	allowed budget
	script  []set // if not nil, the names of each allowed verdict in turn
	without rule

	successor   bool // the last joiner has the address of A
	rejoins     bool // a joiner may discard its state at any time, and join again
	noLog       bool // there is no log, and a resolver marks only stopped members as Down
	fencing     bool // members have witnesses and liveness leases
	resigning   bool // witnesses may resign
	margin      bool // work moves after the downing margin
	earlyMargin bool // that margin counts from the survivors' last answers instead
	suspensions bool // a pause is a suspension, in which the failure detector notices nothing
	lossTime    lossTime

	// eager leaves out some orders of steps, so that larger scenarios fit. Each joiner asks a
	// different member first, and a verdict is applied as soon as it may be.
	eager bool
}

func (c *scenario) has(r rule) bool { return c.without&r == 0 }

func (c *scenario) size() int { return c.members + c.joiners }

func (c *scenario) losesSlots() bool { return c.allowed.losses > 0 }

// center returns the nodes of the data center of node i.
func (c *scenario) center(i int) set {
	if c.remote.has(i) {
		return c.remote
	}
	return ^c.remote
}

// lacking returns the scenario with further rules removed.
func (c scenario) lacking(r rule) scenario {
	c.without |= r
	return c
}

func (c *scenario) initialState() state {
	var s state
	members := firstNodes(c.members)
	for i := range c.members {
		n := &s.nodes[i]
		*n = node{phase: running, seen: members, established: true}
		for j := range c.members {
			n.view[j] = up
		}
		if c.fencing {
			others := members &^ only(i)
			n.witnesses, n.acks, n.watched = others, others, others
		}
		if c.crashed.has(i) {
			s.stop(i)
		}
	}
	return s
}
