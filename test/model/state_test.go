package model

import "math/bits"

const (
	maxNodes = 4
	maxSlots = 5
)

// A set holds nodes, which are numbered from 0 and printed as A, B, C and D.
type set uint8

func only(i int) set { return 1 << i }

func firstNodes(count int) set { return only(count) - 1 }

func (s set) has(i int) bool { return s&only(i) != 0 }

func (s set) within(other set) bool { return s&^other == 0 }

func (s set) size() int { return bits.OnesCount8(uint8(s)) }

func (s set) String() string {
	var names []byte
	for i := range maxNodes {
		if s.has(i) {
			names = append(names, byte('A'+i))
		}
	}
	return string(names)
}

// A status is what a view says about a member. A merge keeps the higher one.
type status uint8

const (
	unknown status = iota
	joining
	up
	down
	removed // by the leader, or by the admission of a successor
)

type phase uint8

const (
	outside phase = iota // it has not joined, or has discarded its state
	running
	stopped
)

type leaseState uint8

const (
	leaseFree  leaseState = iota
	leaseHeld             // by its own node
	leaseTaken            // by a witness, for good
)

// An entry is the content of a slot. The zero value is a free slot.
type entry struct {
	names set
	stamp uint8 // stands for a random number that is new in each request
}

func (e entry) free() bool { return e.stamp == 0 }

type requestKind uint8

const (
	noRequest requestKind = iota
	writeRequest
	fenceRequest
)

// A request changes the store. A fence uses only the names of its entry.
type request struct {
	kind      requestKind
	slot      uint8
	entry     entry
	withdrawn bool // its sender no longer wants it
}

type node struct {
	phase       phase
	view        [maxNodes]status
	seen        set // the members that have seen this view
	sawUp       set // the members that have seen this node Up, until it is established
	established bool

	read    uint8           // the number of slots that it has read, and thus the index of the next
	named   set             // every name that it has learned from the log
	logged  set             // the names that it has learned since it last rewound
	highest uint8           // the highest position that it knows, if slots can be lost
	memory  [maxSlots]entry // the entries that it has read, if slots can be lost
	delayed request         // a request that is in flight, even after the node has stopped

	witnesses set
	acks      set // the witnesses whose acknowledgement still lasts
	watched   set // the members whose witness it is
	resigned  set // the members that may forget it as a witness
	lease     leaseState

	paused bool
	silent set // the nodes that have not answered it since its margin began
}

// between returns the members whose status is in a range.
func (n *node) between(lowest, highest status) set {
	var members set
	for j, s := range n.view {
		if lowest <= s && s <= highest {
			members |= only(j)
		}
	}
	return members
}

func (n *node) with(s status) set { return n.between(s, s) }

func (n *node) living() set { return n.between(joining, up) }

// knowsRemoval reports whether the node has marked j as Down, or has read a verdict on it.
func (n *node) knowsRemoval(j int) bool { return n.view[j] >= down || n.named.has(j) }

// A state is the whole cluster and its store. It has no pointers, so an assignment copies it.
type state struct {
	nodes    [maxNodes]node
	log      [maxSlots + 1]entry // the last slot stays free
	admitted set                 // the joiners that have been admitted at least once
	inMargin set                 // the members whose downing margin has begun
	moved    set                 // the members whose work has started elsewhere
	used     budget

	// outwaited has, for each member, the nodes that have not answered it for a whole margin.
	outwaited [maxNodes]set

	upNumbers [maxNodes]uint8 // zero for the first members, and for nodes that were never promoted
}

// mark raises the status of those members that node i knows.
func (s *state) mark(i int, members set, to status) {
	n := &s.nodes[i]
	for j, from := range n.view {
		rises := from != unknown && from < to
		if members.has(j) && rises {
			n.view[j] = to
			n.seen = only(i)
		}
	}
}

func (s *state) stop(i int) {
	s.nodes[i] = node{phase: stopped, delayed: s.nodes[i].delayed}
}

// accepts reports whether node j runs and takes gossip and heartbeats from node i.
func (s *state) accepts(j, i int) bool {
	acquainted := s.nodes[i].view[j] != unknown && s.nodes[j].living().has(i)
	return i != j && acquainted
}

// serves reports whether node i may do its work.
func (s *state) serves(i int) bool {
	n := &s.nodes[i]
	permitted := n.witnesses.within(n.acks) || n.lease == leaseHeld
	return n.view[i] == up && permitted && !n.paused
}

// logLength returns the position of the last slot that is written.
func (s *state) logLength() uint8 {
	length := uint8(maxSlots)
	for length > 0 && s.log[length-1].free() {
		length--
	}
	return length
}
