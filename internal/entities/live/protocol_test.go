package live

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store/driver"
)

func newConn(budget *Budget) *Conn {
	c := &Conn{pushes: []string{"p"}, ready: func() {}, leave: func() {}, meter: new(observe.Meter), budget: budget}
	budget.add(c)
	return c
}

// drain returns the number at the start of each push, and 0 for a reset.
func drain(c *Conn) (numbers []int) {
	for p, _ := c.Next(); p != nil; p, _ = c.Next() {
		n := 0
		if p.Name != "" {
			n, _ = strconv.Atoi(string(p.Data))
		}
		numbers = append(numbers, n)
	}
	return numbers
}

// A world is one node and one table, with a network that loses, delays and repeats.
type world struct {
	table    table
	node     subscription
	budget   Budget
	sent     []Request
	waiting  bool // the node would take an answer to the last request
	pushed   int
	tokens   uint64
	lastID   uint64
	admits   bool
	closedAt map[*Conn]int // the last push before the table closed it
}

func (w *world) ask() {
	w.sent = append(w.sent, w.node.request(uint64(len(w.sent)+1), 100))
	w.waiting = true
}

func (w *world) deliver(r Request) {
	w.tokens++
	w.table.serve(time.Unix(1, 0), r, Policy{Admits: w.admits}, w.tokens, func(a Answer) {
		if w.waiting && r.Number == uint64(len(w.sent)) {
			w.waiting = false
			w.node.apply(r, a)
		}
	})
}

func (w *world) answer(lost bool) {
	w.table.flush(time.Unix(1, 0), time.Minute, 100)
	for i := 0; i < len(w.table.replies) && !lost; i++ {
		w.table.replies[i].reply(w.table.replies[i].answer)
	}
	w.table.replies = nil
}

func (w *world) push(limit int) {
	w.pushed++
	w.table.push(Message{Name: "p", Data: []byte(strconv.Itoa(w.pushed))}, limit)
}

// run is the entity's next step. Its admission function refuses every third connection.
func (w *world) run() {
	switch s := w.table.next(); {
	case s == nil:
	case s.admission && s.subjects[0].id%3 == 0:
		w.table.fail(s, nil)
	default:
		w.table.apply(s)
		w.table.commit(s)
	}
}

func (w *world) closeOldest() {
	for _, h := range w.table.matching(isPresent) {
		if m := w.node.members[h.id]; m != nil {
			w.closedAt[m.conn] = w.pushed
			w.table.close([]handle{h}, closeOne, nil)
			return
		}
	}
}

func (w *world) settle() {
	for range 200 {
		w.ask()
		w.deliver(w.sent[len(w.sent)-1])
		w.run()
		w.answer(false)
	}
}

func (w *world) step(random *rand.Rand, crashes bool) {
	switch n := random.IntN(20); {
	case n < 2:
		w.lastID++
		w.node.add(Connection{ID: w.lastID, Caller: fmt.Append(nil, w.lastID)}, newConn(&w.budget))
		if w.admits && w.lastID%3 == 0 {
			w.closedAt[w.node.members[w.lastID].conn] = -1 // not even a reset
		}
	case n < 4:
		if m := w.node.members[random.Uint64N(w.lastID+1)]; m != nil {
			w.node.remove(m)
		}
	case n < 8:
		w.ask()
	case n < 14:
		w.deliver(w.sent[max(len(w.sent)-1-random.IntN(2)*random.IntN(8), 0)])
	case n == 14:
		w.table.restore(time.Unix(1, 0), w.table.empty())
	case n == 15 && crashes:
		w.table = table{}
	case n == 16 && crashes:
		w.push(0)
	case n == 15 && w.admits:
		w.closeOldest()
	case n == 17 && crashes:
		w.table.repeatList()
		w.table.relist()
	default:
		w.run()
		w.push(maxQueued)
	}
	w.answer(random.IntN(4) == 0)
}

func TestLateLostAndRepeatedRequests(t *testing.T) {
	tier.Need(t, tier.Full)
	for seed := range uint64(800) {
		w, random, crashes := &world{node: newSubscription(), admits: seed >= 400, closedAt: map[*Conn]int{}}, rand.New(rand.NewPCG(seed, 0)), seed%2 == 1
		w.ask()
		for range 200 {
			w.step(random, crashes)
		}
		w.settle()
		w.push(maxQueued)
		w.settle()
		var open, listed []string
		for m := range maps.Values(w.node.members) {
			open = append(open, string(m.Caller))
			got := drain(m.conn)
			if !inOrder(got, crashes) || got[len(got)-1] != w.pushed || len(m.listed) != 1 {
				t.Fatalf("seed %d: connection %d has got %v of %d pushes; listed: %d", seed, m.ID, got, w.pushed, len(m.listed))
			}
		}
		for _, h := range w.table.matching(func(Connection) bool { return true }) {
			listed = append(listed, fmt.Sprint(h.id))
		}
		for c, last := range w.closedAt {
			if got := drain(c); len(got) > 0 && slices.Max(got) > last {
				t.Fatalf("seed %d: a connection that was closed after push %d has got %v", seed, last, got)
			}
		}
		slices.Sort(open)
		slices.Sort(listed)
		if !slices.Equal(open, listed) {
			t.Fatalf("seed %d: %v are open, and %v are listed", seed, open, listed)
		}
	}
}

// inOrder reports whether pushes begin with a reset, rise, and have a reset in each gap.
func inOrder(got []int, mayReset bool) bool {
	last := 0
	for i := 1; i < len(got); i++ {
		switch {
		case got[i] == 0 && mayReset:
		case got[i] <= last, got[i-1] != 0 && got[i] != last+1:
			return false
		default:
			last = got[i]
		}
	}
	return len(got) > 0 && got[0] == 0
}

func TestBudgetDropsTheLongestQueuesAndCountsAPushOnce(t *testing.T) {
	budget, data := new(Budget), make([]byte, 60_000)
	fill := func(pushes int, to ...*Conn) {
		for range pushes {
			p := &Push{Name: "p", Data: data}
			for _, c := range to {
				c.add(p)
				budget.enforce()
			}
		}
	}
	var room, slow []*Conn
	for range 2000 {
		room = append(room, newConn(budget))
	}
	fill(2, room...)
	for range 100 {
		slow = append(slow, newConn(budget))
		fill(16, slow[len(slow)-1])
		if got := budget.bytes.Load(); got > maxOnNode {
			t.Fatalf("%d bytes wait", got)
		}
	}
	dropped := func(c *Conn) bool { return c.meter.DroppedPushes.Load() > 0 }
	if slices.ContainsFunc(room, dropped) || !slices.ContainsFunc(slow, dropped) {
		t.Error("a short queue was dropped, or no long one")
	}
	for _, c := range append(room, slow...) {
		c.Close()
	}
	if got := budget.bytes.Load(); got != 0 || len(budget.conns) > 0 {
		t.Errorf("%d bytes and %d connections remain", got, len(budget.conns))
	}
}

func TestSilentNodeIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tables *Tables
		lists := make(chan int, 10)
		tables = NewTables(Host{
			Meter: new(observe.Meter), Renewal: 45 * time.Second, Gone: func(member.ID) bool { return false },
			HostedSince: func(string) driver.Epoch { return driver.Epoch{} },
			Present: func(id string) (bool, error) {
				if !tables.Changed(id) {
					return false, nil
				}
				run := tables.Next(id, true, false)
				run.Commit()
				lists <- len(run.Callers)
				return false, nil
			},
		})
		began := time.Now()
		err := tables.Serve("a", Request{Number: 1, Session: 1, Added: []Connection{{ID: 1}}}, Policy{}, func(Answer) {})
		tables.Push("a", Message{Name: "p"})
		first, second := <-lists, <-lists
		if err != nil || first != 1 || second != 0 || time.Since(began) != dropAfter {
			t.Errorf("lists of %d and %d within %v; error %v", first, second, time.Since(began), err)
		}
		if tables.Any() || tables.queued.Load() != 0 {
			t.Error("the table or its pushes remain")
		}
	})
}
