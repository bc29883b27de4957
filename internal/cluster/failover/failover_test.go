package failover

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
)

const (
	step    = 50 * time.Millisecond
	timeout = 3 * time.Second
)

type simNode struct {
	*Core
	view                 *member.View
	named                member.Set
	read                 int     // entries of the log
	rate                 float64 // of its clock
	frozen, cut, noStore bool
	stopped, evicted     bool
	leased               int // the step at which its lease expires in the store
}

// A simulation delays, reorders and drops messages and store requests. The nodes read a shared log late.
type simulation struct {
	rand  *rand.Rand
	now   int
	due   map[int][]func()
	nodes []*simNode
	log   []member.ID
}

func (s *simulation) clock(n *simNode) time.Time {
	return time.Unix(1, 0).Add(time.Duration(float64(s.now) * n.rate * float64(step)))
}

func (s *simulation) send(lost bool, f func()) {
	at := s.now + 1
	if s.rand.IntN(20) == 0 {
		at += s.rand.IntN(120)
	}
	if !lost {
		s.due[at] = append(s.due[at], f)
	}
}

func (s *simulation) carryOut(n *simNode, out Output) {
	if n.stopped {
		return
	}
	for _, p := range out.Send {
		to := s.nodes[p.To.UID]
		s.send(n.cut != to.cut || to.frozen, func() { s.carryOut(to, to.Receive(s.clock(to), n.view.Self, p.Msg)) })
	}
	for _, r := range out.Requests {
		s.send(n.noStore, func() {
			a := s.execute(r)
			s.send(false, func() { s.carryOut(n, n.Answered(s.clock(n), a)) })
		})
	}
	for _, in := range out.Inputs {
		if silence, ok := in.(gossip.Silence); ok && !n.noStore && n.read == len(s.log) {
			s.log = append(s.log, silence.Members[:min(1, len(silence.Members))]...)
		}
	}
}

func (s *simulation) execute(r Request) Answer {
	owner := s.nodes[r.Member.UID]
	held := s.now < owner.leased
	switch {
	case r.Op == Check && held, r.Op == Fence && held, r.Op == Acquire && owner.evicted:
		return Answer{Request: r, Result: Held}
	case r.Op == Check, r.Op == Renew && !held:
		return Answer{Request: r, Result: Free}
	case r.Op == Fence:
		owner.evicted = true
		return Answer{Request: r, Result: Granted}
	case r.Op == Renew, !held:
		owner.leased = s.now + int(r.TTL/step)
	}
	return Answer{Request: r, Result: Granted, Granted: 1, Left: time.Duration(owner.leased-s.now) * step}
}

// readLog reads one entry. A node that finds its own name stops.
func (s *simulation) readLog(n *simNode) {
	if n.noStore || n.read == len(s.log) || s.rand.IntN(10) > 0 {
		return
	}
	id := s.log[n.read]
	n.read++
	n.stopped = id == n.view.Self
	n.named = slices.Clone(n.named)
	n.named.Add(id)
}

func (s *simulation) disturb(n *simNode) {
	if s.rand.IntN(100) > 0 {
		return
	}
	n.frozen, n.cut, n.noStore = s.rand.IntN(6) == 0, s.rand.IntN(4) == 0, s.rand.IntN(4) == 0
	if s.rand.IntN(6) == 0 { // This changes its witnesses, or makes it resign.
		n.view.Members[s.rand.IntN(len(s.nodes))].Status = member.Exiting
	}
}

func newSimulation(seed uint64) *simulation {
	s := &simulation{rand: rand.New(rand.NewPCG(seed, 0)), due: map[int][]func(){}}
	var members []member.Member
	for i := range 2 + int(seed%7) {
		members = append(members, member.Member{ID: member.ID{UID: int64(i)}, Status: member.Up})
	}
	for _, m := range members {
		n := &simNode{Core: New(timeout), rate: .95 + s.rand.Float64()/10, view: &member.View{Self: m.ID, Members: slices.Clone(members)}}
		n.Enable()
		s.nodes = append(s.nodes, n)
	}
	return s
}

func TestEvictedNodeNeverActs(t *testing.T) {
	evictions := 0
	for seed := range uint64(200) {
		s := newSimulation(seed)
		for ; s.now < 800; s.now++ {
			for _, f := range s.due[s.now] {
				f()
			}
			for i, n := range s.nodes {
				s.disturb(n)
				if !n.frozen && !n.stopped {
					s.readLog(n)
					s.carryOut(n, n.Follow(s.clock(n), n.view, n.named))
					s.carryOut(n, n.Tick(s.clock(n)))
				}
				at := n.Deadline()
				mayAct := !n.stopped && (at.IsZero() || s.clock(n).Before(at))
				if n.evicted && mayAct {
					t.Fatalf("seed %d, step %d: node %d may act after its eviction", seed, s.now, i)
				}
			}
		}
		if slices.ContainsFunc(s.nodes, func(n *simNode) bool { return n.evicted }) {
			evictions++
		}
	}
	if evictions < 100 {
		t.Errorf("only %d runs evicted a node", evictions)
	}
}

var (
	self, silent = member.ID{UID: 1}, member.ID{UID: 2}
	began        = time.Unix(1, 0)
)

// witnessOf returns a core that has just been pinged by a member with that status.
func witnessOf(status member.Status) (*Core, *member.View) {
	v := &member.View{Self: self, Members: []member.Member{{ID: self, Status: member.Up}, {ID: silent, Status: status}}}
	c := New(timeout)
	c.Follow(began, v, nil)
	c.Receive(began, silent, Message{Ping: &Ping{Seq: 1, Timeout: timeout}})
	return c, v
}

func TestAPingFromAnotherClusterAllowsNoFence(t *testing.T) {
	c := New(timeout)
	c.Follow(began, &member.View{Cluster: 2, Self: self, Members: []member.Member{{ID: self, Status: member.Up}}}, nil)
	c.Receive(began, silent, Message{Ping: &Ping{Seq: 1, Timeout: timeout, Cluster: 1}})
	joined := &member.View{Cluster: 2, Self: self, Members: []member.Member{{ID: self, Status: member.Up}, {ID: silent, Status: member.Up}}}
	c.Follow(began, joined, nil)
	c.Follow(began, joined, member.Set{silent})
	if at := firstRequest(c, Fence); at != 0 {
		t.Errorf("the member is fenced after %v, although it does not wait for this node", at)
	}
}

// firstRequest returns when a core that reaches the store first sends a request, or zero within a minute.
func firstRequest(c *Core, op Op) time.Duration {
	for now := began; now.Sub(began) < time.Minute; {
		out := c.Tick(now)
		for _, r := range out.Requests {
			if r.Op == op {
				return now.Sub(began)
			}
			c.Answered(now, Answer{Request: r, Result: Granted, Granted: 1, Left: r.TTL})
		}
		now = out.Wake
	}
	return 0
}

func TestAnExitingMemberIsNotProposed(t *testing.T) {
	for status, want := range map[member.Status]time.Duration{member.Up: 3500 * time.Millisecond, member.Leaving: 3500 * time.Millisecond, member.Exiting: 0} {
		c, _ := witnessOf(status)
		if got := firstRequest(c, Check); got != want {
			t.Errorf("the lease of a silent member that is %v is read after %v, want %v", status, got, want)
		}
	}
}

func TestARemovedMemberIsFencedOnlyAfterItsVerdict(t *testing.T) {
	for name, test := range map[string]struct {
		end   member.End
		named member.Set
		want  time.Duration
	}{
		"downed and named":  {member.Downed, member.Set{silent}, 3500 * time.Millisecond},
		"downed, not named": {member.Downed, nil, 0},
		"evicted already":   {member.Crashed, member.Set{silent}, 0},
		"exited":            {member.Exited, member.Set{silent}, 0},
	} {
		c, v := witnessOf(member.Up)
		c.Follow(began, &member.View{Self: self, Members: v.Members[:1], Departed: []member.Departure{{ID: silent, End: test.end}}}, test.named)
		if got := firstRequest(c, Fence); got != test.want {
			t.Errorf("%s: fenced after %v, want %v", name, got, test.want)
		}
	}
}
