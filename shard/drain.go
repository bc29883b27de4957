package shard

import (
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/timing"
	life "github.com/troupe-go/troupe/shard/internal/entity"
	"github.com/troupe-go/troupe/store/driver"
)

// The timeline of a drain.
const (
	drainPoll    = 20 * time.Millisecond
	stalledAfter = 250 * time.Millisecond // an ask of an entity is presumed to wait for this shard
	drainGrace   = 500 * time.Millisecond // entities stop working on their backlog
	bypassAfter  = 750 * time.Millisecond // other nodes pass asks of entities to the old host
	slowAfter    = 5 * time.Second        // remaining entities are logged
)

// A drain watches a shard whose entities are stopping. The control loop owns it.
//
// Entities work on their backlog for drainGrace; the rest moves with the shard. An entity that is
// waiting in an ask cannot stop, and that ask may depend on this same shard, directly or through
// other entities. While one waits, the shard therefore still serves asks made by entities.
type drain struct {
	host     *host
	triage   *triage // nil once the entities' contexts are cancelled
	began    time.Time
	deadline time.Time // for that cancellation
	next     time.Time // of the next check
	warned   bool
	asking   map[cell]askSample
}

// An askSample records since when an entity's pending asks have not changed.
type askSample struct {
	token uint32
	since time.Time
}

// The asks that a draining shard serves. Each level includes those before it. The higher ones are
// used sparingly, because served asks may start new ones and so prolong the drain.
const (
	serveNone     int32 = iota
	serveDraining       // of draining entities on this node
	serveEntities       // of all entities and singletons
	serveAll            // also those made with an unrelated context
)

// A triage decides which messages the entities of one drain still handle.
type triage struct {
	level atomic.Int32
	locks atomic.Bool // the requests of transactions are served
}

func (t *triage) needs(m body) bool {
	if t.locks.Load() && isLock(m) {
		return true
	}
	level := t.level.Load()
	return level != serveNone && served(m.tracker(), level)
}

func served(ask askstate.Tracker, level int32) bool {
	if ask.IsZero() || ask.Abandoned() {
		return false
	}
	managed, draining := ask.Asker()
	return draining || managed && level >= serveEntities || level == serveAll
}

// newDrain begins to watch h. A zero deadline means that its entities were stopped at once.
func newDrain(h *host, now, deadline time.Time) *drain {
	d := &drain{host: h, began: now, deadline: deadline, next: now.Add(drainPoll)}
	if !deadline.IsZero() {
		d.triage = new(triage)
	}
	return d
}

// check advances the drain and reports whether it needs another check.
func (d *drain) check(now time.Time) bool {
	if now.Before(d.next) {
		return true
	}
	left, some := d.host.remaining()
	if left == 0 {
		return false
	}
	s := d.host.s
	if by := s.r.departure.stopBy.Load(); by != nil && by.Before(d.deadline) {
		d.deadline = *by
	}
	d.next = now.Add(drainPoll)
	attrs := []any{slog.String("shard", s.shard), slog.Int("left", left), slog.Any("entities", some), slog.Time("deadline", d.deadline)}
	if !d.warned && now.Sub(d.began) >= slowAfter {
		d.warned = true
		s.r.warnings.Warn("entities are slow to stop and delay their shard's handoff", "slow end", attrs...)
	}
	switch {
	case d.triage == nil:
		return !d.warned
	case timing.Due(d.deadline, now):
		d.triage = nil
		s.r.warnings.Warn("handoff timed out; cancelling the entities' contexts (Type.HandOffTimeout)", "forced end", attrs...)
		s.end(false)
	default:
		d.advance(now)
	}
	return true
}

func (d *drain) advance(now time.Time) {
	h := d.host
	h.s.mu.Lock()
	defer h.s.mu.Unlock()
	if h.s.host != h || !h.graceful {
		return
	}
	h.triage = d.triage
	level := d.levelLocked(now)
	d.triage.level.Store(level)
	if level != serveNone {
		d.serveLocked()
	}
	if now.Sub(d.began) >= drainGrace {
		stalled := func(e *entity) bool { return mayAwaitTransaction(e.cell(), now) }
		d.triage.locks.Store(slices.ContainsFunc(h.entities, stalled))
		for _, e := range h.entities {
			h.s.r.shell.curtail(e.cell(), d.triage)
		}
	}
}

func (d *drain) levelLocked(now time.Time) int32 {
	level, before := serveNone, d.asking
	d.asking = map[cell]askSample{}
	for _, e := range d.host.entities {
		cell := e.cell()
		waiting, token := cell.Asking()
		if !waiting {
			continue
		}
		sample, ok := before[cell]
		if !ok || sample.token != token {
			sample = askSample{token, now}
		}
		d.asking[cell] = sample
		level = max(level, serveDraining)
		if now.Sub(sample.since) >= stalledAfter {
			level = serveEntities
		}
	}
	if late := now.Sub(d.began) - slowAfter; late >= 0 && late < stalledAfter {
		return serveAll
	}
	return level
}

// serveLocked gives every entity that has a needed ask all the messages that wait for it.
func (d *drain) serveLocked() {
	h := d.host
	s := h.s
	queues := []*queue{&s.route.backlog} // oldest first
	for _, e := range h.entities {
		if l := e.pending.Load(); l != nil {
			queues = append(queues, &l.wait)
		}
	}
	queues = append(queues, &h.held)
	if !s.out.Resending() {
		queues = append(queues, &s.route.buffer)
	}
	cells, revived := d.recipientsLocked(queues)
	for _, q := range queues {
		h.inject(q, cells, func(p *message) bool { return p.arrival == nil })
	}
	// A cell whose Start has just failed took only the first of its messages. It appends them to the
	// backlog when it ends, so the rest must leave the backlog and follow them.
	for _, p := range s.route.backlog.takeOut(func(p *message) bool { return cells[p.id] != nil }) {
		h.find(p.id).shut(true).wait.push(p)
	}
	for _, cell := range revived {
		s.r.shell.drain(cell)
	}
}

// recipientsLocked returns the cells for which the queues have a needed message, by ID. It starts those
// that are not running, and also returns them as revived. The cell of one that cannot start is nil.
func (d *drain) recipientsLocked(queues []*queue) (cells map[string]cell, revived []cell) {
	cells = map[string]cell{}
	for _, q := range queues {
		for _, p := range q.all() {
			if _, seen := cells[p.id]; seen || p.arrival != nil || !d.triage.needs(p.body) {
				continue
			}
			if e := d.host.find(p.id); e != nil {
				cells[p.id] = e.cell()
				continue
			}
			cells[p.id] = revive(d.host, p.id)
			if cells[p.id] != nil {
				revived = append(revived, cells[p.id])
			}
		}
	}
	return cells, revived
}

// inject moves the messages that match from q into the mailboxes of draining cells, and refunds them. A
// message stays in q if its entity is not among the cells, or has ended.
func (h *host) inject(q *queue, cells map[string]cell, match func(*message) bool) {
	injected := q.offer(func(p *message) (taken bool) {
		if cells[p.id] == nil || !match(p) {
			return false
		}
		return p.body.inject(cells[p.id], p.cellReceipt())
	})
	for _, p := range injected {
		h.s.r.refund(&p)
	}
}

// revive starts an entity in a draining shard. It returns nil if it cannot yet. The slot's lock is held.
func revive(h *host, id string) cell {
	if h.s.r.backoffs.hold(id) {
		return nil
	}
	if m := h.remembered; m != nil && !slices.Contains(m.ids.IDs(), id) {
		if !m.read || !m.ids.Start(id, driver.MaxValue) {
			return nil
		}
		m.unwritten++ // delays the move for the write
		h.remembered.keep()
	}
	e := h.add(id)
	e.state = life.Active
	if err := e.incarnate(); err != nil {
		h.remove(e)
		return nil
	}
	h.s.r.shell.curtail(e.cell(), h.triage)
	return e.cell()
}
