package limit

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// A simulation loses and repeats reports, and keeps replaced arbiters running.
type simulation struct {
	t        *testing.T
	settings Settings
	now      int64
	stored   Record
	arbiters []*Arbiter // the last is the current one
	clients  []*Reporter
	members  []int64
	sent     []Report
	grants   []int64
}

// deliver returns false if the store has fenced the arbiter.
func (s *simulation) deliver(i int, r Report) (Answer, bool) {
	a := s.arbiters[i]
	clients, next, grants := slices.Clone(a.clients), a.next, a.queue.grants
	out := a.Step(s.now, s.members, &r)
	if i == len(s.arbiters)-1 {
		s.stored = out.Record
	} else if next != a.next || !slices.Equal(clients, a.clients) {
		s.arbiters = slices.Delete(s.arbiters, i, i+1)
		return Answer{}, false
	}
	for range a.queue.grants - grants {
		s.grants = append(s.grants, s.now)
	}
	return out.Answer, true
}

func (s *simulation) report(c *Reporter, arbiter int, lost bool) {
	r := c.Report(3, true)
	s.sent = append(s.sent, r)
	answer, ok := s.deliver(arbiter, r)
	if !ok || lost {
		c.Failed()
		return
	}
	c.Answered(answer)
	byKey, total := map[uint64]int{}, 0
	for _, c := range s.clients {
		for _, t := range c.tickets {
			if t.Held {
				byKey[t.Key]++
				total++
			}
			if byKey[t.Key] > s.settings.PerKey || total > s.settings.Total {
				s.t.Fatalf("%d permits are held, by key %v, under %+v", total, byKey, s.settings)
			}
		}
	}
}

func (s *simulation) replaceArbiter() {
	a := NewArbiter(s.settings, s.stored, s.now)
	s.arbiters, s.stored = append(s.arbiters[max(len(s.arbiters)-1, 0):], a), a.Step(s.now, s.members, nil).Record
}

func (s *simulation) replaceClient(i int) {
	s.members[i] = slices.Max(s.members) + 1
	s.clients[i] = NewReporter(Client{Node: s.members[i]})
}

func release(c *Reporter) {
	for id, t := range c.tickets {
		if t.Held {
			c.Remove(id)
		}
	}
}

func TestLimitsHoldWhateverIsLost(t *testing.T) {
	for seed := range uint64(100) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			settings := Settings{PerKey: 2, Total: 5, Interval: time.Duration(seed%2) * 20 * time.Millisecond, Burst: 2}
			s := &simulation{t: t, settings: settings, clients: make([]*Reporter, 3), members: make([]int64, 3)}
			for i := range s.clients {
				s.replaceClient(i)
			}
			s.replaceArbiter()
			for range 1000 {
				s.now += int64(time.Millisecond)
				c := s.clients[random.IntN(3)]
				switch n := random.IntN(200); {
				case n < 30:
					c.Add(Ticket{Key: random.Uint64N(4)})
				case n < 50:
					release(c)
				case n < 60:
					c.Remove(random.Uint64N(c.lastID + 1))
				case n < 62:
					s.replaceArbiter()
				case n < 63:
					s.replaceClient(random.IntN(3))
				case n < 80 && len(s.sent) > 0:
					s.deliver(random.IntN(len(s.arbiters)), s.sent[random.IntN(len(s.sent))])
				default:
					s.report(c, random.IntN(len(s.arbiters)), n%10 == 0)
				}
			}
			for i := range 1000 {
				s.now += int64(10 * time.Millisecond)
				release(s.clients[i%3])
				s.report(s.clients[i%3], len(s.arbiters)-1, false)
			}
			if keys := s.arbiters[len(s.arbiters)-1].queue.keys; len(s.stored.Clients)+len(keys) > 0 || len(s.grants) < 20 {
				t.Errorf("after %d grants, the clients %v and %d keys are left", len(s.grants), s.stored.Clients, len(keys))
			}
			for i := 12; i < len(s.grants); i++ {
				if span := time.Duration(s.grants[i] - s.grants[i-12]); span < 10*settings.Interval {
					t.Fatalf("13 grants within %v", span)
				}
			}
		})
	}
}

func TestNothingIsGrantedUntilALongResetIsComplete(t *testing.T) {
	const permits = 2*reportPage + 1
	settings, members := Settings{Total: permits}, []int64{1, 2}
	a, first, second := NewArbiter(settings, Record{}, 1), NewReporter(Client{Node: 1}), NewReporter(Client{Node: 2})
	report := func(c *Reporter) int {
		return len(c.Answered(a.Step(1, members, new(c.Report(permits, false))).Answer))
	}
	for range permits {
		first.Add(Ticket{})
	}
	granted := report(first) + report(first) + report(first) + report(first)
	a = NewArbiter(settings, a.Step(1, members, nil).Record, 1)
	second.Add(Ticket{})
	for range 6 {
		granted += report(second) + report(first)
	}
	first.Remove(1)
	if after := report(first) + report(second); granted != permits || after != 1 {
		t.Errorf("%d grants, and %d after a release; want %d and 1", granted, after, permits)
	}
}
