package shard

import (
	"cmp"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/extension"
	life "github.com/troupe-go/troupe/shard/internal/entity"
)

// The door of an entity's ref implements extension.Region, which documents these methods. Admission control finds it by
// a type assertion.

func (*router[M]) IsRedelivery(receipt any) (repeat bool) {
	if n, ok := receipt.(numbered); ok {
		_, repeat = n.message()
	}
	return repeat
}

func (r *router[M]) MayPassivate(id string) bool {
	e := r.active.find(id)
	return e != nil && !e.always && r.typ.Idle > 0 && !r.typ.Remember && !r.typ.stops()
}

func (r *router[M]) Active() int64 { return r.count.Load() }

func (r *router[M]) LeastRecentlyUsed(yield func(id string, cell extension.Cell) bool) {
	var all []usedEntity
	for s := range r.allSlots() {
		s.mu.Lock()
		for i := 0; s.host != nil && i < len(s.host.entities); i++ {
			if e := s.host.entities[i]; e.state == life.Active {
				all = append(all, usedEntity{e.id, extension.CellOf(e.cell.Load()), e.LastUse()})
			}
		}
		s.mu.Unlock()
	}
	yieldByLastUse(r, all, yield)
}

type usedEntity struct {
	id      string
	cell    extension.Cell
	lastUse int64
}

func yieldByLastUse(region extension.Region, all []usedEntity, yield func(string, extension.Cell) bool) {
	slices.SortFunc(all, func(a, b usedEntity) int { return cmp.Compare(a.lastUse, b.lastUse) })
	for i, more := 0, true; more && i < len(all); i++ {
		if region.MayPassivate(all[i].id) {
			more = yield(all[i].id, all[i].cell)
		}
	}
}
