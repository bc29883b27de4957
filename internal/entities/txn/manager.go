package txn

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/txn/locks"
	"github.com/troupe-go/troupe/shard"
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
	// Wake has an entity look for its requests. It is shard.Local.Offer.
	Wake func(id string, receipt shard.LocalReceipt) bool
	// Borrow returns nil unless an entity is idle.
	Borrow func(id string) Loan
	Meter  *observe.Meter
	IsView func(method string) bool
	// Promises is engine.Journal.Promises.
	Promises func(id, view string) bool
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
	// Idle reports whether it has nothing to do but serve locks.
	Idle() bool
}

// A Manager has the locks of a node's entities. Each entity grants its own, between messages.
type Manager struct {
	link       *link
	sealed     sealedLocks
	arbitrates bool // see store.Arbiter
	ordering   *ordering
	contention contention
	workers    workers
	running    func(execution string) *Execution // see Service.running

	mu       sync.Mutex
	table    locks.Table
	hosts    map[string]*Host
	pending  map[string]*atomic.Int64 // by type: its locks and requests
	locks    map[lockID]*Lock
	signals  map[Key]chan struct{} // of initiators that wait for lower locks
	turns    map[Key]turn
	bytes    int
	checking bool // requestChecks is due
}

type lockID struct {
	key       Key
	execution string
}

func newManager(l *link) *Manager {
	return &Manager{link: l, ordering: newOrdering(), turns: map[Key]turn{}, hosts: map[string]*Host{}, pending: map[string]*atomic.Int64{}, locks: map[lockID]*Lock{}, signals: map[Key]chan struct{}{}}
}

// Add returns a number that is 0 while no entity of the type has a request.
func (m *Manager) Add(typ string, h Host) *atomic.Int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hosts[typ] = &h
	if m.pending[typ] == nil {
		m.pending[typ] = new(atomic.Int64)
	}
	return m.pending[typ]
}

func (m *Manager) receive(asker address, r *request) {
	if len(r.HandOver) > 0 {
		wasSealed := m.sealed.complete(lockID{r.Key, r.Execution}, handOverOf(m.link, asker, r))
		if wasSealed {
			return
		}
	}
	if r.Lock != nil {
		m.ordering.adopt(r.Lock.Order)
	}
	l, refused := m.admit(asker, r)
	if refused != nil {
		m.link.answer(asker, r.Execution, r.Key, refused)
	} else if r.Lock != nil {
		m.wake(r.Key)
		m.limitWait(l)
	}
}

// limitWait refuses a request that is not granted in time. Most are granted at once, and need no timer.
func (m *Manager) limitWait(l *Lock) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if l.granted.IsZero() && m.locks[l.id] == l {
		l.overdue = time.AfterFunc(maxLockWait, func() { m.refuse(l, giveWay, m.holderOf(l.id.key)) })
	}
}

// reportEntries answers a request with an Index. The entity's own goroutine cannot, because its method is waiting.
func (m *Manager) reportEntries(asker address, r *request) {
	m.mu.Lock()
	l := m.locks[lockID{r.Key, r.Execution}]
	m.mu.Unlock()
	answer := refusal(giveWay, r.Key, "its lock was lost")
	if l != nil && l.scope.Load() != nil {
		answer = l.scope.Load().ownEntries(r.Index)
	}
	m.link.answer(asker, r.Execution, r.Key, answer)
}

// admit gives a request to its lock, which it queues if it is new.
func (m *Manager) admit(asker address, r *request) (l *Lock, refused *reply) {
	m.mu.Lock()
	defer m.mu.Unlock()
	l = m.locks[lockID{r.Key, r.Execution}]
	if l == nil && r.Lock != nil {
		l, refused = m.enqueue(asker, r)
	}
	view := m.hosts[r.Key.Type].onlyReads(r.Call)
	if refused != nil {
		refused.View = view
		return nil, refused
	}
	if l == nil || l.step != nil {
		return nil, refusal(giveWay, r.Key, "its lock was lost")
	}
	l.step = &step{r, asker, view}
	l.session.rouse()
	return l, nil
}

// enqueue adds a lock. The caller holds the mutex.
func (m *Manager) enqueue(asker address, r *request) (*Lock, *reply) {
	host, hosted := m.hosts[r.Key.Type]
	l := newLock(m, host, asker, r)
	if !hosted || m.bytes+l.bytes > maxWaitingBytes {
		return nil, refusal(giveWay, r.Key, "its node cannot take the request now")
	}
	wanted := l.request()
	wanted.Guest = l.Promise && host.onlyReads(r.Call) && host.Promises(r.Key.ID, r.Call.Method)
	switch m.table.Request(r.Key, wanted) {
	case locks.Outranked:
		refused := refusal(awaitSenior, r.Key, seniorReason)
		refused.Order = new(m.ordering.current())
		return nil, refused
	case locks.Busy:
		return nil, refusal(runAgain, r.Key, "it is locked")
	case locks.Blocked:
		return nil, refusal(giveWay, r.Key, blockedReason)
	case locks.Full:
		return nil, refusal(giveWay, r.Key, "too many transactions wait for it")
	case locks.Queued:
	}
	m.locks[l.id] = l
	m.bytes += l.bytes
	m.pending[r.Key.Type].Add(1)
	wake.Signal(m.signals[r.Key])
	if holder, _ := m.table.State(r.Key); holder != "" {
		held := m.locks[lockID{r.Key, holder}]
		l.contended = !held.Shared && held.asker != (address{})
		if l.Shared || wanted.Guest {
			held.session.rouse()
		}
	}
	return l, nil
}

// outOfOrder refuses a request that would have been refused without InOrder.
func (m *Manager) outOfOrder(id lockID) {
	m.mu.Lock()
	l, needsOrder := m.locks[id], m.table.NeedsOrder(id.key, id.execution)
	m.mu.Unlock()
	if needsOrder {
		m.refuse(l, runAgain, "it is locked")
	}
}

// Awaited reports whether a transaction waits for an entity's lock.
func (m *Manager) Awaited(k Key) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, waiting := m.table.State(k)
	return waiting > 0
}

func (m *Manager) holderOf(k Key) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if holder, _ := m.table.State(k); holder != "" {
		return "it is locked by " + m.locks[lockID{k, holder}].Name
	}
	return busyReason
}

// wake makes sure that an entity sees its requests, and forgets one that has none.
func (m *Manager) wake(k Key) {
	var next *wakeUp
	m.mu.Lock()
	t := m.turns[k]
	switch holder, waiting := m.table.State(k); {
	case t.rounds > 0 || t.wakeUp != nil || holder != "":
	case waiting == 0:
		delete(m.turns, k)
	default:
		next = &wakeUp{m, m.hosts[k.Type], k}
		m.turns[k] = turn{wakeUp: next, resumeAt: t.resumeAt}
	}
	m.mu.Unlock()
	if next != nil {
		next.send()
	}
}

// refuseAll ends the requests that other entities have for one.
func (m *Manager) refuseAll(k Key, r remedy, reason string) {
	var requests []*Lock
	m.mu.Lock()
	for _, waiting := range slices.Concat(m.table.Waiting(k), m.table.Guests(k)) {
		requests = append(requests, m.locks[lockID{k, waiting.Execution}])
	}
	m.mu.Unlock()
	for _, l := range requests {
		if l.asker != (address{}) {
			m.refuse(l, r, reason)
		}
	}
}

// refuse ends a request, unless it has been granted.
func (m *Manager) refuse(l *Lock, r remedy, reason string) {
	m.mu.Lock()
	waiting := m.locks[l.id] == l && l.granted.IsZero()
	if waiting {
		m.remove(l)
	}
	m.mu.Unlock()
	if waiting {
		l.host.Meter.LockWait.Add(time.Since(l.requested))
		l.answer(l.asker, refusal(r, l.id.key, reason))
	}
}

// remove deletes a lock or a request. The caller holds the mutex.
func (m *Manager) remove(l *Lock) {
	m.table.Release(l.id.key, l.id.execution)
	delete(m.locks, l.id)
	m.bytes -= l.bytes
	m.pending[l.id.key.Type].Add(-1)
	if l.overdue != nil {
		l.overdue.Stop()
	}
}

// discard is remove for a lock whose last question, if any, gets no reply.
func (m *Manager) discard(l *Lock) {
	m.remove(l)
	if l.step != nil {
		m.link.answering.Delete(l.step.asker)
	}
}

func (m *Manager) release(l *Lock) {
	defer m.wake(l.id.key)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.discard(l)
}

func (m *Manager) end(e *end) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch l := m.locks[lockID{e.Key, e.Outcome.Execution}]; {
	case l == nil:
		m.sealed.complete(lockID{e.Key, e.Outcome.Execution}, engine.HandOver{})
	case l.granted.IsZero():
		m.discard(l)
	case l.outcome == nil:
		l.outcome = &e.Outcome
		l.session.rouse()
	}
}

// grant returns nil if there is no request, or if an earlier incarnation still has the lock.
func (m *Manager) grant(k Key, e Entity, round int) *Session {
	m.mu.Lock()
	defer m.mu.Unlock()
	execution := m.table.Grant(k)
	if execution == "" {
		return nil
	}
	s := m.newSession(k, e, round)
	s.take(execution)
	return s
}

// takeGuests removes an entity's guests. The caller must answer each, or pass it to demote.
func (m *Manager) takeGuests(k Key) []*Lock {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.removeAll(k, m.table.TakeGuests(k))
}

// removeAll returns the locks that it has removed. The caller holds the mutex.
func (m *Manager) removeAll(k Key, requests []locks.Request) (removed []*Lock) {
	for _, r := range requests {
		l := m.locks[lockID{k, r.Execution}]
		m.remove(l)
		removed = append(removed, l)
	}
	return removed
}

// demote has a guest ask for the lock. If its execution has ended meanwhile, the lock ends as after a lost frame.
func (m *Manager) demote(guest *Lock) {
	r, lock := *guest.step.request, guest.lockRequest
	lock.Promise, lock.Within = false, time.Until(guest.deadline)
	r.Lock = &lock
	m.receive(guest.asker, &r)
}

// occupy precedes a holder's calls to other entities, for which no guest may wait.
func (m *Manager) occupy(holder *Lock) {
	m.mu.Lock()
	holder.calling++
	guests := m.removeAll(holder.id.key, m.table.Occupy(holder.id.key, holder.id.execution))
	m.mu.Unlock()
	for _, guest := range guests {
		m.demote(guest)
	}
}

func (m *Manager) vacate(holder *Lock) {
	m.mu.Lock()
	defer m.mu.Unlock()
	holder.calling--
	if holder.calling == 0 {
		m.table.Vacate(holder.id.key, holder.id.execution)
	}
}

// beginRound returns the number of requests to serve, and whether there are guests.
func (m *Manager) beginRound(k Key) (waiting int, guests bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.turns[k]
	t.rounds++
	m.turns[k] = t
	return len(m.table.Waiting(k)), len(m.table.Guests(k)) > 0
}

func (m *Manager) endRound(k Key, began time.Time) {
	defer m.wake(k)
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.turns[k]
	m.turns[k] = turn{t.rounds - 1, t.wakeUp, time.Now().Add(min(time.Since(began), maxMessagesTurn))}
}

// Serve precedes an entity's message, and makes a round if it is the [turn] of the locks. woken means that the message is a wake-up.
func (m *Manager) Serve(k Key, e Entity, woken bool) {
	m.mu.Lock()
	t := m.turns[k]
	if woken {
		m.turns[k] = turn{rounds: t.rounds}
	}
	_, waiting := m.table.State(k)
	due := woken || waiting > 0 && !time.Now().Before(t.resumeAt)
	m.mu.Unlock()
	if due {
		m.serveUntil(k, nil, e)
	}
}

// serveUntil makes a round. It stops at the entity's own request, and reports whether it has granted that.
func (m *Manager) serveUntil(k Key, own *Lock, e Entity) (granted bool) {
	waiting, guests := m.beginRound(k)
	defer m.endRound(k, time.Now())
	if guests {
		e.Sync()
		m.newSession(k, e, 0).proceed()
	}
	for waiting > 0 || own != nil {
		e.Sync()
		s := m.grant(k, e, waiting)
		if s == nil || s.holders[0] == own {
			return s != nil
		}
		s.proceed()
		waiting = s.left
	}
	return false
}

// watch returns a channel that has a value at first, and after each new request for an entity.
func (m *Manager) watch(k Key) (requests <-chan struct{}, stop func()) {
	signal := make(chan struct{}, 1)
	signal <- struct{}{}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.signals[k] = signal
	return signal, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.signals, k)
	}
}

// Calling notes that a plain method of an entity waits for another entity, until returned is called. That one may be
// in a transaction that needs this entity, so after a moment the transaction must give way.
func (m *Manager) Calling(k Key) (returned func()) {
	blocked := make(chan struct{})
	timer := time.AfterFunc(blockedAfter, func() {
		defer close(blocked)
		for _, l := range m.block(k) {
			m.refuse(l, giveWay, blockedReason)
		}
	})
	return func() {
		if timer.Stop() {
			return
		}
		<-blocked
		m.mu.Lock()
		defer m.mu.Unlock()
		m.table.Unblock(k)
	}
}

func (m *Manager) block(k Key) (refused []*Lock) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, execution := range m.table.Block(k) {
		refused = append(refused, m.locks[lockID{k, execution}])
	}
	return refused
}

// oldLocks returns the locks that are worth a report, oldest first.
func (m *Manager) oldLocks() []*Lock {
	m.mu.Lock()
	defer m.mu.Unlock()
	held := slices.DeleteFunc(slices.Collect(maps.Values(m.locks)), func(l *Lock) bool {
		return l.granted.IsZero() || time.Since(l.granted) < reportAfter
	})
	sorting.Func(held, func(a, b *Lock) int { return a.granted.Compare(b.granted) })
	return held
}
