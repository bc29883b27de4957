package host

import (
	"log/slog"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/cell"
	"github.com/troupe-go/troupe/internal/basics/timing"
	life "github.com/troupe-go/troupe/shard/internal/entity"
	"github.com/troupe-go/troupe/shard/internal/message"
)

// The timeline of a drain.
const (
	DrainPoll    = 20 * time.Millisecond
	StalledAfter = 250 * time.Millisecond // an ask of an entity is presumed to wait for this shard
	DrainGrace   = 500 * time.Millisecond // entities stop working on their mailboxes
	BypassAfter  = 750 * time.Millisecond // other nodes pass the asks of entities to the old host
	slowAfter    = 5 * time.Second        // the remaining entities are logged
)

// A Drain watches a host whose entities are stopping. One goroutine owns it.
//
// Entities work on their mailboxes for DrainGrace, and the rest becomes the backlog. An entity that is
// waiting in an ask cannot stop, and that ask may depend on this same shard, directly or through
// other entities. While one waits, the host therefore still serves the asks that entities have made.
type Drain struct {
	host   *Host
	triage *Triage // nil once the entities' contexts are cancelled
	began  time.Time
	warned bool
	asking map[*cell.Core]askSample

	// Deadline is when the host must be made Lost, if it has not ended by then.
	Deadline time.Time
	// Next is the time of the next Check.
	Next time.Time
}

// An askSample records since when an entity's pending asks have not changed.
type askSample struct {
	token uint32
	since time.Time
}

// The asks that a draining host serves. Each level includes those before it. The higher ones are
// used sparingly, because served asks may start new ones and so prolong the drain.
const (
	serveNone     int32 = iota
	serveDraining       // those of draining entities on this node
	serveEntities       // those of all entities and singletons
	serveAll            // also those that were made with an unrelated context
)

// A Triage decides which messages the entities of one drain still handle. It is safe for concurrent use.
type Triage struct {
	level atomic.Int32
	locks atomic.Bool // the requests of transactions are served
}

// Needs reports whether an entity must still handle a message.
func (t *Triage) Needs(m message.Body) bool {
	if t.locks.Load() && isLock(m) {
		return true
	}
	level := t.level.Load()
	return level != serveNone && isServed(m.Tracker(), level)
}

func isServed(ask askstate.Tracker, level int32) bool {
	if ask.IsZero() || ask.Abandoned() {
		return false
	}
	isManaged, isDraining := ask.Asker()
	return isDraining || isManaged && level >= serveEntities || level == serveAll
}

// MayStallDrain reports whether a drain on any node could be waiting for this ask.
func MayStallDrain(ask askstate.Tracker) bool { return isServed(ask, serveEntities) }

// NewDrain begins to watch h. A zero deadline means that its entities were stopped at once.
func NewDrain(h *Host, now, deadline time.Time) *Drain {
	d := &Drain{host: h, began: now, Deadline: deadline, Next: now.Add(DrainPoll)}
	if !deadline.IsZero() {
		d.triage = new(Triage)
	}
	return d
}

// Check advances the drain, under the shard's lock. buffer has this node's own messages for the next
// host, or is nil if they must not be served. again means that another Check is needed, and isOverdue
// that the caller must make the host Lost.
func (d *Drain) Check(now time.Time, buffer *message.Queue) (again, isOverdue bool) {
	h := d.host
	if len(h.entities) == 0 {
		return false, false
	}
	d.Next = now.Add(DrainPoll)
	if !d.warned && now.Sub(d.began) >= slowAfter {
		d.warned = true
		d.warn("entities are slow to stop and delay their shard's handoff", "slow end")
	}
	switch {
	case d.triage == nil:
		return !d.warned, false
	case timing.Due(d.Deadline, now):
		d.triage = nil
		d.warn("handoff timed out; cancelling the entities' contexts (Type.HandOffTimeout)", "forced end")
		return true, true
	case h.State() == Draining:
		d.advance(now, buffer)
	}
	return true, false
}

func (d *Drain) warn(text, reason string) {
	const few = 10
	h := d.host
	var some []string
	for _, e := range h.entities[:min(few, len(h.entities))] {
		some = append(some, e.id)
	}
	h.registry.accounts.Warnings.Warn(text, reason,
		slog.String("shard", strconv.Itoa(h.Shard)), slog.Int("left", len(h.entities)), slog.Any("entities", some), slog.Time("deadline", d.Deadline))
}

func (d *Drain) advance(now time.Time, buffer *message.Queue) {
	h := d.host
	h.triage = d.triage
	level := d.level(now)
	d.triage.level.Store(level)
	if level != serveNone {
		serving{h}.serve(buffer)
	}
	if now.Sub(d.began) >= DrainGrace {
		isStalled := func(e *Entity) bool { return mayAwaitTransaction(e.Cell(), now) }
		d.triage.locks.Store(slices.ContainsFunc(h.entities, isStalled))
		for _, e := range h.entities {
			h.registry.actors.Curtail(e.Cell(), d.triage)
		}
	}
}

// level returns which asks must be served now.
func (d *Drain) level(now time.Time) int32 {
	level, before := serveNone, d.asking
	d.asking = map[*cell.Core]askSample{}
	for _, e := range d.host.entities {
		cell := e.Cell()
		isWaiting, token := cell.Asking()
		if !isWaiting {
			continue
		}
		sample, ok := before[cell]
		if !ok || sample.token != token {
			sample = askSample{token, now}
		}
		d.asking[cell] = sample
		level = max(level, serveDraining)
		if now.Sub(sample.since) >= StalledAfter {
			level = serveEntities
		}
	}
	if late := now.Sub(d.began) - slowAfter; late >= 0 && late < StalledAfter {
		return serveAll
	}
	return level
}

// serving is the part of a draining host that gives entities the messages which its triage needs.
type serving struct{ *Host }

// serve gives every entity that has a needed message all the messages that wait for it, so that
// they keep their order.
func (h serving) serve(buffer *message.Queue) {
	queues := []*message.Queue{&h.backlog} // oldest first
	for _, e := range h.entities {
		if p := e.pending.Load(); p != nil {
			queues = append(queues, &p.wait)
		}
	}
	queues = append(queues, &h.held)
	if buffer != nil {
		queues = append(queues, buffer)
	}
	cells, revived := h.recipients(queues)
	for _, q := range queues {
		h.inject(q, cells, func(*message.Message) bool { return true })
	}
	// A cell whose Start has just failed took only the first of its messages. It appends them to the
	// backlog when it ends, so the rest must leave the backlog and follow them.
	for _, m := range h.backlog.TakeOut(func(m *message.Message) bool { return cells[m.ID] != nil }) {
		h.find(m.ID).shut(true).wait.Push(m)
	}
	for _, cell := range revived {
		h.registry.actors.Drain(cell)
	}
}

// recipients returns the cells for which the queues have a needed message, by ID. It starts those
// that are not running, and also returns them as revived. The cell of one that cannot start is nil.
func (h serving) recipients(queues []*message.Queue) (cells map[string]*cell.Core, revived []*cell.Core) {
	cells = map[string]*cell.Core{}
	for _, q := range queues {
		for _, m := range q.All() {
			if _, seen := cells[m.ID]; seen || !h.triage.Needs(m.Body) {
				continue
			}
			if e := h.find(m.ID); e != nil {
				cells[m.ID] = e.Cell()
				continue
			}
			cells[m.ID] = h.revive(m.ID)
			if cells[m.ID] != nil {
				revived = append(revived, cells[m.ID])
			}
		}
	}
	return cells, revived
}

// inject moves the messages that match from q into the mailboxes of draining cells, and refunds them. A
// message stays in q if its entity is not among the cells, or has ended.
func (h serving) inject(q *message.Queue, cells map[string]*cell.Core, match func(*message.Message) bool) {
	injected := q.TakeOut(func(m *message.Message) (taken bool) {
		return cells[m.ID] != nil && match(m) && m.Body.Inject(cells[m.ID], m.Receipt())
	})
	for i := range injected {
		h.registry.accounts.Refund(&injected[i])
	}
}

// revive starts an entity in a draining host. It returns nil if that is not possible yet.
func (h serving) revive(id string) *cell.Core {
	r := h.registry
	if r.backoffs.hold(id) || !remembering(h).rememberAtOnce(id) {
		return nil
	}
	e := h.add(id)
	e.state = life.Active
	if err := e.incarnate(); err != nil {
		h.remove(e)
		return nil
	}
	r.actors.Curtail(e.Cell(), h.triage)
	return e.Cell()
}
