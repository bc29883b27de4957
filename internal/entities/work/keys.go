package work

import (
	"cmp"
	"maps"
	"strings"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/basics/sorting"
)

const maxKeyName = 1024 // bytes

// KeyNames remembers the keys with which a limit was recently used, because work stores only their hashes.
type KeyNames struct{ slots [1024]atomic.Pointer[string] }

// Hash is [HashKey], and remembers the key in place of any other that has its slot.
func (k *KeyNames) Hash(key string) uint64 {
	hash := HashKey(key)
	slot := &k.slots[hash%uint64(len(k.slots))]
	if old := slot.Load(); (old == nil || *old != key) && len(key) <= maxKeyName {
		slot.Store(new(strings.Clone(key)))
	}
	return hash
}

// Name returns the key that has a hash, or nil if that is not remembered.
func (k *KeyNames) Name(hash uint64) *string {
	key := k.slots[hash%uint64(len(k.slots))].Load()
	if key == nil || HashKey(*key) != hash {
		return nil
	}
	return key
}

// A BusyKey counts the work that waits for one key of a limit.
type BusyKey struct {
	Hash    uint64
	Name    []byte // nil if it is not known
	Waiting int
	Paused  bool
}

// Busiest adds up the counts of equal keys, and returns the n highest.
func Busiest(keys []BusyKey, n int) []BusyKey {
	sums := map[uint64]BusyKey{}
	for _, k := range keys {
		earlier := sums[k.Hash]
		k.Waiting += earlier.Waiting
		if k.Name == nil {
			k.Name = earlier.Name
		}
		sums[k.Hash] = k
	}
	keys = sorting.Collect(maps.Values(sums), func(a, b BusyKey) int { return cmp.Or(b.Waiting-a.Waiting, cmp.Compare(a.Hash, b.Hash)) })
	return keys[:min(n, len(keys))]
}

// BusyKeys returns the keys for which work waits on this node. Of very many keys, it leaves out those with a single ticket.
func (e *Endpoint) BusyKeys() (keys []BusyKey) {
	for _, g := range e.gates.Range {
		keys = append(keys, g.(*gate).busyKeys()...)
	}
	return keys
}

func (g *gate) busyKeys() (keys []BusyKey) {
	g.permits.mu.Lock()
	defer g.permits.mu.Unlock()
	if len(g.byKey) <= fewTickets {
		for hash := range g.byKey {
			g.noteBusy(hash)
		}
	}
	for hash := range g.busy {
		own := g.policy.Overrides.Keys[hash]
		k := BusyKey{hash, own.Key, g.byKey[hash], own.PausedAt != 0}
		if name := g.busy[hash]; name != nil {
			k.Name = []byte(*name)
		}
		keys = append(keys, k)
	}
	return keys
}

// noteBusy keeps the name of a key for as long as work waits for it.
func (g *gate) noteBusy(hash uint64) {
	if l := g.endpoint.Limit(); l != nil && g.busy[hash] == nil {
		g.busy[hash] = l.KeyName(hash)
	}
}
