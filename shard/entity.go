package shard

import (
	"fmt"
	"sync/atomic"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/printable"
	life "github.com/troupe-go/troupe/shard/internal/entity"
	"github.com/troupe-go/troupe/shard/internal/limit"
)

// An entity is one id that is active here, over its incarnations, or waits to be.
// There may be millions, so it is small: what few entities need hangs on a pointer.
type entity struct {
	id      string
	host    *host
	latest  atomic.Pointer[opaqueCell] // the cell of the incarnation, or the last one; nil before the first
	pending atomic.Pointer[pending]    // nil when nothing waits for the cell
	limits  *limitEntry                // its entries with the limiters; nil without a limit

	hash    uint32      // the directory's
	at      int32       // place in the list of its shard
	uses    limit.Usage // messages since its limiters last looked
	state   life.State  // guarded by the slot's lock
	started bool        // the incarnation came to life; the runner's
	always  bool        // it is started without a message, and lives as long as its shard is here
}

// pending queues an entity's messages while its cell cannot take them.
type pending struct {
	ending bool  // the cell is closed; its successor, if any, gets what waits. Otherwise its mailbox is full.
	own    queue // what the entity told itself while it stopped
	wait   queue // what others told it
}

// mailbox returns the cell if it can take a message without the slot's lock: the shard is open and
// nothing is pending. The cell is read first, so a successor is never overtaken.
func (e *entity) mailbox() *opaqueCell {
	if !e.host.open.Load() {
		return nil
	}
	cell := e.latest.Load()
	if e.pending.Load() == nil {
		return cell
	}
	return nil
}

// incarnate creates a new cell for e.
func (e *entity) incarnate() error {
	r := e.host.s.r
	e.started = false
	err := r.shell.spawn(e)
	if err == nil {
		r.limit.enter(e)
	}
	return err
}

// cell returns the actor of e's current or last incarnation, or nil before the first.
func (e *entity) cell() cell { return e.host.s.r.shell.cellOf(e) }

// observe prepares the events of a starting incarnation. Its stop is reported only if started was called.
// The first cleanup runs last, so that report follows everything else.
func (e *entity) observe(a actor.Host) (started func()) {
	s, live := e.host.s, false
	actorhook.Finally(a, func() {
		if live {
			s.r.emit(Event{Kind: EntityStopped, Shard: s.shard, ID: e.id})
		}
	})
	return func() {
		live = true
		s.r.emit(Event{Kind: EntityStarted, Shard: s.shard, ID: e.id})
	}
}

// become takes e a step on in its life.
func (e *entity) become(next life.State) {
	if remembered := e.host.remembered != nil; !e.state.MayBecome(next, remembered) {
		panic(fmt.Sprintf("shard: entity %s cannot go from %v to %v; remembered: %t", printable.Quote(e.id), e.state, next, remembered))
	}
	e.state = next
}

// incarnated reports whether e has an incarnation, which says itself when it has ended.
func (e *entity) incarnated() bool { return e.state == life.Active || e.state == life.Passivating }

// shut ends the direct route into e's cell. The slot's lock is held, as for all
// that follows.
func (e *entity) shut(ending bool) *pending {
	l := e.pending.Load()
	if l == nil {
		l = new(pending)
		e.pending.Store(l)
	}
	l.ending = l.ending || ending
	return l
}

// ended receives the unhandled messages of a stopped incarnation. They go to the next one, here or
// on the next host, after those that the entity sent itself while stopping and before newer ones.
// The message that caused a failure is not among them, and neither is Type.Stop: leftStop reports that.
func (e *entity) ended(left []actor.Leftover[body], leftStop bool, reason actor.StopReason, err error) {
	h := e.host
	s := h.s
	s.mu.Lock()
	defer s.mu.Unlock()
	s.r.limit.leave(e)
	s.r.recovery.done(e)
	l := e.shut(true)
	q := queue{l.own.take()}
	e.appendLeftovers(&q, left, err)
	q.push(l.wait.take()...)
	if reason == actor.Failed && !e.started && !s.r.ended.Load() && (!h.ending || h.graceful) {
		h.startFailed(e, &q, fmt.Errorf("start entity %s: %w", s.r.Describe(e.id), err))
	} else {
		delete(h.unstarted, e.id)
	}
	switch {
	case s.r.ended.Load():
		h.remove(e)
		s.r.dropCharged(DropEnded, ErrEnded, q.take()...)
	case h.ending:
		if h.remembered != nil && q.len() == 0 && s.r.typ.unprompted(reason, leftStop) {
			h.remembered.erase(e.id)
		}
		h.remove(e)
		s.route.backlog.push(q.take()...)
		if !h.graceful {
			s.releaseBacklogLocked()
		}
		h.finish()
	case reason == actor.Failed, e.always:
		h.backOff(e, q)
	case h.remembered != nil:
		h.remembered.forget(e, q)
	default:
		e.become(life.None)
		if q.len() == 0 {
			h.remove(e)
			return
		}
		h.succeed(e, q)
	}
}

// put puts a message into the mailbox, with its receipt if it has one. Unless it fails, it consumes the body.
func (e *entity) put(p *message) error {
	if p.receipt != nil || p.size < largeMessage {
		return p.body.deliver(e.cell(), p.cellReceipt())
	}
	e.host.s.r.budget.Force(p.id, p.size)
	return e.deposit(p)
}

// offer is put for a message that can still be refused.
func (e *entity) offer(p *message) error {
	if p.size < largeMessage {
		return e.put(p)
	}
	if err := e.host.s.r.charge(p); err != nil {
		return err
	}
	return e.deposit(p)
}

// deposit puts a charged message into the mailbox, or refunds it.
func (e *entity) deposit(p *message) error {
	r := e.host.s.r
	err := p.body.deliver(e.cell(), &deposit{p.tag, r.budget, p.id, p.size})
	if err != nil {
		r.refund(p)
	}
	return err
}

// expected reports whether an entity waits for its turn to start, whether or not a
// message waits for it.
func (e *entity) expected() bool {
	return e.state == life.RememberedNotCreated || e.state == life.Expected
}

// returns reports whether an entity that has failed starts again without a message.
func (e *entity) returns() bool { return e.always || e.host.remembered != nil }

// backingOff reports whether e only waits for its restart delay.
func (e *entity) backingOff() bool {
	return e.state == life.WaitingForRestart || e.state == life.None && e.host.remembered == nil
}

// resize records the size that an entity reports. It runs on the entity.
func (e *entity) resize(bytes int64) {
	t := e.limits
	for _, l := range e.host.s.r.limit {
		l.Resize(&t.Entry, max(bytes, 0))
		t = t.next
	}
}

// Retire implements [limit.Resident]. By the time that the limiters hear of it the
// incarnation may have ended, and the next one have entered, which stays.
func (e *entity) Retire() bool {
	r := e.host.s.r
	cell := e.cell()
	if !r.shell.retire(cell) {
		return false
	}
	t := e.limits
	for _, l := range r.limit {
		l.Retiring(&t.Entry, func() bool { return e.cell() == cell })
		t = t.next
	}
	return true
}

func (e *entity) LastUse() int64 { return e.cell().IdleSince().UnixNano() }

func (e *entity) UsesFor(s limit.Share) uint32 { return e.uses.Take(s) }

// A limitEntry is an entity's entry with one limiter, linked to that with the next.
type limitEntry struct {
	limit.Entry
	next *limitEntry
}

// limits are a type's limiters. Its own precedes its pool's, so that one eviction serves both.
type limits []*limit.Limiter

func newLimits(t config) (ls limits) {
	if t.limited() {
		ls = append(ls, limit.New(t.Limit, t.LimitBytes, limit.Policy(t.Evict), limit.OwnShare))
	}
	if t.Pool != nil {
		ls = append(ls, t.Pool.limiter())
	}
	return ls
}

// entriesOf makes the turns of a new entity; nil if it is under no limit.
func (ls limits) entriesOf(e *entity) (first *limitEntry) {
	e.uses.Start(ls)
	for i := len(ls) - 1; i >= 0; i-- {
		first = &limitEntry{Entry: limit.Entry{Value: e, Hash: e.hash}, next: first}
	}
	return first
}

// enter takes in an entity with its new incarnation.
func (ls limits) enter(e *entity) {
	t := e.limits
	for _, l := range ls {
		l.Enter(&t.Entry)
		t = t.next
	}
}

// leave releases an entity whose incarnation has ended.
func (ls limits) leave(e *entity) {
	t := e.limits
	for _, l := range ls {
		l.Leave(&t.Entry)
		t = t.next
	}
}
