package shard

import (
	"fmt"
	"iter"
	"sync/atomic"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/shard/internal/host"
	"github.com/troupe-go/troupe/shard/internal/shardid"
)

// A slotTable has the slots of one type, and finds the shard and the owner of an entity. It is safe for
// concurrent use.
type slotTable struct {
	*env
	// Slots are made on first use: one for each number from 0 on, then one for each negative number,
	// since a ShardFunc may give some; see placement.JavaHash.
	byIndex []atomic.Pointer[slot]
}

// numberOf returns an entity's shard, which may not exist.
func (t *slotTable) numberOf(id string) (int, error) {
	if err := checkID(id); err != nil {
		return 0, err
	}
	number, err := shardid.Of(t.typ.ShardOf, id, t.typ.Shards)
	if err != nil {
		return 0, err
	}
	return number, t.typ.memorable(id)
}

// of finds the slot of an entity's shard.
func (t *slotTable) of(id string) (*slot, error) {
	number, err := t.numberOf(id)
	if err != nil {
		return nil, err
	}
	if s, ok := t.numbered(number); ok {
		return s, nil
	}
	return nil, fmt.Errorf("ShardOf gives %d for %s, with %d shards: %w", number, printable.Quote(id), t.typ.Shards, ErrShardNumber)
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
	t.byIndex[i].CompareAndSwap(nil, newSlot(t.env, number))
	return t.byIndex[i].Load(), true
}

// named finds a slot by the text that travels.
func (t *slotTable) named(shard string) (*slot, bool) {
	number, ok := shardid.Parse(shard, t.typ.Shards)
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
		s.Lock()
		more := yield(s)
		s.Unlock()
		if !more {
			return
		}
	}
}

// locate implements shardhook.Local.Locate.
func (t *slotTable) locate(id string) (owner troupe.ID, err error) {
	s, err := t.of(id)
	if err != nil || t.sender.CallOnly {
		return owner, err
	}
	if to := s.route.Direct(); to != nil {
		return to.Home, nil
	}
	t.requestHome(s.number)
	return owner, nil
}

// requestHome asks for a shard's home, unless the shard has a route. Its host must ask too; see
// slot_rules.go.
func (t *slotTable) requestHome(n int) {
	s, _ := t.numbered(n)
	s.Lock()
	defer s.Unlock()
	if !t.control.Disagrees() {
		s.wantHomeLocked()
	}
}

// hostAt returns the host of the slot with an index, or nil.
func (t *slotTable) hostAt(index int) *host.Host {
	s := t.byIndex[index].Load()
	if s == nil {
		return nil
	}
	s.Lock()
	defer s.Unlock()
	return s.host
}
