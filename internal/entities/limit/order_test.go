package limit

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// A job is a ticket in the model.
type job struct {
	Ticket
	client int
	ends   int64 // while it is held
	asked  int   // the grants before that
	missed int   // grants to its key while its client had no room
}

// A model has the rules of the queue as plain checks of each grant, and its own counts. Its workload never lets up:
// a job that ends is replaced by another of its kind. So a job that can starve does.
type model struct {
	t        *testing.T
	random   *rand.Rand
	settings Settings
	arbiter  *Arbiter
	slots    []int // of each client
	now      int64
	jobs     []*job
	lastID   uint64
	grants   int
	served   map[uint64]int // the number of each key's last grant
	last     map[level]*job // that was granted
}

const modelKeys, jobsPerKey = 4, 6

func (m *model) held(matches func(*job) bool) (n int) {
	for _, j := range m.jobs {
		if j.Held && matches(j) {
			n++
		}
	}
	return n
}

func (m *model) heldBy(key uint64) int { return m.held(func(j *job) bool { return j.Key == key }) }

func (m *model) room(client int) int {
	return m.slots[client] - m.held(func(j *job) bool { return j.client == client })
}

// eligible returns the jobs that could begin, but for the total and the rate.
func (m *model) eligible() []*job {
	return slices.DeleteFunc(slices.Clone(m.jobs), func(j *job) bool { return j.Held || m.room(j.client) <= 0 || m.atLimit(j.Key) })
}

func (m *model) atLimit(key uint64) bool {
	return m.settings.PerKey > 0 && m.heldBy(key) >= m.settings.PerKey
}

// mayBeOwed returns the jobs that have missed enough grants, and could begin but for one slot.
func (m *model) mayBeOwed() []*job {
	return slices.DeleteFunc(slices.Clone(m.jobs), func(j *job) bool {
		return j.Held || j.missed < maxSkips || m.room(j.client) < 0 || m.atLimit(j.Key)
	})
}

// scarce reports whether a grant takes the last permit or the last slot.
func (m *model) scarce(eligible []*job) bool {
	oneSlot := m.room(eligible[0].client) == 1 && !slices.ContainsFunc(eligible, func(j *job) bool { return j.client != eligible[0].client })
	return oneSlot || len(m.jobs)-m.waiting() == m.settings.Total-1
}

func (m *model) waiting() int { return len(m.jobs) - m.held(func(*job) bool { return true }) }

func (m *model) add(key uint64, client int, retry bool) {
	m.lastID++
	j := &job{client: client, asked: m.grants}
	j.Ticket = Ticket{ID: m.lastID, Key: key, Since: m.now + int64(m.lastID), Retry: retry}
	if !retry && m.random.IntN(10) == 0 {
		j.Priority = 1
	}
	m.jobs = append(m.jobs, j)
	m.arbiter.queue.add(m.arbiter.clients[j.client], j.Ticket)
}

func (m *model) endJobs() {
	for _, j := range slices.Clone(m.jobs) {
		if j.Held && j.ends <= m.now {
			m.add(j.Key, j.client, j.Retry)
			m.jobs = slices.DeleteFunc(m.jobs, func(other *job) bool { return other == j })
			m.arbiter.queue.remove(m.arbiter.clients[j.client], j.ID)
		}
	}
}

// objection returns the rule by which another eligible job precedes a granted one, or "".
func (m *model) objection(granted, other *job, scarce bool) string {
	if other.Key != granted.Key {
		byCount := m.settings.Interval == 0 || scarce
		more := m.heldBy(granted.Key) - m.heldBy(other.Key)
		switch {
		case byCount && more > 0:
			return "its key holds fewer"
		case (!byCount || more == 0) && m.served[other.Key] < m.served[granted.Key]:
			return "its key has waited longer"
		}
		return ""
	}
	last := m.last[level{granted.Key, granted.Priority}]
	switch {
	case other.Priority != granted.Priority:
		if other.Priority > granted.Priority {
			return "its priority is higher"
		}
	case other.Retry == granted.Retry:
		if other.Since < granted.Since {
			return "it is older"
		}
	case last != nil && last.Retry == granted.Retry && other.asked < last.asked:
		return "the last grant went to the same class"
	}
	return ""
}

// grant has the queue choose a job, and reports whether there was one.
func (m *model) grant() bool {
	for i, c := range m.arbiter.clients {
		c.room = m.room(i)
	}
	eligible, chosen := m.eligible(), m.arbiter.queue.next(m.arbiter.clients)
	if chosen == nil && len(eligible) == 0 {
		return false
	}
	if chosen == nil {
		m.t.Fatalf("%d jobs could begin, and none is granted", len(eligible))
	}
	j := m.jobs[slices.IndexFunc(m.jobs, func(j *job) bool { return j.ID == chosen.ID })]
	mayBeOwed := slices.ContainsFunc(m.mayBeOwed(), func(other *job) bool { return other.Key == j.Key })
	beyondRoom := mayBeOwed && m.settings.PerKey > 0 && m.room(j.client) == 0
	if !slices.Contains(eligible, j) && !beyondRoom {
		m.t.Fatalf("%+v was granted, and cannot begin", j)
	}
	scarce := len(eligible) > 0 && m.scarce(eligible)
	for _, other := range eligible {
		rule := m.objection(j, other, scarce)
		excused := mayBeOwed && (other.Key != j.Key || j.missed >= maxSkips && other.Priority == j.Priority)
		if rule != "" && !excused {
			m.t.Fatalf("%+v was granted before %+v, although %s", j, other, rule)
		}
	}
	for _, other := range m.jobs {
		if other.Key == j.Key && m.room(other.client) <= 0 {
			other.missed++
		}
	}
	m.arbiter.queue.grant(chosen)
	m.grants++
	takes := []int64{1, 2, 4, 12}[j.Key] // the keys' attempts differ in length
	j.Held, j.ends, j.asked = true, m.now+1+m.random.Int64N(takes), m.grants
	m.served[j.Key], m.last[level{j.Key, j.Priority}] = m.grants, j
	return true
}

func TestOrderAgainstModel(t *testing.T) {
	for seed := range uint64(200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			s := Settings{PerKey: random.IntN(4), Total: random.IntN(7), Interval: time.Duration(random.IntN(2))}
			m := &model{t: t, random: random, settings: s, arbiter: NewArbiter(s, Record{}, 0), served: map[uint64]int{}, last: map[level]*job{}}
			for node := range 1 + random.Int64N(3) {
				m.arbiter.register(Client{Node: node})
				m.slots = append(m.slots, 1+random.IntN(5))
			}
			for i := range uint64(modelKeys * jobsPerKey) {
				m.add(i%modelKeys, random.IntN(len(m.slots)), random.IntN(2) == 0)
			}
			first := slices.Clone(m.jobs)
			waits := func(j *job) bool { return !j.Held }
			for ; m.grants < 200 || slices.ContainsFunc(first, waits); m.now++ {
				if m.now > 2000 {
					t.Fatalf("%+v still waits after %d grants under %+v", first[slices.IndexFunc(first, waits)], m.grants, s)
				}
				m.endJobs()
				for more := true; more && (s.Total == 0 || len(m.jobs)-m.waiting() < s.Total); {
					more = m.grant() && s.Interval == 0
				}
				if held, waiting := m.arbiter.Counts(); waiting != m.waiting() || held+waiting != len(m.jobs) {
					t.Fatalf("the queue counts %d held and %d waiting, want %d waiting of %d", held, waiting, m.waiting(), len(m.jobs))
				}
			}
		})
	}
}

func TestAReturnedTicketKeepsItsTurn(t *testing.T) {
	a := NewArbiter(Settings{Total: 1}, Record{}, 0)
	c := a.register(Client{})
	c.room = 1
	for id, key := range []uint64{1, 1, 2} {
		a.queue.add(c, Ticket{ID: uint64(id), Key: key, Retry: id == 1})
	}
	a.queue.grant(a.queue.next(a.clients))
	a.queue.add(c, Ticket{ID: 9, Key: 1, Returned: true})
	a.queue.remove(c, 0)
	if got := a.queue.next(a.clients).ID; got != 9 {
		t.Errorf("ticket %d is next, want 9", got)
	}
}
