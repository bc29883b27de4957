package host

import (
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/actor"
	life "github.com/troupe-go/troupe/shard/internal/entity"
	"github.com/troupe-go/troupe/shard/internal/message"
)

// delivery is the part of a host that takes a message to its entity, and starts that if necessary. A
// sender on this node can be refused with an error. A message that has been accepted can only wait,
// or be dropped with a reason.
type delivery struct{ *Host }

func (h delivery) tell(m *message.Message) error {
	if ordering(h).hold(m) {
		return nil
	}
	e, err := h.entity(m.ID)
	if err != nil {
		return h.registry.accounts.Refuse(m.ID, err)
	}
	return h.tellEntity(e, m, false)
}

// tellEntity puts a sender's message into e's mailbox or, if e is stopping, queues it for the next
// incarnation. fromSelf means that e has sent it.
func (h delivery) tellEntity(e *Entity, m *message.Message, fromSelf bool) error {
	accounts := h.registry.accounts
	p := e.pending.Load()
	if p == nil {
		err := e.offer(m)
		if !errors.Is(err, actor.ErrStopped) {
			return accounts.Refuse(m.ID, err)
		}
		p = e.shut(true)
	}
	if fromSelf && !h.IsRunning() {
		p.isClosed = true // e may not have been told to stop yet, but its successor gets the message
	}
	// A full mailbox does not refuse the tells of which this node keeps a copy, so they would keep its asks out.
	mayQueue := p.isClosed || h.registry.KeepsLocal && m.IsAsk()
	switch {
	case !mayQueue:
		return accounts.Refuse(m.ID, fmt.Errorf("older messages wait for it: %w", actor.ErrFull))
	case !fromSelf, m.IsAsk(): // a drain looks there for the asks that it must serve
		return accounts.Enqueue(&p.wait, m)
	case !m.IsMove():
		return accounts.Enqueue(&p.own, m)
	}
	earlier := p.own.Take() // a move goes first
	err := accounts.Enqueue(&p.own, m)
	p.own.Push(earlier...)
	return err
}

// resume takes a charged message, which stays charged if it goes on waiting.
func (h delivery) resume(m *message.Message) {
	if queue := h.deliver(m); queue != nil {
		queue.Push(*m)
	} else {
		h.registry.accounts.Refund(m)
	}
}

// deliver gives an accepted message to its entity, or returns the queue in which it must wait.
func (h delivery) deliver(m *message.Message) *message.Queue {
	if ordering(h).hold(m) {
		return nil
	}
	e, err := h.entity(m.ID)
	if err != nil {
		h.registry.accounts.Drop(m, spawnFailure(err), err)
		return nil
	}
	if p := e.pending.Load(); p != nil {
		return &p.wait
	}
	if err := e.put(m); err != nil {
		return &h.delay(e, err).wait
	}
	return nil
}

// spawnFailure returns the reason for dropping the messages of an entity that could not be created.
func spawnFailure(err error) (why string) {
	if hasNodeEnded := errors.Is(err, actor.ErrStopped); hasNodeEnded {
		return message.DropEnded
	}
	return message.DropStart
}

// entity finds the recipient of a message, or starts it.
func (h delivery) entity(id string) (*Entity, error) {
	if e := h.find(id); e != nil {
		e.CountUse()
		h.hurry(e)
		return e, nil
	}
	if h.memory != nil { // the sender may not declare Remember, and has then not checked the ID's length
		if err := h.registry.CheckID(h.Shard, id); err != nil {
			return nil, err
		}
	}
	h.countMessage()
	e := h.add(id)
	return e, h.enter(e)
}

func (h *Host) countMessage() {
	if h.registry.CountsLoad {
		h.messages.Add(1)
	}
}

// hurry starts an entity sooner, if it is waiting for its start, because a message has arrived for it.
func (h delivery) hurry(e *Entity) {
	r := h.registry
	switch {
	case e.isExpected():
		r.recovery.First(e)
	case e.isBackingOff() && r.Backoff.Wakes:
		r.backoffs.end(e.id)
		h.start(e)
	}
}

// enter starts a new entity, or has it wait until it may start. It is gone after an error.
func (h delivery) enter(e *Entity) error {
	r := h.registry
	switch {
	case h.memory != nil:
		return remembering(h).remember(e)
	case !r.Backoff.Wakes && r.backoffs.hold(e.id):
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

// start gives an entity its next incarnation, with the messages that wait for it.
func (h delivery) start(e *Entity) { h.succeed(e, e.pending.Load().wait.Take()) }

// succeed is start with other charged messages.
func (h delivery) succeed(e *Entity, waiting []message.Message) {
	if err := e.incarnate(); err != nil {
		h.remove(e)
		h.registry.accounts.DropCharged(spawnFailure(err), err, waiting...)
		return
	}
	e.become(life.Active)
	e.pending.Store(new(pending))
	h.catchUp(e, waiting)
}

// catchUp delivers the charged messages that have waited for e, in order, and then opens the paths
// that take no lock. What the cell does not take goes on waiting.
func (h delivery) catchUp(e *Entity, waiting []message.Message) {
	for i := range waiting {
		if err := e.put(&waiting[i]); err != nil {
			clear(waiting[:i])
			h.delay(e, err).wait = message.QueueOf(waiting[i:])
			return
		}
		h.registry.accounts.Refund(&waiting[i])
	}
	e.pending.Store(nil)
}

// delay makes e's messages wait, because its cell has refused one with err.
func (h delivery) delay(e *Entity, err error) *pending {
	p := e.shut(errors.Is(err, actor.ErrStopped))
	if !p.isClosed {
		h.full = append(h.full, e)
		h.registry.loop.Retry()
	}
	return p
}
