package shard

import (
	"cmp"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/extension"
	life "github.com/troupe-go/troupe/shard/internal/entity"
)

// The door of an entity's ref implements extension.Region, which documents these methods. Admission control finds it by
// a type assertion.

var _ extension.Region = (*router)(nil)

func (*router) IsRedelivery(of any) bool {
	t, ok := of.(*receipt)
	return ok && t.repeat
}

func (r *router) MayPassivate(id string) bool {
	e := r.active.find(id)
	return e != nil && !e.always && r.typ.Idle > 0 && !r.typ.Remember && r.typ.stop == nil
}

func (r *router) Active() int64 { return r.count.Load() }

func (r *router) LeastRecentlyUsed(yield func(id string, cell any) bool) {
	type usedEntity struct {
		id      string
		cell    any
		lastUse int64
	}
	var all []usedEntity
	for s := range r.lockedSlots {
		for i := 0; s.host != nil && i < len(s.host.entities); i++ {
			if e := s.host.entities[i]; e.state == life.Active {
				all = append(all, usedEntity{e.id, e.cell(), e.LastUse()})
			}
		}
	}
	slices.SortFunc(all, func(a, b usedEntity) int { return cmp.Compare(a.lastUse, b.lastUse) })
	for i, more := 0, true; more && i < len(all); i++ {
		if r.MayPassivate(all[i].id) {
			more = yield(all[i].id, all[i].cell)
		}
	}
}
