package shard

import (
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	life "github.com/troupe-go/troupe/shard/internal/entity"
	"github.com/troupe-go/troupe/shard/internal/remember"
)

// remembered is the stored set of a hosted shard's entity IDs. An ID is written before its entity
// starts, and removed when the entity stops by itself. The slot's lock guards it; only Request
// and Complete take that lock themselves.
type remembered struct {
	h     *host
	ids   life.Book
	read  bool      // the stored IDs are loaded; no entity starts before that
	kept  bool      // queued with the store workers
	since time.Time // when the current request began
	tries int       // of that which failed

	unwritten int         // entities that have ended, and are still stored
	linger    *time.Timer // until the shard, which has ended here, waits for that no longer
}

// remember has an entity wait until it is stored that it starts.
func (m *remembered) remember(e *entity) error {
	e.shut(true)
	if m.h.fence == nil {
		m.h.remove(e)
		return ErrNoStore
	}
	if !m.read {
		return nil
	}
	return m.enlist(e)
}

// enlist has it stored that an entity starts.
func (m *remembered) enlist(e *entity) error {
	if _, limit := m.h.s.r.replicas.rememberIn(m.h.s.r.node); !m.ids.Start(e.id, limit) {
		m.h.remove(e)
		return ErrRememberFull
	}
	e.become(life.RememberingStart)
	m.keep()
	return nil
}

// forget has it stored that an entity has ended of its own accord. What came for
// it meanwhile has it start again.
func (m *remembered) forget(e *entity, q queue) {
	e.become(life.Passivating)
	e.become(life.RememberingStop)
	e.pending.Load().wait = q
	m.erase(e.id)
}

// erase has an id taken out of the store.
func (m *remembered) erase(id string) {
	m.unwritten++
	m.ids.Stop(id)
	m.keep()
}

// lingerFor is how long a move waits for unwritten changes.
const lingerFor = time.Second

// lingers reports whether a shard whose entities have all ended is kept a moment longer:
// its next home would start those again that the store has not forgotten yet. m may be nil.
func (m *remembered) lingers() bool {
	if m == nil || m.unwritten <= 0 || m.tries > 0 || m.h.s.r.ended.Load() {
		return false
	}
	if m.linger == nil {
		m.linger = time.AfterFunc(lingerFor, func() {
			m.h.s.mu.Lock()
			defer m.h.s.mu.Unlock()
			m.unwritten = 0
			m.h.finish()
		})
	}
	return true
}

// keep queues the shard with the store workers.
func (m *remembered) keep() {
	if !m.kept {
		m.kept, m.since = true, time.Now()
		m.h.s.r.rememberer.Add(m)
	}
}

// recall schedules the start of the loaded IDs, and stores those of new entities with waiting
// messages.
func (m *remembered) recall() {
	m.read = true
	r := m.h.s.r
	var strangers []string
	for _, id := range m.ids.IDs() {
		if m.h.s.belongs(id) != nil {
			strangers = append(strangers, id)
			continue
		}
		e := m.h.find(id)
		if e == nil {
			e = m.h.add(id)
			e.shut(true)
		}
		e.become(life.RememberedNotCreated)
		r.recovery.add(e, e.pending.Load().wait.len() > 0)
	}
	for i := len(m.h.entities) - 1; i >= 0; i-- { // some are removed: their gap is filled from the end
		if e := m.h.entities[i]; e.state == life.None {
			m.renew(e)
		}
	}
	if len(strangers) > 0 {
		r.warnings.Warn("remembered entities are not started because ShardOf now maps them to other shards", "remembered elsewhere",
			slog.String("shard", m.h.s.shard), slog.Int("entities", len(strangers)), slog.String("first", strangers[0]))
	}
}

// renew starts an entity for which something waits, by way of the store.
func (m *remembered) renew(e *entity) {
	l := e.pending.Load()
	if l.wait.len() == 0 {
		m.h.remove(e)
		return
	}
	if err := m.enlist(e); err != nil {
		m.h.s.r.dropCharged(DropStart, fmt.Errorf("start entity %s: %w", m.h.s.r.Describe(e.id), err), l.wait.take()...)
	}
}

// stored goes on with the entities whose start or end is stored by now.
func (m *remembered) stored(w life.Write) {
	for _, id := range w.Started {
		if e := m.h.find(id); e != nil && e.state == life.RememberingStart {
			m.h.start(e)
		}
	}
	m.unwritten -= len(w.Stopped)
	for _, id := range w.Stopped {
		if e := m.h.find(id); e != nil && e.state == life.RememberingStop {
			e.become(life.None)
			m.renew(e)
		}
	}
}

// called prioritizes an unstarted entity because a message has arrived for it.
func (h *host) called(e *entity) {
	r := h.s.r
	switch {
	case e.expected():
		r.recovery.first(e)
	case e.backingOff() && r.typ.Backoff.Wakes:
		r.backoffs.end(e.id)
		h.start(e)
	}
}

// A recovery limits the rate at which remembered and Always entities start on this node. Its lock
// is a leaf. It may be nil.
type recovery struct {
	r  *router
	mu sync.Mutex
	of *life.Starter[*entity]
}

const (
	defaultRecoverRate = 1000
	defaultRecoverOpen = 64
	recoverBatches     = 20 // in a second, if there are so many to recover in one
)

func newRecovery(r *router) *recovery {
	batch := max(1, r.typ.RecoverRate/recoverBatches)
	return &recovery{r: r, of: life.NewStarter[*entity](life.Pace{
		Batch: batch, Every: time.Duration(batch) * time.Second / time.Duration(r.typ.RecoverRate), Open: r.typ.RecoverOpen,
	})}
}

// add has an entity started in its turn, or, if it is wanted, before those that are not.
func (r *recovery) add(e *entity, wanted bool) {
	r.mu.Lock()
	r.of.Add(e)
	if wanted {
		r.of.First(e)
	}
	r.mu.Unlock()
	r.r.control.Wake()
}

// first has an entity started before those that are not wanted.
func (r *recovery) first(e *entity) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.of.First(e)
}

// done releases an entity that has started, or will not: another one may.
func (r *recovery) done(e *entity) {
	if r == nil {
		return
	}
	r.mu.Lock()
	r.of.Acked(e, true)
	more := r.of.Waiting() > 0
	r.mu.Unlock()
	if more {
		r.r.control.Wake()
	}
}

// wake returns when the next start is due, or zero.
func (r *recovery) wake() time.Time {
	if r == nil {
		return time.Time{}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.of.Wake(time.Now())
}

// step returns those whose turn it is.
func (r *recovery) step(now time.Time) []*entity {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.of.Step(now)
}

// always holds the IDs of [Type.Always] by shard. It is immutable, and the same on every node.
type always map[int][]string

func newAlways(t config) always {
	in := always{}
	for _, id := range t.Always {
		n := t.ShardOf(id, t.Shards)
		in[n] = append(in[n], id)
	}
	return in
}

// shards are those that have to have a home, by number.
func (in always) shards() []string {
	var names []string
	for _, n := range sorting.Keys(in) {
		names = append(names, strconv.Itoa(n))
	}
	return names
}

// populate has the entities of a newly hosted shard that always live started at the
// pace of the node. They are there before any message can be, and so is what their
// messages wait in.
func (h *host) populate() {
	r := h.s.r
	for _, id := range r.always[h.s.number] {
		e := h.add(id)
		e.always = true
		e.shut(true)
		e.become(life.Expected)
		r.recovery.add(e, false)
	}
}

// Request implements [remember.Shard].
func (m *remembered) Request() (*remember.Request, bool) {
	m.h.s.mu.Lock()
	defer m.h.s.mu.Unlock()
	switch {
	case m.h.s.host != m.h || m.h.ending && !m.read:
		return nil, false
	case !m.read:
		return &remember.Request{Fence: m.h.fence}, true
	}
	w, ok := m.ids.Next()
	return &remember.Request{Fence: m.h.fence, Write: &w}, ok
}

// Complete implements [remember.Shard].
func (m *remembered) Complete(r *remember.Request, err error) (failures int) {
	m.h.s.mu.Lock()
	defer m.h.s.mu.Unlock()
	defer m.h.finish() // the handoff may have waited for this request
	switch {
	case m.h.s.host != m.h || m.h.ending && !m.read:
		return 0
	case err != nil:
		m.tries++
		return m.tries
	}
	m.kept, m.tries = false, 0
	if r.Write == nil {
		m.ids = r.IDs
		m.recall()
	} else {
		m.ids.Written(uint64(r.Revision))
		m.stored(*r.Write)
	}
	if m.ids.Due() {
		m.keep()
	}
	return 0
}
