package engine

import (
	"crypto/rand"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/storage/marker"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	maxPromiseBytes = 32 << 20 // of one type on one node
	maxReadingBytes = 4 << 10
	promiseOverhead = 400 // bytes that an entry counts for, and each of its readings
	maxEvictions    = 256 // in one sweep; each stores a row

	// A revocation costs a commit, so an entity then gives no promise for firstPause. The pause
	// doubles with each revocation that is still remembered.
	firstPause = 50 * time.Millisecond
	// rememberRevoked is longer than an execution and the timeout of its commit together.
	rememberRevoked = time.Minute
)

// A promiser is an incarnation of an entity.
type promiser struct {
	entity     string
	tenure     driver.Ownership
	generation uint32 // see rewinds
}

// A promiseTable has the promises of one type on one node. They outlive the incarnations of their
// entities, because the store has no fence between those.
//
// Each reading holds in its entity's stored state and in every state that may yet be stored. An
// entry is forgotten only when the store would refuse its promise.
type promiseTable struct {
	used    atomic.Bool
	onFirst func() // is called when used is set

	mu         sync.Mutex
	entries    map[string]*promiseEntry // by entity
	bytes      int
	distrusted map[string]driver.Epoch // by shard
}

type promiseEntry struct {
	promise    driver.Promise // has no name once it is revoked
	readings   []*Reading     // empty once its revocation has begun
	generation uint32
	recent     bool // it was used since the last sweep
	// revoked has the latest revocations, oldest first. They are stored again after a rewind.
	revoked []revocation
}

type revocation struct {
	name string
	at   time.Time
	// provenBy is the sequence number of a committed change that has depended on the marker, or 0.
	// A database that has this change has the marker too.
	provenBy int64
}

func (e *promiseEntry) revoking() bool { return e.promise.Name != "" && len(e.readings) == 0 }

func (e *promiseEntry) paused() bool {
	last := len(e.revoked) - 1
	return last >= 0 && time.Since(e.revoked[last].at) < firstPause<<last
}

// accepts reports whether a reading can be added.
func (e *promiseEntry) accepts(r *Reading) bool {
	hasRoom := len(e.readings) < MaxReadings && !slices.ContainsFunc(e.readings, r.sameCall)
	return hasRoom && !e.revoking() && !e.paused()
}

// entryOf returns nil for an entry of another tenure. The later claim has ended the promises and
// the writes of the earlier one. The caller holds the mutex.
func (t *promiseTable) entryOf(p promiser) *promiseEntry {
	if e := t.entries[p.entity]; e != nil && e.promise.Ownership == p.tenure {
		return e
	}
	return nil
}

// add promises a reading of the stored state with the sequence number seq, unless a limit forbids that.
func (t *promiseTable) add(p promiser, seq int64, r *Reading) {
	t.mu.Lock()
	defer t.mu.Unlock()
	fits := r.Bytes <= maxReadingBytes && t.bytes < maxPromiseBytes
	if !fits || t.distrusted[p.tenure.Shard.ID] == p.tenure.Epoch {
		return
	}
	if t.entries == nil {
		t.entries = map[string]*promiseEntry{}
		t.used.Store(true)
		t.onFirst()
	}
	if old := t.entries[p.entity]; old != nil && old.promise.Ownership.Epoch.Compare(p.tenure.Epoch) < 0 {
		t.forget(old)
	}
	if t.entries[p.entity] == nil {
		t.entries[p.entity] = &promiseEntry{promise: driver.Promise{Ownership: p.tenure, Entity: p.entity}, generation: p.generation}
		t.bytes += promiseOverhead
	}
	e := t.entryOf(p)
	if e == nil || e.generation != p.generation || !e.accepts(r) {
		return
	}
	if e.promise.Name == "" {
		e.promise.Name, e.promise.Seq = marker.Prefix+rand.Text(), seq
	}
	e.promise.Seq = max(e.promise.Seq, seq) // after a restore, earlier readings may be of a lost state
	e.readings, e.recent = append(e.readings, r), true
	t.bytes += promiseOverhead + r.Bytes
}

func (t *promiseTable) has(entity, view string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entries[entity]
	return e != nil && slices.ContainsFunc(e.readings, func(r *Reading) bool { return r.View == view })
}

// covering returns the promise for a reading, or nil. contradicted means that the entity's promise must be revoked.
func (t *promiseTable) covering(p promiser, r *Reading) (_ *driver.Promise, contradicted bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entryOf(p)
	if e == nil {
		return nil, false
	}
	at := slices.IndexFunc(e.readings, r.sameCall)
	if at < 0 {
		return nil, false
	}
	if e.generation != p.generation || e.readings[at].Result != r.Result {
		return nil, true
	}
	e.recent = true
	return new(e.promise), false
}

// obligations returns the readings that a change must preserve. With mustRevoke, no change may be stored before a revocation.
func (t *promiseTable) obligations(p promiser) (_ []*Reading, mustRevoke bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entryOf(p)
	if e == nil {
		return nil, false
	}
	return e.readings, e.revoking() || e.generation != p.generation
}

// beginRevocation stops giving out an entity's promise, and returns the names whose markers must be stored.
func (t *promiseTable) beginRevocation(p promiser) (names []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entryOf(p)
	if e == nil {
		return nil
	}
	t.dropReadings(e)
	if e.promise.Name != "" {
		names = append(names, e.promise.Name)
	}
	if e.generation != p.generation {
		for _, r := range e.revoked {
			names = append(names, r.name)
		}
	}
	return names
}

// endRevocation notes that those markers are stored. An entity and an eviction may both have revoked one promise.
func (t *promiseTable) endRevocation(p promiser, names []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entryOf(p)
	if e == nil {
		return
	}
	if slices.Contains(names, e.promise.Name) {
		e.revoked = append(e.revoked, revocation{name: e.promise.Name, at: time.Now()})
		e.promise.Name = ""
	}
	if e.promise.Name == "" {
		e.generation = p.generation
	}
}

// unprovenRevocations returns the names whose markers a database may lack although it has the entity's state seq.
func (t *promiseTable) unprovenRevocations(p promiser, seq int64) (names []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entryOf(p)
	if e == nil {
		return nil
	}
	for _, r := range e.revoked {
		if r.provenBy == 0 || seq < r.provenBy {
			names = append(names, r.name)
		}
	}
	return names
}

// noteChange records that the change seq is committed, and has depended on the markers with those names.
func (t *promiseTable) noteChange(p promiser, names []string, seq int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entryOf(p)
	if e == nil {
		return
	}
	for i, r := range e.revoked {
		if slices.Contains(names, r.name) {
			e.revoked[i].provenBy = seq
		}
	}
}

// distrust allows no further readings in a tenure. One of its entities has ended without ruling out
// a late commit, which would change the stored state without the next incarnation noticing.
func (t *promiseTable) distrust(tenure driver.Ownership) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.distrusted == nil {
		t.distrusted = map[string]driver.Epoch{}
	}
	if t.distrusted[tenure.Shard.ID].Compare(tenure.Epoch) < 0 {
		t.distrusted[tenure.Shard.ID] = tenure.Epoch
	}
}

// sweep forgets old revocations, and returns the entities whose promises should be revoked: idle
// ones if the table is nearly full, and those whose revocation has not ended.
func (t *promiseTable) sweep(generation uint32) map[driver.Ownership][]promiser {
	t.mu.Lock()
	defer t.mu.Unlock()
	evicted, room := map[driver.Ownership][]promiser{}, maxEvictions
	crowded := t.bytes > maxPromiseBytes/8*7
	for entity, e := range t.entries {
		e.revoked = slices.DeleteFunc(e.revoked, func(r revocation) bool { return time.Since(r.at) > rememberRevoked })
		unwanted := crowded && !e.recent || e.revoking()
		tenure := e.promise.Ownership
		switch {
		case e.promise.Name == "" && len(e.revoked) == 0:
			t.forget(e)
		case e.promise.Name != "" && unwanted && room > 0:
			evicted[tenure] = append(evicted[tenure], promiser{entity, tenure, generation})
			room--
		}
		e.recent = false
	}
	return evicted
}

// forgetTenure takes one that a later claim has ended.
func (t *promiseTable) forgetTenure(tenure driver.Ownership) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.entries {
		if e.promise.Ownership == tenure {
			t.forget(e)
		}
	}
}

// forget deletes an entry. The caller holds the mutex, as for dropReadings.
func (t *promiseTable) forget(e *promiseEntry) {
	t.dropReadings(e)
	t.bytes -= promiseOverhead
	delete(t.entries, e.promise.Entity)
}

func (t *promiseTable) dropReadings(e *promiseEntry) {
	for _, r := range e.readings {
		t.bytes -= promiseOverhead + r.Bytes
	}
	e.readings = nil
}
