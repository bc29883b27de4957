package limit

import "slices"

// A queue keeps the tickets of all clients in their order, and counts their permits. An operation takes
// logarithmic time for each client that waits with the same key.
type queue struct {
	settings         Settings
	keys             map[uint64]*key // those with a ticket
	retries          map[level]retryTurn
	held, waiting    int
	grants, arrivals uint64
}

func newQueue(s Settings) queue {
	return queue{settings: s, keys: map[uint64]*key{}, retries: map[level]retryTurn{}}
}

type key struct {
	held          int
	turn, arrival uint64
	lines         []*line
}

// A level is one priority of one key.
type level struct {
	key      uint64
	priority int
}

// A retryTurn exists while retries of a level wait.
type retryTurn struct {
	waiting int
	next    bool // a first attempt has had the level's last grant
}

// A line has the waiting tickets of one key and one client. It is never empty.
type line struct {
	key              *key
	client           *client
	untried, retries minHeap[*ticket]
	entries          [keyOrders]entry
	owed             uint64 // see keyRank
}

func (l *line) rank() keyRank { return keyRank{l.owed, l.key.held, l.key.turn, l.key.arrival} }

// heads yields the first of each kind of ticket.
func (l *line) heads(yield func(*ticket) bool) {
	if len(l.untried) > 0 && !yield(l.untried[0]) {
		return
	}
	if len(l.retries) > 0 {
		yield(l.retries[0])
	}
}

// An entry is a line in one of its client's ready heaps.
type entry struct {
	position
	order keyOrder
	line  *line
}

func (e *entry) before(o *entry) bool {
	return e.order.compareKeys(e.line.rank(), o.line.rank()) < 0
}

type ticket struct {
	position // in its line
	Ticket
	line  *line // nil once it is held
	skips int
}

func (t *ticket) before(o *ticket) bool { return compareTickets(&t.Ticket, &o.Ticket, false) < 0 }

func (t *ticket) level() level { return level{t.Key, t.Priority} }

func (q *queue) add(c *client, asked Ticket) {
	q.remove(c, asked.ID)
	k := q.keys[asked.Key]
	if k == nil { // its turn is just before that of the key that was served last
		q.arrivals++
		k = &key{turn: 2 * q.grants, arrival: q.arrivals}
		q.keys[asked.Key] = k
	}
	t := &ticket{Ticket: asked}
	c.tickets[t.ID] = t
	if t.Held {
		q.countHeld(k, 1)
	} else {
		t.line = k.lineOf(c)
		t.line.heapOf(t).put(t)
		q.countWaiting(t, 1)
		if t.Returned {
			q.owe(t.line)
		}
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
	for order := range keyOrders {
		l.entries[order] = entry{order: order, line: l}
	}
	k.lines = append(k.lines, l)
	return l
}

func (l *line) heapOf(t *ticket) *minHeap[*ticket] {
	if t.Retry {
		return &l.retries
	}
	return &l.untried
}

// setReady puts a line into its client's heaps, or moves it there, or takes it out.
func (l *line) setReady(ready bool) {
	for order := range keyOrders {
		if ready {
			l.client.ready[order].put(&l.entries[order])
		} else {
			l.client.ready[order].remove(&l.entries[order])
		}
	}
}

func (q *queue) remove(c *client, id uint64) {
	t := c.tickets[id]
	if t == nil {
		return
	}
	delete(c.tickets, id)
	k := q.keys[t.Key]
	if t.line == nil {
		q.countHeld(k, -1)
	} else {
		q.leaveLine(t)
	}
	q.reorder(k)
	if k.held == 0 && len(k.lines) == 0 {
		delete(q.keys, t.Key)
	}
}

func (q *queue) leaveLine(t *ticket) {
	l := t.line
	t.line = nil
	l.heapOf(t).remove(t)
	q.countWaiting(t, -1)
	if len(l.untried)+len(l.retries) == 0 {
		l.setReady(false)
		l.key.lines = slices.DeleteFunc(l.key.lines, func(other *line) bool { return other == l })
	}
}

func (q *queue) countHeld(k *key, permits int) {
	k.held += permits
	q.held += permits
}

func (q *queue) countWaiting(t *ticket, tickets int) {
	q.waiting += tickets
	if !t.Retry {
		return
	}
	turn := q.retries[t.level()]
	turn.waiting += tickets
	q.retries[t.level()] = turn
	if turn.waiting == 0 {
		delete(q.retries, t.level())
	}
}

// reorder updates the places of a key that has changed.
func (q *queue) reorder(k *key) {
	for _, l := range k.lines {
		l.setReady(q.settings.PerKey == 0 || k.held < q.settings.PerKey)
	}
}

// next returns the first ticket among those of the clients with room, or nil.
func (q *queue) next(clients []*client) (first *ticket) {
	k := q.nextKey(clients)
	if k == nil {
		return nil
	}
	for _, l := range k.lines {
		for t := range l.heads {
			if q.hasRoom(l) && (first == nil || q.precedes(t, first)) {
				first = t
			}
		}
	}
	return first
}

func (q *queue) nextKey(clients []*client) (first *key) {
	room := 0
	for _, c := range clients {
		if q.eligible(c) {
			room += c.room
		}
	}
	order, best := orderOf(q.settings, q.held, room), keyRank{}
	for _, c := range clients {
		if !q.eligible(c) {
			continue
		}
		l := c.ready[order][0].line
		if first == nil || order.compareKeys(l.rank(), best) < 0 {
			first, best = l.key, l.rank()
		}
	}
	return first
}

func (q *queue) eligible(c *client) bool {
	return len(c.ready[fewestFirst]) > 0 && q.hasRoom(c.ready[fewestFirst][0].line) // an owed line would be the first
}

// hasRoom reports whether a line's client can take a grant for it. Under PerKey, an owed line may exceed the room by
// one, because its key may be at its limit whenever there is room.
func (q *queue) hasRoom(l *line) bool {
	return l.client.room > 0 || l.client.room == 0 && l.owed != 0 && q.settings.PerKey > 0
}

// precedes compares two tickets of one key.
func (q *queue) precedes(a, b *ticket) bool {
	return compareTickets(&a.Ticket, &b.Ticket, q.retries[a.level()].next) < 0
}

func (q *queue) owe(l *line) {
	if l.owed == 0 {
		q.arrivals++
		l.owed = q.arrivals
	}
}

// countSkips updates what a line is owed when a ticket of its key is granted.
func (q *queue) countSkips(l *line, granted *ticket) {
	if q.hasRoom(l) {
		l.owed = 0
		return
	}
	for t := range l.heads {
		if q.precedes(t, granted) {
			t.skips++
		}
		if t.skips >= maxSkips {
			t.Returned = true // it stays the first of its heap
			q.owe(l)
		}
	}
}

// grant gives a ticket its permit. Call it before that is taken from its client's room.
func (q *queue) grant(t *ticket) {
	k := t.line.key
	for _, l := range k.lines {
		q.countSkips(l, t)
	}
	q.leaveLine(t)
	if turn, contested := q.retries[t.level()]; contested {
		q.retries[t.level()] = retryTurn{waiting: turn.waiting, next: !t.Retry}
	}
	q.countHeld(k, 1)
	q.grants++
	k.turn = 2*q.grants + 1
	q.reorder(k)
}
