package shard

import (
	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/extension"
)

// A local implements shardhook.Local, which documents its methods.
type local[M any] struct{ r *shell[M] }

func (e *Entities[M]) local() any { return local[M]{e.r} }

func (l local[M]) Locate(id string) (owner troupe.ID, err error) { return l.r.slots.locate(id) }

func (l local[M]) Offer(id string, m M, receipt extension.LocalReceipt) bool {
	return l.r.offer(id, l.r.box(m), receipt)
}

func (k *refSink) offer(id string, m body, receipt extension.LocalReceipt) bool {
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
