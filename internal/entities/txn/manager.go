package txn

import (
	"hash/fnv"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
)

const (
	blockedAfter    = 20 * time.Millisecond
	maxWaitingBytes = 64 << 20 // of the calls in all requests of a node
	blockedReason   = "its method waits for a call to another entity"
	seniorReason    = "an older transaction, or one with another order of locks, needs it"
	busyReason      = "it is starting, or busy with a method or a commit"
)

// A Host has the entities of one type on one node.
type Host struct {
	Locate Locator
	// Wake has an entity look for its requests. It is shardhook.Local.Offer.
	Wake func(id string, receipt extension.LocalReceipt) bool
	// Borrow returns nil unless an entity is idle.
	Borrow func(id string) Loan
	Meter  *observe.Meter
	IsView func(method string) bool
	// Promises is engine.Journal.Promises.
	Promises func(id, view string) bool
	Inbox    *inbox.Service
	Forecast *InboxForecast

	pending *atomic.Int64 // the type's locks and requests
}

// onlyReads reports whether a call stores nothing. A key would be stored. h and c may be nil.
func (h *Host) onlyReads(c *Call) bool {
	return h != nil && c != nil && c.Key == "" && h.IsView(c.Method)
}

// An Entity is one in memory. One goroutine at a time uses it.
type Entity interface {
	// Sync activates it if necessary, and waits for its earlier commits and their callbacks. All of that may call other
	// entities. So it precedes each grant, because only a request can give way.
	Sync()
	// Open calls [Session.Accept] or [Session.Decline].
	Open(*Session)
	// Run runs a call. Its error means that the entity has failed or lacks the method.
	Run(*engine.Branch, *Call, *Scope) (engine.Step, error)
	// Ended follows the end of a branch, and gets the sequence number that was given to [Session.Accept].
	Ended(before int64)
	// Idle reports whether it has nothing to do but serve locks.
	Idle() bool
}

// A Manager has the locks of a node's entities. Each entity grants its own, between messages.
type Manager struct {
	link       *link
	sealed     sealedLocks
	arbitrates bool // see driver.Arbiter
	ordering   *ordering
	contention contention
	busy       expiringKeys // the entities that decline direct calls
	workers    workers
	running    func(execution string) *Execution // see Service.running

	hosts      syncmap.Map  // by type: a *Host
	bytes      atomic.Int64 // of the calls in all requests
	partitions [64]*partition
}

func newManager(l *link) *Manager {
	m := &Manager{link: l, ordering: newOrdering()}
	for i := range m.partitions {
		m.partitions[i] = &partition{manager: m, turns: map[Key]turn{}, locks: map[lockID]*Lock{}, signals: map[Key]chan struct{}{}}
	}
	return m
}

// partitionOf uses a hash without a random seed, so that a simulation can be replayed.
func (m *Manager) partitionOf(k Key) *partition {
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(k.Type)) // it cannot fail
	_, _ = hash.Write([]byte(k.ID))
	return m.partitions[hash.Sum32()%uint32(len(m.partitions))]
}

// Add returns a number that is 0 while no entity of the type has a request.
func (m *Manager) Add(typ string, h Host) *atomic.Int64 {
	h.pending = new(atomic.Int64)
	earlier, replaces := m.hosts.LoadOrStore(typ, &h)
	if replaces {
		h.pending = earlier.(*Host).pending
		m.hosts.Store(typ, &h)
	}
	return h.pending
}

// host returns nil unless the node hosts the type.
func (m *Manager) host(typ string) *Host {
	found, _ := m.hosts.Load(typ)
	h, _ := found.(*Host)
	return h
}

// Awaited reports whether a transaction waits for an entity's lock.
func (m *Manager) Awaited(k Key) bool {
	p := m.partitionOf(k)
	p.mu.Lock()
	defer p.mu.Unlock()
	_, waiting := p.table.State(k)
	return waiting > 0
}

// Serve precedes an entity's message, and makes a round if it is the [turn] of the locks. woken means that the message is a wake-up.
func (m *Manager) Serve(k Key, e Entity, woken bool) {
	p := m.partitionOf(k)
	p.mu.Lock()
	t := p.turns[k]
	if woken {
		p.turns[k] = turn{rounds: t.rounds}
	}
	_, waiting := p.table.State(k)
	due := woken || waiting > 0 && !time.Now().Before(t.resumeAt)
	p.mu.Unlock()
	if due {
		p.serveUntil(k, nil, e)
	}
}

// Calling notes that a plain method of an entity waits for another entity, until returned is called. That one may be
// in a transaction that needs this entity, so after a moment the transaction must give way.
func (m *Manager) Calling(k Key) (returned func()) {
	p := m.partitionOf(k)
	blocked := make(chan struct{})
	timer := time.AfterFunc(blockedAfter, func() {
		defer close(blocked)
		for _, l := range p.block(k) {
			p.refuse(l, giveWay, blockedReason)
		}
	})
	return func() {
		if timer.Stop() {
			return
		}
		<-blocked
		p.mu.Lock()
		defer p.mu.Unlock()
		p.table.Unblock(k)
	}
}

// oldLocks returns the locks that are worth a report, oldest first.
func (m *Manager) oldLocks() (held []*Lock) {
	for _, p := range m.partitions {
		p.mu.Lock()
		for _, l := range p.locks {
			if !l.granted.IsZero() && time.Since(l.granted) >= reportAfter {
				held = append(held, l)
			}
		}
		p.mu.Unlock()
	}
	sorting.Func(held, func(a, b *Lock) int { return a.granted.Compare(b.granted) })
	return held
}
