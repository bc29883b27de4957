package shard

import (
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/extension"
)

// A node can lose a shard while a handler runs on. The node's messages in that entity's mailbox
// must then reach the next owner ahead of its later ones, without a wait for the handler:
//
//   - The mailbox is taken out of its cell when the route to the next owner opens. It is not taken
//     earlier, because an entity that stops in time puts its own messages ahead of the mailbox.
//   - That is not enough for a durable entity. Its running and uncommitted messages precede the
//     mailbox, and run again because their commits are refused. So the node numbers its tells to
//     such an entity and keeps them until they are acknowledged, even if the entity is local.

// evictLocked moves the mailboxes of a lost shard to the backlog. It reports false if an entity is
// just returning its own, which the route must not overtake.
func (s *slot) evictLocked() (done bool) {
	h := s.host
	isLost := h != nil && h.ending && !h.graceful
	if !isLost || !s.r.mayEvict() {
		return true
	}
	done = true
	for _, e := range h.entities {
		left, isEnding := s.r.shell.evict(e.cell())
		if isEnding {
			done = false
			continue
		}
		l := e.shut(true)
		q := queue{l.own.take()}
		e.appendLeftovers(&q, left, nil)
		q.push(l.wait.take()...)
		l.wait.push(q.takeOut(isKeptBySender)...)
		s.route.backlog.push(q.take()...)
	}
	s.route.backlog.push(h.held.takeOut(func(p *message) bool { return !isKeptBySender(p) })...)
	return done
}

// isKeptBySender reports whether a message's sender redelivers it, in order, to the next owner.
func isKeptBySender(p *message) bool { return p.receipt != nil || p.arrival != nil }

// mayEvict reports false if the type's entities can return begun messages of which this node has
// no copy. The mailbox would overtake those.
func (r *router) mayEvict() bool { return r.keepsLocal || !r.requeues.Load() }

// keepsLocally reports whether a message for an entity on this node is kept until it is acknowledged.
// An ask needs no copy, because its sender waits for the reply.
func (r *router) keepsLocally(p *message) bool {
	return r.keepsLocal && p.receipt == nil && !p.isAsk() && !p.isMove()
}

// tellKeptLocked numbers an encoded and charged message, and gives it to the local host.
func (s *slot) tellKeptLocked(to *destination, p *message) {
	number, after := s.out.add(to, s.unackedOf(p))
	if taken := to.host.take(p, arrival{sender: s.r.self, number: number, after: after}); !taken {
		s.out.Again(number)
		s.pauseLocked()
	}
	s.r.schedule(&s.r.beating)
}

// appendLeftovers charges the messages that an incarnation has not handled, and appends them to q.
// err is its failure, or nil.
func (e *entity) appendLeftovers(q *queue, left []actor.Leftover[body], err error) {
	for _, m := range left {
		if offered, ok := m.Receipt.(extension.LocalReceipt); ok {
			offered.Returned(err)
			continue
		}
		p := message{id: e.id, body: m.Message, tag: tagOf(m.Receipt)}
		p.receipt, _ = m.Receipt.(*receipt)
		if d, ok := m.Receipt.(*deposit); ok {
			p.size = d.size
		} else {
			p.size = p.body.size()
			e.host.s.r.budget.Force(p.id, p.size)
		}
		q.push(p)
	}
}
