package shard

import (
	"fmt"
	"iter"
	"sync/atomic"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/shard/internal/shardid"
)

// A slotTable has the slots of one type, and finds the shard and the owner of an entity. It is safe for
// concurrent use.
type slotTable struct {
	r *router
	// Slots are made on first use: one for each number from 0 on, then one for each negative number,
	// since a ShardFunc may give some; see placement.JavaHash.
	byIndex []atomic.Pointer[slot]
}

// of finds the slot of an entity's shard.
func (t *slotTable) of(id string) (*slot, error) {
	if err := checkID(id); err != nil {
		return nil, err
	}
	number, err := shardid.Of(t.r.typ.ShardOf, id, t.r.typ.Shards)
	if err == nil {
		err = t.r.typ.memorable(id)
	}
	if err != nil {
		return nil, err
	}
	if s, ok := t.numbered(number); ok {
		return s, nil
	}
	return nil, fmt.Errorf("ShardOf gives %d for %s, with %d shards: %w", number, printable.Quote(id), t.r.typ.Shards, ErrShardNumber)
}

func (t *slotTable) numbered(number int) (*slot, bool) {
	i := number
	if number < 0 {
		i = len(t.byIndex)/2 - 1 - number
	}
	if i < 0 || i >= len(t.byIndex) || number >= len(t.byIndex)/2 {
		return nil, false
	}
	if s := t.byIndex[i].Load(); s != nil {
		return s, true
	}
	t.byIndex[i].CompareAndSwap(nil, newSlot(t.r, number))
	return t.byIndex[i].Load(), true
}

// named finds a slot by the text that travels.
func (t *slotTable) named(shard string) (*slot, bool) {
	number, ok := shardid.Parse(shard, t.r.typ.Shards)
	if !ok {
		return nil, false
	}
	return t.numbered(number)
}

// all yields the slots that are in use, by number, negative ones last.
func (t *slotTable) all() iter.Seq[*slot] {
	return func(yield func(*slot) bool) {
		for i := range t.byIndex {
			if s := t.byIndex[i].Load(); s != nil && !yield(s) {
				return
			}
		}
	}
}

// locked is like all, with each slot's lock held while the loop's body runs.
func (t *slotTable) locked(yield func(*slot) bool) {
	for s := range t.all() {
		s.mu.Lock()
		more := yield(s)
		s.mu.Unlock()
		if !more {
			return
		}
	}
}

// locate implements shardhook.Local.Locate.
func (t *slotTable) locate(id string) (owner troupe.ID, err error) {
	s, err := t.of(id)
	if err != nil || t.r.locator != nil {
		return owner, err
	}
	if rt := s.route.direct.Load(); rt != nil {
		return rt.home, nil
	}
	t.requestHome(s.number)
	return owner, nil
}

// requestHome asks for a shard's home, unless the shard has a route. Its host must ask too; see
// slot_rules.go.
func (t *slotTable) requestHome(n int) {
	s, _ := t.numbered(n)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !t.r.control.Disagrees() {
		s.route.requestHome(s.postWanted)
	}
}
