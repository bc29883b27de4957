package limit

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/minheap"
)

const (
	// collectWithin is how long a client gets further grants while it has not collected the first.
	collectWithin = int64(100 * time.Millisecond)
	// silentAfter is how long after its last report a client is asked for another.
	silentAfter = int64(15 * time.Second)
	// checkEvery is the longest time between two steps while there are clients.
	checkEvery = int64(5 * time.Second)
)

// An Arbiter grants the permits of one limit.
type Arbiter struct {
	epoch, next int64
	queue       queue
	clients     []*client
	takingOver  bool // an earlier arbiter may still grant to some of them
}

type client struct {
	Client
	tickets  map[uint64]*ticket
	ready    [keyOrders]minheap.Heap[*entry] // of the keys that are below their limit
	room     int
	number   uint64 // of its last report
	known    bool   // it has reported all its permits
	informed bool   // of the current settings
	askAt    int64  // when to ask it for a report

	granted   []uint64 // and not collected
	grantedAt int64    // the first of them
}

// An Output says what to do after a step. The Record must be stored first.
type Output struct {
	Answer Answer
	Record Record
	Ask    []Client // for a report
	Due    int64    // of the next step, or 0
	Inform bool     // the Answer needs the Policy
}

// NewArbiter takes over from the one that has left the record, which may have had other settings.
func NewArbiter(s Settings, r Record, now int64) *Arbiter {
	a := &Arbiter{takingOver: r.Epoch != 0, epoch: max(r.Epoch+1, now), queue: newQueue(s)}
	a.next = min(r.Next, now+int64(s.Interval)+a.tolerance())
	for _, c := range r.Clients {
		a.register(c)
	}
	return a
}

// Set replaces the settings, and keeps all tickets. A new rate counts from the last grant. Call Step next.
func (a *Arbiter) Set(now int64, s Settings) {
	last := a.next - int64(a.queue.settings.Interval)
	a.queue.advance(now)
	a.queue.set(s)
	if a.next != 0 {
		a.next = min(last, now+a.tolerance()) + int64(s.Interval)
	}
	for _, c := range a.clients {
		c.informed = false
	}
}

func (a *Arbiter) tolerance() int64 {
	return int64(a.queue.settings.Burst) * int64(a.queue.settings.Interval)
}

func (a *Arbiter) register(id Client) *client {
	c := &client{Client: id, tickets: map[uint64]*ticket{}}
	a.clients = append(a.clients, c)
	return c
}

// Step takes a report, which may be nil, and grants what it can. members has the UIDs of the nodes that
// were not removed.
func (a *Arbiter) Step(now int64, members []int64, r *Report) (out Output) {
	a.queue.advance(now)
	for _, c := range slices.Clone(a.clients) {
		if !slices.Contains(members, c.Node) {
			a.remove(c)
		}
	}
	var from *client
	if r != nil && r.Epoch == a.epoch && slices.Contains(members, r.Client.Node) {
		from = a.accept(now, r)
	}
	out.Answer = Answer{Epoch: a.epoch, Accepted: from != nil, Missing: a.missing()}
	if len(a.clients)+len(a.queue.idle) > 0 {
		out.Due = now + checkEvery
	}
	if out.Answer.Missing == 0 && a.takingOver {
		a.takingOver, a.queue.takeover = false, now
		a.queue.reorderAll()
	}
	if out.Answer.Missing == 0 && !a.queue.settings.paused {
		out.Due = a.grant(now, out.Due)
		if throttled := a.queue.throttled; len(throttled) > 0 {
			out.Due = min(out.Due, throttled[0].wakeAt)
		}
	}
	if from != nil {
		out.Answer.Granted, from.granted, from.askAt = from.granted, nil, now+silentAfter
		out.Inform, from.informed = !from.informed, true
	}
	out.Record = Record{Epoch: a.epoch, Next: a.next}
	for _, c := range a.clients {
		out.Record.Clients = append(out.Record.Clients, c.Client)
		if c.askAt <= now {
			out.Ask, c.askAt = append(out.Ask, c.Client), now+checkEvery
		}
	}
	return out
}

// Counts returns how many tickets hold a permit, and how many wait for one.
func (a *Arbiter) Counts() (held, waiting int) { return a.queue.held, a.queue.waiting }

// accept applies a report and returns its client, or nil if it is out of order.
func (a *Arbiter) accept(now int64, r *Report) *client {
	var c *client
	if i := slices.IndexFunc(a.clients, func(c *client) bool { return c.Client == r.Client }); i >= 0 {
		c = a.clients[i]
	}
	switch {
	case c == nil && r.Reset:
		c = a.register(r.Client)
	case c == nil || r.Number <= c.number:
		return nil
	case r.Reset:
		a.clear(c)
	case c.number == 0 || r.Number != c.number+1:
		return nil
	}
	for _, t := range r.Added {
		a.queue.add(c, t)
	}
	for _, id := range r.Removed {
		a.queue.release(c, id)
	}
	c.number, c.known, c.room, c.grantedAt = r.Number, !r.More, r.Room-len(c.granted), now
	if r.Leave {
		a.remove(c)
	}
	return c
}

func (a *Arbiter) clear(c *client) {
	for id := range c.tickets { // any order: the heaps have a total order
		a.queue.remove(c, id)
	}
	c.granted, c.informed = nil, false
}

func (a *Arbiter) remove(c *client) {
	a.clear(c)
	a.clients = slices.DeleteFunc(a.clients, func(other *client) bool { return other == c })
}

func (a *Arbiter) missing() (n int) {
	for _, c := range a.clients {
		if !c.known {
			n++
		}
	}
	return n
}

// grant gives out permits until a limit is reached. It returns when the rate allows the next one, if
// that is before due.
func (a *Arbiter) grant(now, due int64) int64 {
	for _, c := range a.clients {
		if len(c.granted) > 0 && now-c.grantedAt >= collectWithin {
			c.room = -1
		}
	}
	for s := &a.queue.settings; s.Total == 0 || a.queue.held < s.Total; {
		t := a.queue.next(a.clients)
		if t == nil {
			break
		}
		if s.Interval > 0 {
			if allowed := a.next - a.tolerance(); allowed > now {
				return min(allowed, due)
			}
			a.next = max(a.next, now) + int64(s.Interval)
		}
		c := t.line.client
		if len(c.granted) == 0 {
			c.grantedAt, c.askAt = now, now
		}
		a.queue.grant(t)
		c.granted, c.room = append(c.granted, t.ID), c.room-1
	}
	return due
}
