package limit

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/minheap"
)

// A queue keeps the tickets of all clients in their order, and counts their permits. An operation takes
// logarithmic time for each client that waits with the same key.
type queue struct {
	settings         Settings
	keys             map[uint64]*key // those with a ticket, and the idle ones
	retries          map[level]retryTurn
	held, waiting    int
	grants, arrivals uint64

	now              int64
	takeover         int64              // until when an earlier arbiter may have granted, or 0
	throttled        minheap.Heap[*key] // whose tickets wait for the key's rate
	idle             minheap.Heap[*key] // without tickets, until their past no longer matters
	usage            usageClock
	ready, competing int // keys
}

func newQueue(s Settings) queue {
	return queue{settings: s, keys: map[uint64]*key{}, retries: map[level]retryTurn{}}
}

// advance sets the time, and updates the keys that have waited for it.
func (q *queue) advance(now int64) {
	q.now = now
	for len(q.throttled) > 0 && q.throttled[0].wakeAt <= now {
		q.reorder(q.throttled[0])
	}
	for len(q.idle) > 0 && q.idle[0].wakeAt <= now {
		q.reorder(q.idle[0])
	}
}

// set replaces the settings. It visits all keys only if their common numbers have changed.
func (q *queue) set(s Settings) {
	old := q.settings
	q.settings = s
	if s.PerKey != old.PerKey || s.keyInterval != old.keyInterval {
		q.reorderAll()
		return
	}
	for _, overridden := range []map[uint64]keySettings{old.keys, s.keys} {
		for hash := range overridden { // any order: the ready heaps have a total order
			if k := q.keys[hash]; k != nil && s.of(hash) != old.of(hash) {
				q.reorder(k)
			}
		}
	}
}

func (q *queue) reorderAll() {
	for _, k := range q.keys { // any order: the ready heaps have a total order
		q.reorder(k)
	}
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
	untried, retries minheap.Heap[*ticket]
	entries          [keyOrders]entry
	owed             uint64 // see keyRank
}

func (l *line) rank() keyRank {
	return keyRank{l.owed, l.key.held, l.key.rested, l.key.turn, l.key.arrival}
}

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
	minheap.Position
	order keyOrder
	line  *line
}

func (e *entry) Before(o *entry) bool {
	return e.order.compareKeys(e.line.rank(), o.line.rank()) < 0
}

type ticket struct {
	minheap.Position // in its line
	Ticket
	line      *line // nil once it is held
	skips     int
	heldSince int64
}

func (t *ticket) Before(o *ticket) bool { return compareTickets(&t.Ticket, &o.Ticket, false) < 0 }

func (t *ticket) level() level { return level{t.Key, t.Priority} }

func (q *queue) add(c *client, asked Ticket) {
	q.remove(c, asked.ID)
	k := q.keys[asked.Key]
	if k == nil {
		k = &key{hash: asked.Key}
		q.keys[asked.Key] = k
	}
	if k.held == 0 && len(k.lines) == 0 { // its turn is just before that of the key that was served last
		q.arrivals++
		k.turn, k.arrival = 2*q.grants, q.arrivals
		k.rested = max(k.rested, int64(q.usage))
	}
	t := &ticket{Ticket: asked, heldSince: q.now}
	c.tickets[t.ID] = t
	if t.Held {
		q.countHeld(k, 1)
	} else {
		t.line = k.lineOf(c)
		t.line.heapOf(t).Put(t)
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

func (l *line) heapOf(t *ticket) *minheap.Heap[*ticket] {
	if t.Retry {
		return &l.retries
	}
	return &l.untried
}

// setReady puts a line into its client's heaps, or moves it there, or takes it out.
func (l *line) setReady(ready bool) {
	for order := range keyOrders {
		if ready {
			l.client.ready[order].Put(&l.entries[order])
		} else {
			l.client.ready[order].Remove(&l.entries[order])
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
}

// release removes a ticket, and charges its key for the time of its permit. Under a rate, that is at least the
// interval that its grant has taken from the others.
func (q *queue) release(c *client, id uint64) {
	if t := c.tickets[id]; t != nil && t.line == nil {
		k, took := q.keys[t.Key], time.Duration(q.now-t.heldSince)
		k.rested = q.usage.charge(k.rested, max(took, q.settings.Interval), q.competing)
		k.keepUntil = max(k.keepUntil, q.now+int64(min(took, time.Minute)))
	}
	q.remove(c, id)
}

func (q *queue) leaveLine(t *ticket) {
	l := t.line
	t.line = nil
	l.heapOf(t).Remove(t)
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

// reorder updates the places of a key that has changed, or forgets it.
func (q *queue) reorder(k *key) {
	s := q.settings.of(k.hash)
	due := k.nextGrant(s, q.takeover) - s.tolerance()
	below := s.permits == 0 || k.held < s.permits
	allowed := below && !s.paused && len(k.lines) > 0
	ready := allowed && due <= q.now
	for _, l := range k.lines {
		l.setReady(ready)
	}
	setCounted(&k.ready, ready, &q.ready)
	setCounted(&k.competes, ready || k.held > 0, &q.competing)
	k.stopTimer()
	switch forgetAt := max(k.nextGrant(s, 0), k.keepUntil); {
	case allowed && !ready:
		k.setTimer(&q.throttled, due)
	case k.held > 0 || len(k.lines) > 0:
	case forgetAt > q.now:
		k.setTimer(&q.idle, forgetAt)
	default:
		delete(q.keys, k.hash)
	}
}

// setCounted sets a flag, and updates the count of those that are true.
func setCounted(flag *bool, value bool, count *int) {
	if *flag {
		*count--
	}
	if value {
		*count++
	}
	*flag = value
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

// hasRoom reports whether a line's client can take a grant for it. If keys have numbers, an owed line may exceed the room by
// one, because its key may be at its limit whenever there is room.
func (q *queue) hasRoom(l *line) bool {
	keyed := q.settings.PerKey > 0 || q.settings.keyInterval > 0 || len(q.settings.keys) > 0
	return l.client.room > 0 || l.client.room == 0 && l.owed != 0 && keyed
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
	contested := q.ready > 1 && k.held == 1 // before a second permit, all others have had one
	k.rested = q.usage.forgive(k.rested, contested, q.competing)
	k.paced = max(k.nextGrant(q.settings.of(k.hash), q.takeover), q.now)
	t.heldSince = q.now
	q.reorder(k)
}
