package engine

import (
	"context"
	"hash/maphash"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/storage/marker"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	listedKeys    = 32 // an entity with fewer keys learns them all when it loads
	filterAfter   = 8  // lookups, before any other entity reads its keys
	keysPerLookup = 16 // reading so many keys costs about as much as one lookup
	maxFewKeys    = 64
	maxFilterKeys = 1 << 18
)

// readsEarly stands for an entity whose load has shown that it has keys, but not all of them. Its first lookup reads them
// if they are fewer than maxFewKeys.
const readsEarly = -1

// A keyFilter spares an entity the read for an idempotency key.
type keyFilter struct {
	known    *knownKeys // may be nil; a pointer keeps an Entity small
	lookups  int32      // made without hashes, or readsEarly
	admitted uint32     // counts the commands that may have stored a key
}

// knownKeys has the hashes of all of an entity's keys, unless both few and hashes are nil.
type knownKeys struct {
	read   *keyRead // until the first lookup; may be nil
	few    []uint32
	hashes map[uint32]struct{} // of the keys beyond maxFewKeys
}

// noKeys is shared by the entities that have no key, and is never changed.
var noKeys = &knownKeys{few: []uint32{}}

// A keyRead is the key that is read with an entity's state, and what the store has answered.
type keyRead struct {
	key    string
	result *driver.Result  // nil if the store has not read it
	list   *driver.KeyList // nil if the store has not listed the entity's keys, and after keyFilter.learn
}

// newKeyRead takes the idempotency key of an entity's first command, if it has one. A store lists keys only beside one
// that it reads, so the other entities ask for one that cannot exist. It returns nil if there is nothing to ask.
func newKeyRead(j *Journal, idempotencyKey string) *keyRead {
	switch {
	case idempotencyKey != "":
		return &keyRead{key: resultKey(idempotencyKey)}
	case j.optional.Capabilities.ListsKeys:
		return &keyRead{key: marker.NoKey}
	}
	return nil
}

// learn takes what was read with the entity's state. A list is complete if it is shorter than the limit.
func (f *keyFilter) learn(seed maphash.Seed, read *keyRead) {
	if read.result == nil {
		return
	}
	list := read.list
	read.list = nil // an idle entity keeps only the hashes
	switch {
	case list == nil || list.Asked != read.key: // see driver.KeyList.Asked
	case len(list.Keys) < listedKeys:
		f.fill(seed, list.Keys)
	default:
		f.lookups = readsEarly
	}
	if read.key != marker.NoKey {
		f.own().read = read
	}
}

// own returns known, for a change.
func (f *keyFilter) own() *knownKeys {
	switch f.known {
	case nil:
		f.known = new(knownKeys)
	case noKeys:
		f.known = new(*noKeys)
	}
	return f.known
}

func (f *keyFilter) isComplete() bool {
	return f.known != nil && (f.known.few != nil || f.known.hashes != nil)
}

// takeRead returns the result of the key if that was read with the state, and then records the key.
func (f *keyFilter) takeRead(seed maphash.Seed, key string) (_ driver.Result, ok bool) {
	if f.known == nil || f.known.read == nil {
		return driver.Result{}, false
	}
	read := f.known.read
	f.known.read = nil
	if !f.isComplete() {
		f.known = nil
	}
	if read.key != key {
		return driver.Result{}, false
	}
	if !f.due() { // otherwise the next lookup reads all keys
		f.add(seed, key)
	}
	return *read.result, true
}

// budget returns how many keys the lookups so far justify reading.
func (f *keyFilter) budget() int {
	if f.lookups == readsEarly {
		return maxFewKeys
	}
	return int(uint32(f.lookups)%uint32(maxFilterKeys)) * keysPerLookup
}

// due reports whether to load the keys, which is tried each time that the budget has doubled.
func (f *keyFilter) due() bool {
	n := f.budget()
	hasDoubled := n&(n-1) == 0
	justified := hasDoubled && n >= filterAfter*keysPerLookup && n <= maxFilterKeys
	return f.known == nil && (justified || f.lookups == readsEarly)
}

// load reads the stored keys. If that fails or they are too many, lookups continue. An entity that
// is stopped does not wait for the read, because its next owner may start at any moment.
func (f *keyFilter) load(s *stream) {
	var keys []string
	var err error
	limit := f.budget()
	done := wake.Go(func() {
		err = s.request(func(ctx context.Context) (err error) {
			keys, err = s.db.ResultKeys(ctx, s.ring, s.entity, keyPrefix, limit)
			return err
		})
	})
	stopped := await(s.actor, done)
	f.lookups++
	if stopped == nil && err == nil && len(keys) < limit {
		f.fill(s.seed, keys)
	}
}

// fill takes all of the entity's keys.
func (f *keyFilter) fill(seed maphash.Seed, keys []string) {
	f.known = noKeys
	for _, key := range keys {
		f.add(seed, key)
	}
}

// add records a key and reports whether it is certainly new.
func (f *keyFilter) add(seed maphash.Seed, key string) bool {
	if !f.isComplete() || len(f.known.few)+len(f.known.hashes) >= maxFilterKeys {
		f.known = nil
		f.lookups++
		return false
	}
	known, hash := f.own(), uint32(maphash.String(seed, key))
	_, seen := known.hashes[hash]
	switch {
	case seen || slices.Contains(known.few, hash):
		return false
	case len(known.few) < maxFewKeys:
		known.few = append(known.few, hash)
	case known.hashes == nil:
		known.hashes = map[uint32]struct{}{hash: {}}
	default:
		known.hashes[hash] = struct{}{}
	}
	return true
}
