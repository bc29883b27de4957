package postgres

import (
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A writerState is what a writer knows from its earlier commits, which spares the next one its
// probes. It is valid while the database's last batch of that writer is last: a commit requires
// that, so it cannot build on a lost one.
type writerState struct {
	ring      driver.TypeID
	last      int64
	fence     int64
	shards    map[string]*binding
	entities  recent[string, entityState]
	reminders recent[reminderID, reminderState]
	sharing   sharing
	used      time.Time
	failed    time.Time // when a batch was last refused, has failed, or was too slow for a shared request
}

// A binding lets a writer commit to a shard without reading its row.
type binding struct {
	epoch    driver.Epoch
	id       int64
	position int64
	fence    int64 // of the writer, when the binding was last confirmed
}

// An entityState holds while its shard keeps that binding.
type entityState struct {
	shard   *binding
	head    int64
	address rowAddress // of the snapshot, if that is at head; otherwise zero
}

type reminderID struct{ entity, name string }

// A reminderState holds while its shard keeps that binding, because a transaction that sets a reminder
// ends it, and anything else but the entity's own writes can only postpone or delete them.
type reminderState struct {
	shard *binding
	due   int64 // the reminder, if it exists, is not due earlier
}

// A rowAddress is a ctid. Offsets count from 1.
type rowAddress struct {
	block  uint32
	offset uint16
}

const (
	maxRecent        = 1 << 15 // in one generation
	generationLength = time.Minute
	forgetWriter     = time.Hour
)

// A recent holds the entries that were set in the current generation or the one before it, so an
// idle entity takes no memory here.
type recent[K comparable, V any] struct {
	current, previous map[K]V
	began             time.Time
}

func (c *recent[K, V]) get(key K) V {
	if value, ok := c.current[key]; ok {
		return value
	}
	return c.previous[key]
}

func (c *recent[K, V]) set(key K, value V) {
	if c.current == nil {
		c.current = map[K]V{}
	}
	c.current[key] = value
}

// age starts a new generation if the current one is old or full. It reports whether entries remain.
func (c *recent[K, V]) age(now time.Time) bool {
	if now.Sub(c.began) >= generationLength || len(c.current) >= maxRecent {
		*c = recent[K, V]{previous: c.current, began: now}
	}
	return len(c.current)+len(c.previous) > 0
}

func (w *writerState) age(now time.Time) (remembers bool) {
	entities, reminders := w.entities.age(now), w.reminders.age(now)
	return entities || reminders
}

func (w *writerState) forget() {
	clear(w.shards)
	w.entities, w.reminders = recent[string, entityState]{}, recent[reminderID, reminderState]{}
}

// prepare drops the knowledge that a batch must not rely on.
func (w *writerState) prepare(b *driver.Batch) {
	if w.last >= b.Number {
		w.last = 0 // the database decides whether this is a repetition
		w.forget()
	}
	w.expect(b.Previous)
	for i := range b.Writes {
		if onlyReindexes(&b.Writes[i]) {
			delete(w.shards, b.Writes[i].Ownership.Shard.ID) // binding it again locks it
		}
	}
}

// expect takes the writer's own number of its last batch, in case this state is newer than the writer.
func (w *writerState) expect(previous int64) {
	if w.last < previous {
		w.last = previous
		w.forget()
	}
}

// observe takes the database's number of the last batch. It returns an error if that has fallen.
func (w *writerState) observe(last int64) (err error) {
	if last < w.last {
		err = fmt.Errorf("%w: a writer's last batch is %d, not %d", store.ErrRewound, last, w.last)
	}
	if last != w.last {
		w.last = last
		w.forget()
	}
	return err
}

// writerStates lends each state to one call at a time. A concurrent call starts without knowledge.
type writerStates struct {
	mu    sync.Mutex
	idle  map[string]*writerState
	aging bool // a timer will call age
}

func (all *writerStates) take(writer string, r driver.TypeID) *writerState {
	all.mu.Lock()
	defer all.mu.Unlock()
	w := all.idle[writer]
	delete(all.idle, writer)
	if w != nil && w.ring == r && time.Since(w.used) < driver.WriterTTL/2 {
		return w
	}
	maps.DeleteFunc(all.idle, func(_ string, w *writerState) bool { return time.Since(w.used) > forgetWriter })
	return &writerState{ring: r, shards: map[string]*binding{}}
}

func (all *writerStates) put(writer string, w *writerState) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.idle == nil {
		all.idle = map[string]*writerState{}
	}
	w.used, all.idle[writer] = time.Now(), w
	if w.age(w.used) && !all.aging {
		all.aging = true
		time.AfterFunc(generationLength, all.age)
	}
}

// age empties the caches of writers that have stopped committing.
func (all *writerStates) age() {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.aging = false
	for _, w := range all.idle {
		all.aging = w.age(time.Now()) || all.aging
	}
	if all.aging {
		time.AfterFunc(generationLength, all.age)
	}
}
