package failover

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

const step = 50 * time.Millisecond

type simNode struct {
	*Core
	view                          *member.View
	rate                          float64 // of its clock
	frozen, cut, noStore, evicted bool
	leased                        int // the step at which its lease expires in the store
}

// A simulation delays, reorders and drops pings and store requests.
type simulation struct {
	rand  *rand.Rand
	now   int
	due   map[int][]func()
	nodes []*simNode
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

func (s *simulation) tick(n *simNode) {
	sent := s.clock(n)
	out := n.Tick(sent, n.view)
	for _, p := range out.Send {
		w := s.nodes[p.To.UID]
		s.send(n.cut != w.cut || w.frozen, func() {
			ack := w.Pinged(s.clock(w), w.view, n.view.Self, p.Ping)
			s.send(!ack, func() { n.Acked(s.clock(n), p.To, p.Stamp) })
		})
	}
	s.send(!out.Renew || n.noStore, func() {
		n.leased = s.now + int(n.LeaseTTL()/step)
		s.send(n.evicted, func() { n.Renewed(s.clock(n), sent, n.LeaseTTL()) })
	})
	for _, id := range out.Evict {
		switch target := s.nodes[id.UID]; {
		case n.noStore:
		case target.evicted || s.now >= target.leased:
			target.evicted = true
		default:
			n.Denied(id)
		}
	}
}

func TestEvictedNodeNeverActs(t *testing.T) {
	evictions := 0
	for seed := range uint64(200) {
		s := &simulation{rand: rand.New(rand.NewPCG(seed, 0)), due: map[int][]func(){}}
		var members []member.Member
		for i := range 2 + int(seed%7) {
			members = append(members, member.Member{ID: member.ID{UID: int64(i)}, Status: member.Up})
		}
		for _, m := range members {
			n := &simNode{rate: .95 + s.rand.Float64()/10, view: &member.View{Self: m.ID, Members: slices.Clone(members)}}
			n.Core = New(s.clock(n), 3*time.Second, func(int) time.Duration { return time.Minute })
			n.Enable()
			s.nodes = append(s.nodes, n)
		}
		for ; s.now < 800; s.now++ {
			for _, f := range s.due[s.now] {
				f()
			}
			for i, n := range s.nodes {
				s.disturb(n)
				if !n.frozen && (s.now+i)%10 == 0 {
					s.tick(n)
				}
				if at := n.Deadline(); n.evicted && (at.IsZero() || s.clock(n).Before(at)) {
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

func (s *simulation) disturb(n *simNode) {
	if s.rand.IntN(100) > 0 {
		return
	}
	n.frozen, n.cut, n.noStore = s.rand.IntN(6) == 0, s.rand.IntN(4) == 0, s.rand.IntN(4) == 0
	if s.rand.IntN(6) == 0 { // changes its witnesses
		n.view.Members[s.rand.IntN(len(s.nodes))].Status = member.Exiting
	}
}

func TestExitingMemberGetsTimeForItsRemoval(t *testing.T) {
	for status, want := range map[member.Status]time.Duration{member.Up: 3500 * time.Millisecond, member.Exiting: 9 * time.Second} {
		self, silent, began := member.ID{UID: 1}, member.ID{UID: 2}, time.Unix(1, 0)
		v := &member.View{Self: self, Members: []member.Member{{ID: self, Status: member.Up}, {ID: silent, Status: status}}}
		c := New(began, 3*time.Second, func(int) time.Duration { return time.Minute })
		c.Pinged(began, v, silent, Ping{Timeout: 3 * time.Second})
		now := began
		for ; len(c.Tick(now, v).Evict) == 0 && now.Sub(began) < time.Minute; now = now.Add(c.Interval()) {
			c.Renewed(now, now, c.LeaseTTL())
		}
		if got := now.Sub(began); got != want {
			t.Errorf("a silent member that is %v is evicted after %v, want %v", status, got, want)
		}
	}
}

func TestAMemberThatIsDownedFirstIsStillEvicted(t *testing.T) {
	self, silent, began := member.ID{UID: 1}, member.ID{UID: 2}, time.Unix(1, 0)
	for name, test := range map[string]struct {
		end            member.End
		silence        time.Duration
		denied, evicts bool
	}{
		"downed":                 {end: member.Downed, silence: 12 * time.Second, evicts: true},
		"downed, and just heard": {end: member.Downed},
		"downed long ago":        {end: member.Downed, silence: 2 * time.Minute},
		"downed with its lease":  {end: member.Downed, silence: 12 * time.Second, denied: true},
		"crashed":                {end: member.Crashed, silence: 12 * time.Second},
		"exited":                 {end: member.Exited, silence: 12 * time.Second},
	} {
		v := &member.View{Self: self, Members: []member.Member{{ID: self, Status: member.Up}, {ID: silent, Status: member.Up}}}
		c := New(began, 3*time.Second, func(int) time.Duration { return time.Minute })
		c.Pinged(began, v, silent, Ping{Timeout: 3 * time.Second})
		if test.denied {
			c.Denied(silent)
		}
		v.Members, v.Departed = v.Members[:1], []member.Departure{{ID: silent, End: test.end}}
		now := began.Add(test.silence)
		for range 5 {
			c.Renewed(now, now, c.LeaseTTL())
			now = now.Add(c.Interval())
		}
		if got := c.Tick(now, v).Evict; slices.Contains(got, silent) != test.evicts {
			t.Errorf("%s: evicts %v", name, got)
		}
	}
}
