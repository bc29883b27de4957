package shard

import (
	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
)

// A Local hands messages to the entities that run on this node, without routing or buffering. It
// is extension API for packages that keep the messages elsewhere until they are handled.
type Local[M any] struct{ r *shell[M] }

// LocalOf returns the Local of a type.
func LocalOf[M any](e *Entities[M]) Local[M] { return Local[M]{e.r} }

// A LocalReceipt follows a message given to [Local.Offer]. Exactly one of its methods is called,
// and must not block.
type LocalReceipt interface {
	actor.Receipt
	// Returned means that the entity stopped first. err is set if it failed.
	Returned(err error)
}

// Locate returns the node that owns an entity. If none is known, it returns the zero ID and has the
// shard allocated. An error means that the ID is invalid.
func (l Local[M]) Locate(id string) (owner troupe.ID, err error) { return l.r.slots.locate(id) }

// Offer puts m in an entity's mailbox, starting the entity if necessary. It reports false if the
// shard is not open on this node or the entity cannot take a message now.
func (l Local[M]) Offer(id string, m M, receipt LocalReceipt) bool {
	return l.r.offer(id, l.r.box(m), receipt)
}

func (k *refSink) offer(id string, m body, receipt LocalReceipt) bool {
	s, err := k.r.slots.of(id)
	if err != nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if k.r.ended.Load() {
		return false
	}
	rt := s.route.direct.Load()
	if !rt.local() {
		return offerLock(s.host, id, m, receipt)
	}
	e, err := rt.host.entity(id)
	if err != nil || e.pending.Load() != nil {
		return false
	}
	return m.deliver(e.cell(), receipt) == nil
}
