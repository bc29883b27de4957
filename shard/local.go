package shard

import (
	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/shard/internal/message"
)

// A local implements shardhook.Local, which documents its methods.
type local[M any] struct{ r *shell[M] }

func (e *Entities[M]) local() any { return local[M]{e.r} }

func (l local[M]) Locate(id string) (owner troupe.ID, err error) { return l.r.slots.locate(id) }

func (l local[M]) Offer(id string, m M, receipt extension.LocalReceipt) bool {
	return l.r.offer(id, l.r.box(m), receipt)
}

func (k *refSink) offer(id string, m message.Body, receipt extension.LocalReceipt) bool {
	s, err := k.r.slots.of(id)
	if err != nil {
		return false
	}
	s.Lock()
	defer s.Unlock()
	return !s.hasReached(ended) && s.host.Offer(id, m, receipt)
}
