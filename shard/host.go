package shard

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/cluster/window"
	"github.com/troupe-go/troupe/shard/internal/control"
	life "github.com/troupe-go/troupe/shard/internal/entity"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/fence"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/region"
	"github.com/troupe-go/troupe/store/driver"
)

// A host holds the entities of a shard that runs on this node. Its slot's lock guards all but the
// atomic fields, and must be held for every method except remaining.
type host struct {
	s     *slot
	epoch protocol.Epoch
	began protocol.Epoch // its first epoch
	fence *fence.Fence   // the same for the store; nil without one
	open  atomic.Bool    // the shard's direct route leads here

	entities []*entity // all of them; the order means nothing

	// Messages are held until the previous host has sent its backlog, so that they do not overtake
	// it.
	await  troupe.ID
	held   queue
	waited bool // that wait has ended; more of the backlog is late

	orders orders // what waits to be put in order

	// ending: all entities stop, none is started, and what they leave is carried
	// to the next home.
	ending   bool
	graceful bool        // ending by a drain, which still takes messages that their senders keep
	triage   *triage     // of that drain, from its first check
	gone     atomic.Bool // all entities have ended

	failures  startFailures
	unstarted map[string][]time.Time // of entities whose Start fails: since when each message waits

	remembered *remembered // what is remembered of them; nil unless the type does

	full []*entity // whose mailbox could not take all that was accepted for them
}

func newHost(s *slot, epoch protocol.Epoch) *host {
	h := &host{s: s, began: epoch}
	if l := s.r.layout; l != nil {
		h.fence = fence.New(l, s.shard, driver.Epoch(epoch), func(highest driver.Epoch) { s.disown(epoch, protocol.Epoch(highest)) })
	}
	if s.r.typ.Remember {
		h.remembered = &remembered{h: h}
		if h.fence != nil {
			h.remembered.keep()
		}
	}
	return h
}

// running reports whether h, which may be nil, has not begun to stop its entities.
func (h *host) running() bool { return h != nil && !h.ending }

// find returns the entity with this id, if it is active here.
func (h *host) find(id string) *entity {
	if e := h.s.r.active.find(id); e != nil && e.host == h {
		return e
	}
	return nil
}

// add registers a new entity, which has no cell yet.
func (h *host) add(id string) *entity {
	e := &entity{id: id, host: h}
	e.at = int32(len(h.entities))
	h.entities = append(h.entities, e)
	h.s.r.active.add(e)
	h.s.r.count.Add(1)
	e.limits = h.s.r.limit.entriesOf(e)
	return e
}

func (h *host) remove(e *entity) {
	last := len(h.entities) - 1
	moved := h.entities[last]
	h.entities[e.at], moved.at = moved, e.at
	h.entities[last] = nil
	if h.entities = h.entities[:last]; last == 0 {
		h.entities = nil
	}
	h.s.r.active.remove(e)
	h.s.r.count.Add(-1)
	delete(h.unstarted, e.id)
}

// tell takes a sender's message while the shard is open here.
func (h *host) tell(p *message) error {
	if h.inOrder(p) {
		return nil
	}
	e, err := h.entity(p.id)
	if err != nil {
		return h.s.r.refuse(p.id, err)
	}
	return h.tellEntity(e, p, false)
}

// tellEntity puts a sender's message into e's mailbox or, if e is stopping, queues it for the next
// incarnation. fromSelf means that e has sent it.
func (h *host) tellEntity(e *entity, p *message, fromSelf bool) error {
	l := e.pending.Load()
	if l == nil {
		err := e.offer(p)
		if !errors.Is(err, actor.ErrStopped) {
			return h.s.r.refuse(p.id, err)
		}
		l = e.shut(true)
	}
	if fromSelf && h.ending {
		l.ending = true // e may not have been told to stop yet, but its successor gets the message
	}
	// A full mailbox does not refuse the numbered tells of this node, so they would keep its asks out.
	mayQueue := l.ending || h.s.r.keepsLocal && p.isAsk()
	switch {
	case !mayQueue:
		return h.s.r.refuse(p.id, fmt.Errorf("older messages wait for it: %w", actor.ErrFull))
	case !fromSelf, p.isAsk(): // a drain looks there for the asks that it must serve
		return h.s.r.enqueue(&l.wait, p)
	case !p.isMove():
		return h.s.r.enqueue(&l.own, p)
	}
	earlier := l.own.take() // a move goes first
	err := h.s.r.enqueue(&l.own, p)
	l.own.push(earlier...)
	return err
}

// accept takes a message that was accepted elsewhere: it waits where a sender
// would have been refused.
func (h *host) accept(p *message) {
	if p.size >= largeMessage { // charged in the mailbox too
		if err := h.s.r.charge(p); err != nil {
			h.s.r.drop(p, DropFull, err)
		} else {
			h.resume(p)
		}
	} else if l := h.deliver(p); l != nil {
		h.s.r.enqueueOrDrop(&l.wait, p)
	}
}

// resume takes a message that waited on this node, in whose place it may go on waiting.
func (h *host) resume(p *message) {
	if l := h.deliver(p); l != nil {
		l.wait.push(*p)
	} else {
		h.s.r.refund(p)
	}
}

// deliver hands an accepted message to its entity, or returns the queue in which it must wait.
func (h *host) deliver(p *message) *pending {
	if p.unread != nil {
		h.s.r.dropUnread(p)
		return nil
	}
	if h.inOrder(p) {
		return nil
	}
	e, err := h.entity(p.id)
	if err != nil {
		h.s.r.drop(p, DropStart, err)
		return nil
	}
	if l := e.pending.Load(); l != nil {
		return l
	}
	if err := e.put(p); err != nil {
		return h.delay(e, err)
	}
	return nil
}

// entity finds the entity or starts it. It is in the directory before its cell
// runs, which finds it there.
func (h *host) entity(id string) (*entity, error) {
	r := h.s.r
	r.countMessage(h)
	if e := h.find(id); e != nil {
		e.uses.Count()
		if e.state != life.Active {
			h.called(e)
		}
		return e, nil
	}
	if err := r.typ.memorable(id); err != nil { // told by a node that does not declare Remember
		return nil, err
	}
	e := h.add(id)
	return e, h.enter(e)
}

// enter brings a new entity to life, or has it wait until it may live. It is gone
// after an error.
func (h *host) enter(e *entity) error {
	r := h.s.r
	switch {
	case h.remembered != nil:
		return h.remembered.remember(e)
	case !r.typ.Backoff.Wakes && r.backoffs.hold(e.id):
		e.shut(true)
		return nil
	}
	if err := e.incarnate(); err != nil {
		h.remove(e)
		return err
	}
	e.become(life.Active)
	return nil
}

// release delivers what was held for the previous host's sake.
func (h *host) release(now time.Time) {
	for _, p := range h.held.take() {
		switch a := p.arrival; {
		case a != nil:
			p.arrival = nil
			h.s.r.refund(&p)
			h.take(&p, *a)
		case p.expired(now):
			h.s.r.dropCharged(DropExpired, context.DeadlineExceeded, p)
		default:
			h.resume(&p)
		}
	}
}

// retry retries the entities whose mailbox was full. While the shard ends, what
// waits is for its next home.
func (h *host) retry() {
	full := h.full
	h.full = nil
	if h.ending {
		return
	}
	for _, e := range full {
		if l := e.pending.Load(); l != nil && !l.ending { // otherwise its successor gets them
			h.catchUp(e, queue{l.wait.take()})
		}
	}
}

// caller returns the entity with this id if ctx is its own. h may be nil.
func (h *host) caller(ctx context.Context, id string) *entity {
	if h == nil {
		return nil
	}
	if e := h.find(id); e != nil && e.cell() != nil && extension.CurrentCell(ctx) == e.cell() {
		return e
	}
	return nil
}

// close prevents further starts and returns the cells to stop after unlocking.
func (h *host) close() []cell {
	s := h.s
	if s.route.target != nil && s.route.target.host == h {
		s.clearRouteLocked()
		s.requestHomeLocked()
	}
	h.ending = true
	s.r.routes.revoke()
	h.held = queue{items: append(h.unordered(), h.held.take()...)}
	cells := make([]cell, 0, len(h.entities))
	for _, e := range slices.Backward(h.entities) { // the gap of one that is removed is filled from the end
		if e.incarnated() {
			cells = append(cells, e.cell())
			continue
		}
		s.route.backlog.push(e.pending.Load().wait.take()...)
		s.r.recovery.done(e)
		h.remove(e)
	}
	h.finish()
	return cells
}

// serves reports whether h, which may be nil, takes the frames of an epoch. It still does during a handoff.
func (h *host) serves(e protocol.Epoch) bool {
	return h != nil && (!h.ending || h.graceful) && h.epoch == e
}

// finish releases the shard when its last entity has ended.
func (h *host) finish() {
	s := h.s
	if !h.ending || len(h.entities) > 0 || s.host != h || h.remembered.lingers() {
		return
	}
	for _, p := range h.held.take() {
		if p.arrival == nil {
			s.route.backlog.push(p)
		} else { // its sender finds the next home by itself
			s.r.refund(&p)
			s.r.drops.Add(control.DropBack)
		}
	}
	if !h.graceful {
		s.route.markBacklogAsRepeated()
	}
	if own := s.in.senders[s.r.self]; own != nil {
		s.out.takeBack(own, h.graceful)
	}
	h.gone.Store(true)
	s.host = nil
	s.requestHomeLocked()
	s.r.control.Post(region.EntitiesEnded{Shard: s.shard, Epoch: h.epoch})
}

// remaining names some of the entities that have not ended yet.
func (h *host) remaining() (n int, some []string) {
	h.s.mu.Lock()
	defer h.s.mu.Unlock()
	const few = 10
	for _, e := range h.entities[:min(few, len(h.entities))] {
		some = append(some, e.id)
	}
	return len(h.entities), some
}

func (h *host) describe() string {
	text := fmt.Sprintf("; %d entities", len(h.entities))
	if !h.await.IsZero() {
		text += fmt.Sprintf("; %d messages held until %s has sent its handoff backlog", h.held.len(), h.await)
	}
	if h.ending {
		text += "; waits for them to end"
	}
	return text
}

// those says how many entities do something, and names one; nothing if none does.
func (h *host) those(what string, does func(*entity) bool) string {
	n, one := 0, ""
	for _, e := range h.entities {
		if does(e) {
			n, one = n+1, e.id
		}
	}
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("; %d %s, such as %.80q", n, what, one)
}

// takeBacklog delivers the backlog that the previous host has sent. A sender's part is used only if
// heirs confirms that it is complete, since a link reset may have left a gap in it; otherwise the
// sender redelivers it. Without heirs, the part of a sender that is gone is used as it is.
func (h *host) takeBacklog(heirs []window.Heir) {
	r := h.s.r
	backlog := h.held.takeOut(func(p *message) bool {
		return p.arrival != nil && (p.arrival.carried || p.arrival.sender == h.await)
	})
	missing := map[troupe.ID]int64{}
	for _, heir := range heirs {
		missing[heir.Sender] = int64(heir.Carried)
	}
	for _, p := range backlog {
		if p.arrival.carried {
			missing[p.arrival.sender]--
		}
	}
	for _, p := range backlog {
		a := *p.arrival
		p.arrival = nil
		r.refund(&p)
		switch {
		case !a.carried:
			h.take(&p, a)
		case missing[a.sender] == 0, heirs == nil && r.removed(a.sender):
			h.inherit(&p, a)
		default:
			r.drops.Add(control.DropBack)
		}
	}
}

// take deduplicates and delivers a sender's next message. It returns false if there is no capacity,
// or if this node is the sender and must redeliver an earlier message first.
func (h *host) take(p *message, a arrival) (ok bool) {
	from := h.s.in.inboundLocked(a.sender)
	verdict := from.in.Arrive(a.number, a.after)
	from.forgetAnswers(a.after+1, a.number) // the sender keeps nothing between the two
	switch verdict {
	case window.Repeat:
		h.s.r.drops.Add(control.DropRepeat)
		from.answerAgain(a.number, a.number)
		if from.in.Done(a.number) {
			h.s.r.acks.add(from.newReceipt(a, nil))
		}
	case window.Gap:
		h.s.r.drops.Add(control.DropBack)
		again, tell := from.in.Missing()
		switch {
		case a.sender == h.s.r.self:
			h.s.out.Again(again)
			return false
		case tell:
			h.s.r.acks.send(a.sender, []window.Confirmation{{Shard: int32(h.s.number), Again: again, Epoch: h.epoch}})
		}
	case window.New:
		p.receipt = from.newReceipt(a, p.ask)
		from.reserveAnswer(p.receipt)
		if q := h.queueFor(p); q != nil {
			if charged := h.s.r.overdraw(p.id, p.size); !charged {
				from.forgetAnswers(a.number, a.number+1)
				from.in.Refuse(a.number)
				h.s.r.drops.Add(control.DropBack)
				return false
			}
			q.push(*p)
		}
		h.follow(p.receipt, a.repeat)
	}
	return true
}

// inherit takes a message from the previous owner's backlog.
func (h *host) inherit(p *message, a arrival) {
	from := h.s.in.inboundLocked(a.sender)
	if !from.in.Carried(a.number) {
		h.s.r.drops.Add(control.DropRepeat)
		return
	}
	p.receipt = from.newReceipt(a, p.ask)
	if q := h.queueFor(p); q != nil {
		h.s.r.budget.Force(p.id, p.size) // it was taken before
		q.push(*p)
	}
	h.follow(p.receipt, true)
}

// follow begins the status reports for an ask that this host has taken. If a former owner had it, the
// sender hears at once that this one now owes the reply.
func (h *host) follow(t *receipt, hadOwner bool) {
	sender, reports := t.from.sender, t.ask != nil && t.ask.status
	if sender == h.s.r.self {
		h.s.out.claim(t.number, sender)
	} else if reports && hadOwner {
		h.s.sendStatus(sender, envelope.Queued, t.number)
	}
	if reports {
		h.s.r.asks.add(openAsk{host: h, receipt: t})
	}
}

// queueFor delivers a message with a receipt, or returns the queue in which it must wait.
func (h *host) queueFor(p *message) *queue {
	if h.ending && p.unread == nil {
		return &h.held
	}
	if l := h.deliver(p); l != nil {
		return &l.wait
	}
	return nil
}

// maxHeld is how many messages of one entity wait for their order; beyond it the
// first goes before its time.
const maxHeld = 1000

// start starts an entity with what waits for it.
func (h *host) start(e *entity) { h.succeed(e, queue{e.pending.Load().wait.take()}) }
