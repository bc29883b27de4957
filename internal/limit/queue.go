package limit

import (
	"cmp"
	"slices"
)

// A queue orders the tickets of all clients, and counts their permits. An operation takes logarithmic time
// for each client that waits with the same key.
type queue struct {
	perKey           int
	keys             map[uint64]*key // those with a ticket
	held             int
	grants, arrivals uint64
}

type key struct {
	held          int
	turn, arrival uint64 // the lowest is served next
	lines         []*line
}

// A line has the waiting tickets of one key and one client. It is never empty.
type line struct {
	position // in its client's ready
	key      *key
	client   *client
	waiting  minHeap[*ticket]
}

func (l *line) before(o *line) bool {
	return cmp.Or(cmp.Compare(l.key.turn, o.key.turn), cmp.Compare(l.key.arrival, o.key.arrival)) < 0
}

type ticket struct {
	position // in its line
	Ticket
	line *line // nil once it is held
}

func (t *ticket) before(o *ticket) bool {
	return cmp.Or(cmp.Compare(o.Priority, t.Priority), cmp.Compare(t.Since, o.Since), cmp.Compare(t.ID, o.ID)) < 0
}

func (q *queue) add(c *client, asked Ticket) {
	q.remove(c, asked.ID)
	k := q.keys[asked.Key]
	if k == nil { // it goes just before the key that was served last
		q.arrivals++
		k = &key{turn: 2 * q.grants, arrival: q.arrivals}
		q.keys[asked.Key] = k
	}
	t := &ticket{Ticket: asked}
	c.tickets[t.ID] = t
	if t.Held {
		q.count(k, 1)
	} else {
		t.line = k.lineOf(c)
		t.line.waiting.put(t)
	}
	q.reorder(k)
}

func (k *key) lineOf(c *client) *line {
	for _, l := range k.lines {
		if l.client == c {
			return l
		}
	}
	l := &line{key: k, client: c}
	k.lines = append(k.lines, l)
	return l
}

func (q *queue) remove(c *client, id uint64) {
	t := c.tickets[id]
	if t == nil {
		return
	}
	delete(c.tickets, id)
	k := q.keys[t.Key]
	if t.line == nil {
		q.count(k, -1)
	} else {
		t.leaveLine()
	}
	q.reorder(k)
	if k.held == 0 && len(k.lines) == 0 {
		delete(q.keys, t.Key)
	}
}

func (t *ticket) leaveLine() {
	l := t.line
	t.line = nil
	l.waiting.remove(t)
	if len(l.waiting) == 0 {
		l.client.ready.remove(l)
		l.key.lines = slices.DeleteFunc(l.key.lines, func(other *line) bool { return other == l })
	}
}

func (q *queue) count(k *key, permits int) {
	k.held += permits
	q.held += permits
}

// reorder updates the places of a key that has changed.
func (q *queue) reorder(k *key) {
	for _, l := range k.lines {
		if q.perKey == 0 || k.held < q.perKey {
			l.client.ready.put(l)
		} else {
			l.client.ready.remove(l)
		}
	}
}

// next returns the ticket whose turn it is among the clients with room, or nil.
func next(clients []*client) (best *ticket) {
	for _, c := range clients {
		if c.room <= 0 || len(c.ready) == 0 {
			continue
		}
		l := c.ready[0]
		if best == nil || l.before(best.line) || l.key == best.line.key && l.waiting[0].before(best) {
			best = l.waiting[0]
		}
	}
	return best
}

func (q *queue) grant(t *ticket) {
	k := t.line.key
	t.leaveLine()
	q.count(k, 1)
	q.grants++
	k.turn = 2*q.grants + 1
	q.reorder(k)
}
