package host

import (
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"github.com/troupe-go/troupe/actor"
	life "github.com/troupe-go/troupe/shard/internal/entity"
	"github.com/troupe-go/troupe/shard/internal/message"
	"github.com/troupe-go/troupe/shard/internal/remember"
	"github.com/troupe-go/troupe/store/driver"
)

// Package shard documents these errors.
const (
	ErrNoStore      = actor.Error("shard: the node has no store")
	ErrRememberFull = actor.Error("shard: no more entities can be remembered in the shard")
)

// memory is the stored set of a shard's entity IDs. An ID is written before its entity starts, and
// removed when the entity stops by itself.
type memory struct {
	ids      life.Book
	isLoaded bool      // the stored IDs have been read; no entity starts before that
	isQueued bool      // the store's workers have the shard
	since    time.Time // when the current request began
	failures int       // of that request

	unwritten int         // the changes for which a handoff waits
	linger    *time.Timer // ends that wait; nil before it begins
}

// remembering is the part of a host that keeps its memory. It implements [remember.Shard].
type remembering struct{ *Host }

// begin has the stored IDs read.
func (h remembering) begin() {
	if h.Fence != nil {
		h.queue()
	}
}

// queue gives the shard to the store's workers.
func (h remembering) queue() {
	if m := h.memory; !m.isQueued {
		m.isQueued, m.since = true, time.Now()
		h.registry.Rememberer.Add(h)
	}
}

// remember makes a new entity wait until its ID is stored. It is gone after an error.
func (h remembering) remember(e *Entity) error {
	e.shut(true)
	if h.Fence == nil {
		h.remove(e)
		return ErrNoStore
	}
	if !h.memory.isLoaded {
		return nil
	}
	return h.enlist(e)
}

// enlist has an entity's ID stored. It is gone after an error.
func (h remembering) enlist(e *Entity) error {
	if !h.memory.ids.Start(e.id, h.registry.RememberLimit) {
		h.remove(e)
		return ErrRememberFull
	}
	e.become(life.RememberingStart)
	h.queue()
	return nil
}

// rememberAtOnce has an ID stored without a wait, for an entity that a drain needs. It reports false
// if that is not possible.
func (h remembering) rememberAtOnce(id string) bool {
	m := h.memory
	if m == nil || slices.Contains(m.ids.IDs(), id) {
		return true
	}
	if !m.isLoaded || !m.ids.Start(id, driver.MaxValue) {
		return false
	}
	m.unwritten++
	h.queue()
	return true
}

// forget has the ID of an entity removed that has stopped by itself. If messages wait for it, it starts
// again afterwards.
func (h remembering) forget(e *Entity, waiting message.Queue) {
	e.become(life.Passivating)
	e.become(life.RememberingStop)
	e.pending.Load().wait = waiting
	h.erase(e.id)
}

func (h remembering) erase(id string) {
	m := h.memory
	m.unwritten++
	m.ids.Stop(id)
	h.queue()
}

// lingerFor is how long a handoff waits for unwritten changes.
const lingerFor = time.Second

// lingers reports whether a host whose entities have all stopped must wait for the store. The next
// host would otherwise start the entities again whose IDs have not been removed yet.
func (h remembering) lingers() bool {
	m := h.memory
	if m == nil || m.unwritten <= 0 || m.failures > 0 || h.registry.hasEnded.Load() {
		return false
	}
	if m.linger == nil {
		m.linger = time.AfterFunc(lingerFor, func() {
			h.owner.Lock()
			defer h.owner.Unlock()
			m.unwritten = 0
			h.progress()
		})
	}
	return true
}

// recall schedules the start of the entities whose IDs have been read, and has those of new entities stored.
func (h remembering) recall() {
	r, m := h.registry, h.memory
	m.isLoaded = true
	var strangers []string
	for _, id := range m.ids.IDs() {
		if r.CheckID(h.Shard, id) != nil {
			strangers = append(strangers, id)
			continue
		}
		e := h.find(id)
		if e == nil {
			e = h.add(id)
			e.shut(true)
		}
		e.become(life.RememberedNotCreated)
		r.recovery.Add(e, e.pending.Load().wait.Len() > 0)
	}
	for _, e := range slices.Backward(h.entities) { // the gap of one that is removed is filled from the end
		if e.state == life.None {
			h.renew(e)
		}
	}
	if len(strangers) > 0 {
		r.accounts.Warnings.Warn("remembered entities are not started because ShardOf now maps them to other shards", "remembered elsewhere",
			slog.String("shard", strconv.Itoa(h.Shard)), slog.Int("entities", len(strangers)), slog.String("first", strangers[0]))
	}
}

// renew has an entity that is not stored enlisted if messages wait for it, and removes it otherwise.
func (h remembering) renew(e *Entity) {
	accounts, p := h.registry.accounts, e.pending.Load()
	if p.wait.Len() == 0 {
		h.remove(e)
		return
	}
	if err := h.enlist(e); err != nil {
		accounts.DropCharged(message.DropStart, fmt.Errorf("start entity %s: %w", accounts.Describe(e.id), err), p.wait.Take()...)
	}
}

// stored goes on with the entities whose start or end has been written.
func (h remembering) stored(w life.Write) {
	for _, id := range w.Started {
		if e := h.find(id); e != nil && e.state == life.RememberingStart {
			delivery(h).start(e)
		}
	}
	h.memory.unwritten -= len(w.Stopped)
	for _, id := range w.Stopped {
		if e := h.find(id); e != nil && e.state == life.RememberingStop {
			e.become(life.None)
			h.renew(e)
		}
	}
}

// isObsolete reports whether the host needs nothing more of the store.
func (h remembering) isObsolete() bool {
	return h.State() == Ended || !h.IsRunning() && !h.memory.isLoaded
}

// Request implements [remember.Shard]. It takes the lock.
func (h remembering) Request() (*remember.Request, bool) {
	h.owner.Lock()
	defer h.owner.Unlock()
	switch {
	case h.isObsolete():
		return nil, false
	case !h.memory.isLoaded:
		return &remember.Request{Fence: h.Fence}, true
	}
	w, ok := h.memory.ids.Next()
	return &remember.Request{Fence: h.Fence, Write: &w}, ok
}

// Complete implements [remember.Shard]. It takes the lock.
func (h remembering) Complete(r *remember.Request, err error) (failures int) {
	h.owner.Lock()
	defer h.owner.Unlock()
	defer h.progress() // a handoff may have waited for this request
	m := h.memory
	switch {
	case h.isObsolete():
		return 0
	case err != nil:
		m.failures++
		return m.failures
	}
	m.isQueued, m.failures = false, 0
	if r.Write == nil {
		m.ids = r.IDs
		h.recall()
	} else {
		m.ids.Written(uint64(r.Revision))
		h.stored(*r.Write)
	}
	if m.ids.Due() {
		h.queue()
	}
	return 0
}
